# SPDX-License-Identifier: MIT
"""The pages about Spring agree with the starter, and the guide's migration from Eureka fails no request."""

import json
import re
import shutil
import zipfile
from pathlib import Path

import spring
from harness import TOP, need, run, until
from harness.java import GROUP, JVM, maven

pytestmark = spring.MARKS

EXAMPLES = TOP / "client/java/examples"
STARTER = "regfast-spring-boot-starter"
BOM_3 = """<dependencyManagement><dependencies><dependency>
  <groupId>org.springframework.cloud</groupId><artifactId>spring-cloud-dependencies</artifactId>
  <version>2025.0.0</version><type>pom</type><scope>import</scope>
</dependency></dependencies></dependencyManagement>"""


def words(text):
    return "".join(text.split())


def test_a_service_and_its_caller_need_no_code():
    for example, expected in ("service", []), ("grpc-service", []), ("caller", ['.header("Regfast-Key", user)']):
        sources = "".join(path.read_text() for path in (EXAMPLES / example / "src/main/java").rglob("*.java"))
        assert [line.strip() for line in sources.splitlines() if "regfast" in line.lower()] == expected


def test_the_guide_shows_the_examples():
    (dependency,) = spring.guide_blocks("xml")
    (call,) = spring.guide_blocks("java", "Route by key")
    assert all(words(dependency) in words((EXAMPLES / name / "pom.xml").read_text()) for name in ("service", "caller"))
    assert words(call) in words((EXAMPLES / "caller/src/main/java/example/Application.java").read_text())
    (counts,) = spring.guide_blocks("java", "Move state with its keys")
    assert counts in (EXAMPLES / "counter/src/main/java/example/Counts.java").read_text()


def starter_jar(build):
    return spring.built(build) / f"{STARTER}/target/{STARTER}-{build.cache['CMAKE_PROJECT_VERSION']}.jar"


def property_metadata(build):
    with zipfile.ZipFile(starter_jar(build)) as archive:
        return json.loads(archive.read("META-INF/spring-configuration-metadata.json"))["properties"]


def meter_names():
    source = (TOP / f"client/java/{STARTER}/src/main/java/regfast/spring/RegfastMetrics.java").read_text()
    return set(re.findall(r'"(regfast\.[\w.]+)"', source))


def test_the_starter_keeps_its_baseline(build):
    """Properties, meters and public types may be added, but none may change."""
    lines = {f"property {entry['name']} {entry['type']}" for entry in property_metadata(build)}
    lines |= {f"meter {name}" for name in meter_names()}
    for name in "RegfastMember", "ServiceCustomizer":
        declarations = run("javap", "-protected", "-cp", starter_jar(build), f"regfast.spring.{name}").stdout
        lines |= {f"{name}: {line.strip()}" for line in declarations.splitlines() if line.endswith(";")}
    baseline = set((TOP / "tests/compatibility/baseline/spring.txt").read_text().splitlines())
    assert "property regfast.registries java.util.List<java.lang.String>" in baseline and baseline - lines == set()


def test_the_reference_has_all_properties_and_metrics(build):
    metadata = property_metadata(build)
    assert all(entry["description"] for entry in metadata)
    page = (TOP / "docs/reference/spring.md").read_text(encoding="utf-8")
    properties, metrics = (page.split(f"\n## {name}\n")[1].split("\n## ")[0] for name in ("Properties", "Metrics"))

    def default(entry):
        value = entry.get("defaultValue", "")
        return ",".join(value) if isinstance(value, list) else json.dumps(value).strip('"')

    shown = dict(re.findall(r"(?m)^\| `([\w.-]+)` \| (?:`(.*?)` )?\|", properties))
    assert shown == {entry["name"]: default(entry) for entry in metadata}
    assert set(re.findall(r"(?m)^\| `([\w.]+)`", metrics)) == meter_names()


def test_the_new_application_builds_outside_this_project(cluster):
    project, version = cluster.dir / "orders", cluster.build.cache["CMAKE_PROJECT_VERSION"]
    for language, name in (
        ("xml", "pom.xml"),
        ("java", "src/main/java/example/Orders.java"),
        ("properties", "src/main/resources/application.properties"),
    ):
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).write_text(spring.guide_blocks(language, "Start a new application")[0])
    for module, artifact in (".", "regfast-parent"), ("regfast", "regfast"), (STARTER, STARTER):
        source, target = (
            spring.built(cluster.build) / module,
            project / "third_party/maven" / GROUP.replace(".", "/") / artifact / version,
        )
        target.mkdir(parents=True)
        shutil.copy(source / "pom.xml", target / f"{artifact}-{version}.pom")
        for jar in source.glob(f"target/{artifact}-{version}.jar"):
            shutil.copy(jar, target)
    # This local repository shares the downloads of the usual one, but never keeps an earlier build of our jars.
    local = cluster.dir / "repository"
    local.mkdir()
    for entry in (Path.home() / ".m2/repository").glob("*"):
        if entry.name != GROUP.split(".")[0]:
            (local / entry.name).symlink_to(entry)
    registry = cluster.registry("-allow-leases")

    def build_and_start():
        shutil.rmtree(project / "target", ignore_errors=True)
        maven(f"-Dmaven.repo.local={local}", "package", cwd=project)
        return cluster.start(
            *JVM,
            "-jar",
            project / "target/orders-1.0.jar",
            f"--regfast.registries={registry.addr}",
            "--server.port=0",
            "--regfast.member.id=a",
            "--logging.level.org.springframework.boot.availability=debug",
            name="orders",
            kind=spring.Application,
        )

    member = spring.await_member(registry, "orders", "a", build_and_start())
    until(lambda: member.request("POST", "/cart", "alice").text == "the cart of alice\n", "it serves")
    member.stop()

    pom = project / "pom.xml"
    pom.write_text(re.sub(r"(?s)<dependencyManagement>.*</dependencyManagement>", "", pom.read_text()))
    spring.await_member(registry, "orders", "a", build_and_start()).stop()

    pom.write_text(
        pom.read_text().replace("<version>4.2.0<", "<version>3.5.16<").replace("</project>", BOM_3 + "</project>")
    )
    on_boot_3 = build_and_start()
    assert on_boot_3.wait(spring.START_S) == 1 and "needs Spring Boot 4" in on_boot_3.output()


class Migration:
    """Two instances of the service, and their caller. The stages are 0 for Eureka alone, and the steps of the guide."""

    def __init__(self, cluster):
        self.cluster = cluster
        spring.built(cluster.build)
        self.registry = cluster.registry("-allow-leases")
        self.eureka = spring.start(
            cluster,
            "eureka-server",
            {
                "eureka.server.response-cache-update-interval-ms": 500,
                "eureka.server.wait-time-in-ms-when-sync-empty": 0,
            },
        ).ready()
        self.count = 0

    def start(self, example, stage):
        self.count += 1
        name = f"{example}-{self.count}"
        first, second = (
            spring.properties(block.replace("10.0.0.1,10.0.0.2,10.0.0.3", self.registry.addr))
            for block in spring.guide_blocks("properties")
        )
        settings = {"server.port": self.cluster.reserve_port()} | ({}, first, second, second)[stage]
        if stage < 3:  # Eureka's periods are shortened; they add up to 95 seconds by default.
            settings |= {
                "eureka.client.service-url.defaultZone": f"http://127.0.0.1:{self.eureka.port}/eureka/",
                "eureka.instance.hostname": "127.0.0.1",
                "eureka.instance.instance-id": name,
                "eureka.client.registry-fetch-interval-seconds": 1,
                "spring.cloud.loadbalancer.cache.ttl": "1s",
            }

        def jars(own):
            eureka = spring.class_path(self.cluster.build, "eureka-client")[1:] if stage < 3 else []
            return list(
                dict.fromkeys(jar for jar in own + eureka if stage > 0 or not Path(jar).name.startswith("regfast"))
            )

        application = spring.start(self.cluster, example, settings, jars)
        application.instance = name
        return application

    def services(self, stage):
        return [service.ready() for service in [self.start("service", stage) for _ in range(2)]]

    def caller(self, stage):
        caller = self.start("caller", stage).ready()
        until(lambda: caller.request("POST", "/search").status == 200, "the caller finds the service")
        return caller

    def take_out_of_eureka(self, service):
        (command,) = spring.guide_blocks("sh")
        run(
            "sh",
            "-c",
            command,
            env={"EUREKA": f"http://127.0.0.1:{self.eureka.port}", "INSTANCE": service.instance, "no_proxy": "*"},
        )


def replace_caller(load, caller):
    old, load.target = load.target, caller
    load.await_more(100)
    old.stop()


def await_only(load, services):
    """Waits until so many requests in a row have reached these services that no cache can have others."""
    pids = {str(service.pid) for service in services}
    load.await_more(100)
    until(
        lambda: load.failures or {text for _, text in load.replies[-100:]} == pids,
        "only the new instances get requests",
    )


def test_from_eureka_to_regfast(cluster):
    need("curl")
    migration = Migration(cluster)
    registry = migration.registry
    services = migration.services(0)
    with spring.Load(migration.caller(0), lambda _: ("/search", None), per_second=30) as load:
        # Step 1: all register in both, and callers still ask Eureka. This caller is deployed before its service.
        replace_caller(load, migration.caller(1))
        old, services = services, migration.services(1)
        for service in services:
            load.await_reply_from(service)
        for service in old:
            migration.take_out_of_eureka(service)
        await_only(load, services)
        for service in old:
            service.stop()
        listed = [line.split()[1] for line in registry.regfast("members", "orders").stdout.splitlines()]
        assert {addr.rpartition(":")[2] for addr in listed} >= {str(service.port) for service in services}

        # Step 2: callers ask regfast.
        replace_caller(load, migration.caller(2))

        # Step 3: Eureka goes, and instances are simply stopped.
        old, services = services, migration.services(3)
        for service in services:
            load.await_reply_from(service)
        for service in old:
            service.stop()
        replace_caller(load, migration.caller(3))
        migration.eureka.stop()
        await_only(load, services)
    print(f"migration: {len(load.replies)} requests, {len(load.failures)} failed")
    assert not load.failures

    # Step 4: requests with a key reach its owner.
    pids = {service.port: str(service.pid) for service in services}
    for key in (f"user-{number}" for number in range(30)):
        port = int(registry.get(f"/v1/match/orders/{key}")["addr"].rpartition(":")[2])
        assert load.target.request("POST", f"/carts/{key}").text == pids[port]
