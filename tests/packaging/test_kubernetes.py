# SPDX-License-Identifier: MIT
"""The guide, the chart and the image, in a real Kubernetes of three nodes. The image web stands in for that of the guide's example."""

import json
import os
import platform
import re
import shlex
import shutil
import subprocess
import sys
import textwrap
import time
from pathlib import Path

import pytest
from harness import TOP, assert_in_time, need, run
from harness.go import MODULE, go
from harness.releases import PREVIOUS, release_tree
from kubernetes_cluster import PODS, Kubernetes, eventually

pytestmark = pytest.mark.packages

IMAGE = re.search(r"repository: (\S+)", (TOP / "tools/packaging/chart/values.yaml").read_text())[1]
HEALTHY = "No problems found. Registries that answer: 3 of 3. Failure tolerance: 1."
PENDING_SYMPTOM = "didn't match pod topology spread constraints"
NOT_FOUND = 3  # the exit code of regfast
# The guide has the rest of the container.
LEASED_POD = """apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  volumes: [{name: secret, secret: {secretName: web, defaultMode: 0440}}]
  containers:
    - name: web
      image: localhost/web
      imagePullPolicy: Never
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: secret, mountPath: /secret}]
"""


class Operator:
    """Has the guide and the programs of the archive."""

    def __init__(self, kubernetes, archive):
        self.kubernetes, self.archive = kubernetes, archive
        self.guide = (archive / "docs/operations/kubernetes.md").read_text()
        self.variables = {"REGFAST_CA": "cluster/ca.pem", "REGFAST_TOKEN_FILE": "cluster/shop.token"}

    def shell(self, script, **options):
        home = self.kubernetes.cluster.dir
        variables = {
            "PATH": f"{self.archive}/bin:{os.environ['PATH']}",
            "KUBECONFIG": home / "kubeconfig",
            "HOME": home,
            "IMAGE": IMAGE,
        }
        return self.kubernetes.sandbox.run(
            "bash", "-ec", f"trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n{script}", env=variables, **options
        ).stdout

    def guide_blocks(self, language):
        return re.findall(rf"(?s)```{language}\n(.*?)```", self.guide)

    def guide_command(self, text, **options):
        [command] = [line for line in self.guide.splitlines() if text in line]
        return self.shell(command, **options)

    def install(self, *options):
        """Follows "Install". The options are added to the command of Helm."""
        self.shell(self.guide_blocks("sh")[0].replace("--wait", " ".join(options or ["--wait"])))

    def doctor(self):
        """Returns the last line of the doctor, which runs in a pod."""
        return self.guide_command("-- regfast doctor", code=None).rstrip().rpartition("\n")[2]

    def doctor_through_tunnel(self):
        """Returns the output of the doctor on a machine that has no route to the pods."""
        return self.shell(
            f"""ip rule add to {PODS} unreachable
            kubectl port-forward service/regfast 9801:9800 >tunnel &
            until [ -s tunnel ]; do sleep 1; done
            regfast -s localhost:9801 doctor -ca cluster/ca.pem -token-file cluster/shop.token || true
            ip rule delete to {PODS} unreachable"""
        )

    def update_credentials(self):
        for command in "kubectl replace", "rollout restart", "rollout status statefulset/regfast":
            self.guide_command(command)

    def regfast(self):
        """The start of a command line that reaches the registries through their Service. It needs `variables`."""
        return self.archive / "bin/regfast", "-s", self.kubernetes.service_ip("regfast")

    def ask(self, *arguments, code=None):
        return self.kubernetes.sandbox.run(*self.regfast(), *arguments, code=code, env=self.variables)

    def await_current(self, group):
        """Waits until every registry is current, and lists three running members."""

        def is_current(pod):
            answer = self.kubernetes.sandbox.run(
                self.archive / "bin/regfast", "-s", pod.ip, "members", group, code=None, env=self.variables
            )
            return answer.stdout.count("\talive\t") == 3 and not answer.stderr

        eventually(lambda: all(pod.is_ready and is_current(pod) for pod in self.kubernetes.pods("regfast")))


@pytest.fixture
def kubernetes(request, cluster, sandbox, archive):
    """It has three nodes, unless the test has another number as its indirect parameter."""
    kubernetes = Kubernetes(cluster, sandbox, getattr(request, "param", 3))
    for image in f"{IMAGE}:{cluster.build.cache['CMAKE_PROJECT_VERSION']}", "web":
        kubernetes.import_image(image)
    kubernetes.kubectl(
        "label namespace default pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted"
    )
    return kubernetes


@pytest.fixture
def operator(cluster, kubernetes, archive, packages):
    [chart] = packages("*-chart.tgz")
    (cluster.dir / chart.name).symlink_to(chart)
    return Operator(kubernetes, archive)


def test_the_guide_a_rolling_update_and_loss_of_all_registries(cluster, archive, kubernetes, operator):
    def await_all_healthy():
        kubernetes.kubectl("rollout status --timeout=5m statefulset/regfast statefulset/cache")
        for group in ("registry-group", "cache.default"):
            eventually(lambda: operator.ask("members", group).stdout.count("\talive\thealthy\tyes\t") == 3)
        eventually(lambda: operator.ask("doctor", "-agreement").returncode == 0)
        assert set(kubernetes.kubectl("get pods -o jsonpath={..restartCount}").split()) == {"0"}

    def owners():
        return operator.ask("match", "cache.default", *(f"key-{number}" for number in range(1000)), code=0).stdout

    example, member = operator.guide_blocks("yaml")
    kubernetes.sandbox.write(
        "cache.yaml",
        re.sub(
            r"( +)image: .*",
            r"\1image: localhost/web\n\1imagePullPolicy: Never\n"
            r"\1command: [/busybox, httpd, -f, -p, '11211']",
            example,
        ).replace("      containers:", "      terminationGracePeriodSeconds: 1\n      containers:"),
    )
    assert re.search(r"alice\tcache-1\t10\.201\.\d\.\d+:11211\n$", operator.shell("".join(operator.guide_blocks("sh"))))
    await_all_healthy()

    before = owners()
    for node in kubernetes.nodes:
        node.sandbox.write("/var/lib/kubelet/seccomp/regfast.json", (archive / "seccomp.json").read_text())
    operator.shell("regfast secure token cluster web register:web")
    operator.guide_command("kubectl replace")
    operator.guide_command("seccompProfile.type")
    await_all_healthy()
    assert json.loads(operator.ask("info", "-json").stdout)["engine"] == "uring"
    assert any(
        "node_left name='regfast-0'" in log.read_text()
        for log in cluster.dir.glob("node-*/pods/default_regfast-2_*/registry/0.log")
    )
    assert owners() == before
    operator.guide_command("-- regfast cluster-size")
    eventually(lambda: operator.doctor() == HEALTHY)
    findings = operator.doctor_through_tunnel()
    assert "Nothing was checked" in findings and "Critical: 0." in findings

    kubernetes.kubectl("create secret generic web --from-file=cluster/ca.pem --from-file=cluster/web.token")
    kubernetes.kubectl(
        "apply -f -",
        input=LEASED_POD
        + textwrap.indent(member, " " * 6)
        + "        - {name: REGFAST_CA, value: /secret/ca.pem}\n        - {name: REGFAST_TOKEN_FILE, value: /secret/web.token}\n",
    )
    eventually(lambda: "\talive\t" in operator.ask("members", "web").stdout)

    kubernetes.kubectl("delete pod regfast-0 regfast-1 regfast-2")
    await_all_healthy()
    assert owners() == before
    eventually(lambda: "\talive\t" in operator.ask("members", "web").stdout)
    kubernetes.kubectl("delete pod web cache-1")
    eventually(lambda: "left" in operator.ask("members", "web").stdout)
    await_all_healthy()
    assert re.findall(r"\tcache-\d", owners()) == re.findall(r"\tcache-\d", before)


def start_writes(kubernetes, service):
    """Returns a client that has written each key once, and continues until its standard input is closed."""
    command = sys.executable, "-B", Path(__file__).with_name("writes.py"), kubernetes.service_ip(service)
    client = kubernetes.cluster.start(*command, name="writes", host=kubernetes.sandbox, stdin=subprocess.PIPE)
    client.wait_for("key-999 ", seconds=180)
    return client


def serving_pods(client):
    """The pod of each write so far."""
    return re.findall(r"(\S+) \d+\n", client.output())


def assert_each_write_counts(client):
    client.popen.stdin.close()
    assert client.wait(180) == 0, client.log()
    print(f"{len(serving_pods(client))} writes, of which none failed or was lost")


def deploy_workers(kubernetes, operator):
    """Follows "Run the worker in Kubernetes" in docs/guides/state.md."""
    go("build", "-o", kubernetes.cluster.dir / "worker/worker", "./examples/worker", env={"CGO_ENABLED": 0})
    kubernetes.sandbox.podman(
        "build", "-t", "worker:1", "-f", "-", "worker", input='FROM scratch\nCOPY worker /\nENTRYPOINT ["/worker"]\n'
    )
    kubernetes.import_image("worker:1")
    operator.shell("regfast secure token cluster workers register:workers read:workers")
    operator.update_credentials()
    kubernetes.kubectl(
        "create secret generic workers --from-file=cluster/ca.pem --from-file=token=cluster/workers.token "
        "--from-literal=handover-secret=the-secret-of-the-workers"
    )
    manifest = (MODULE / "examples/worker/kubernetes.yaml").read_text()
    kubernetes.kubectl("apply -f -", input=manifest.replace("WORKER_IMAGE", "localhost/worker:1"))


def test_a_rollout_of_the_worker_loses_no_write_and_one_with_a_wrong_secret_stalls(kubernetes, operator):
    def ready_pods():
        return set(
            kubernetes.kubectl(
                "get endpointslices -l kubernetes.io/service-name=workers "
                "-o jsonpath={.items[*].endpoints[?(@.conditions.ready==true)].targetRef.name}"
            ).split()
        )

    operator.install()
    deploy_workers(kubernetes, operator)
    first = kubernetes.await_rollout("workers")
    client = start_writes(kubernetes, "workers")

    kubernetes.kubectl("rollout restart deployment/workers")
    second = kubernetes.await_rollout("workers")
    assert client.running(), client.log()
    assert not first & second and set(serving_pods(client)) == first | second

    writes_before = len(serving_pods(client))
    kubernetes.kubectl("set env deployment/workers HANDOVER_SECRET=not-the-secret-of-the-workers")
    eventually(lambda: "does not accept this member's secret" in operator.ask("members", "workers").stdout)
    kubernetes.kubectl(
        "rollout status --timeout=1m deployment/workers", code=1
    )  # outlasts every time limit of the handover
    assert len(kubernetes.pod_names("workers")) == 4 and ready_pods() == second
    assert set(serving_pods(client)[writes_before:]) == second
    assert set(kubernetes.kubectl("get pods -o jsonpath={..restartCount}").split()) == {"0"}

    kubernetes.kubectl("rollout undo deployment/workers")
    assert kubernetes.await_rollout("workers") == second
    assert_each_write_counts(client)


def deploy_rooms(kubernetes, operator, packages):
    """Runs the commands of "Shard an existing server" in the guide, with Podman in place of Docker."""
    section = operator.guide.split("## Shard an existing server")[1].split("\n## ")[0]
    prepare, apply = section.split("```")[1::2]
    [image_file] = packages(f"regfast-proxy-*-{platform.machine()}-image.tar")
    proxy_image = kubernetes.sandbox.podman("load", "-i", image_file).split()[-1]
    rooms_image = "localhost/rooms:1"
    variables = f"PROXY_IMAGE={proxy_image} ROOMS_IMAGE={rooms_image}\n"
    shutil.copytree(TOP / "client/examples/rooms", kubernetes.cluster.dir / "rooms")
    operator.shell(variables + prepare.replace("docker", shlex.join(kubernetes.sandbox.podman_command)))
    kubernetes.import_image(proxy_image)
    kubernetes.import_image(rooms_image)
    operator.update_credentials()
    operator.shell(variables + apply)


def test_a_rollout_of_sidecars_and_routers_loses_no_write(kubernetes, operator, packages):
    need("go")
    operator.install()
    deploy_rooms(kubernetes, operator, packages)
    first = kubernetes.await_rollout("rooms")
    first_routers = kubernetes.await_rollout("rooms-router", replicas=2)
    client = start_writes(kubernetes, "rooms")

    kubernetes.kubectl("rollout restart deployment/rooms deployment/rooms-router")
    second = kubernetes.await_rollout("rooms")
    second_routers = kubernetes.await_rollout("rooms-router", replicas=2)
    assert_each_write_counts(client)
    assert not first & second and not first_routers & second_routers
    assert set(serving_pods(client)) == first | second
    assert set(kubernetes.kubectl("get pods -o jsonpath={..restartCount}").split()) == {"0"}
    eventually(lambda: kubernetes.kubectl("get pdb rooms rooms-router -o jsonpath={..disruptionsAllowed}") == "1 1")


def start_rooms(kubernetes, operator, packages, *helm_options):
    """Installs the chart and the example, and returns a client that writes."""
    need("go")
    operator.install(*helm_options)
    deploy_rooms(kubernetes, operator, packages)
    kubernetes.await_rollout("rooms")
    kubernetes.await_rollout("rooms-router", replicas=2)
    return start_writes(kubernetes, "rooms")


def test_clients_keep_their_members_when_all_registries_are_replaced(cluster, kubernetes, operator, packages):
    """A router can reach a new registry before any member does. That is a race, so it needs many rounds."""
    client = start_rooms(kubernetes, operator, packages)
    options = {"host": kubernetes.sandbox, "env": operator.variables}
    watch = cluster.start(*operator.regfast(), "watch", "rooms", name="watch", **options)
    script = 'while sleep 0.1; do "$@" >/dev/null 2>&1; echo $?; done'
    lookup = *operator.regfast(), "-timeout", "500ms", "match", "rooms", "lobby"
    lookups = cluster.start("sh", "-c", script, "sh", *lookup, name="lookups", **options)
    eventually(lambda: watch.output().count("\tpresent\t") == 3)

    for _ in range(20):
        kubernetes.kubectl("delete pod regfast-0 regfast-1 regfast-2")
        eventually(lambda: len(kubernetes.pods("regfast")) == 3)
        operator.await_current("rooms")
        assert client.running(), client.log()
        assert watch.running() and "\tremoved\t" not in watch.output()
        assert str(NOT_FOUND) not in lookups.output().split()
    assert_each_write_counts(client)
    eventually(lambda: lookups.output().split()[-1] == "0")


@pytest.fixture
def previous_files():
    """A directory with the previous release's chart, images and static programs, built by that release's own recipe.

    The names and tags have "previous" in place of the version, which the tree keeps until its next release.
    """
    need("go", "apt-get")
    tree = release_tree(PREVIOUS)
    files, work = tree / "build/packages", tree / "build/packaging"
    if not (chart := files / "regfast-previous-chart.tgz").exists():
        shutil.rmtree(work, ignore_errors=True)
        files.mkdir(parents=True, exist_ok=True)
        recipe, _ = (tree / "tools/packaging/build").read_text().split("\nmake_wheel\n")  # no wheel or Debian package
        variables = {
            "PATH": "/usr/bin:/bin",
            "CMAKE_C_COMPILER_LAUNCHER": shutil.which("ccache"),
            "RF_VERSION": "previous",
            "RF_DEBIAN": "bookworm",
            "RF_GO": shutil.which("go"),
            "RF_OUTPUT": files,
            "SOURCE_DATE_EPOCH": 0,
        }
        processor = platform.machine()
        run("bash", "-c", recipe, "build", work / processor, processor, cwd=tree, env=variables, timeout=3000)
        run("tar", "-C", files, "-xf", files / f"regfast-previous-linux-{processor}.tar.gz", "--strip-components=1")
        run("tar", "-C", tree / "tools/packaging", "-czf", chart, "chart")
    return files


def test_an_upgrade_from_the_previous_release_and_its_rollback_lose_no_write_or_lookup(
    cluster, kubernetes, archive, packages, previous_files
):
    def previous_packages(pattern):
        return list(previous_files.glob(pattern))

    def assert_all_run(tag):
        """Helm has waited, so the pods must be replaced already."""
        pods = "get pods -l app.kubernetes.io/name=regfast -o jsonpath="
        image_id = kubernetes.sandbox.podman("inspect", "--format={{.Id}}", f"{IMAGE}:{tag}").strip()
        assert kubernetes.kubectl(pods + "{..imageID}").split() == [f"sha256:{image_id}"] * 3
        assert set(kubernetes.kubectl("get pods -o jsonpath={..restartCount}").split()) == {"0"}
        assert "-log-level=info" in kubernetes.kubectl(pods + "{..args}")
        operator.await_current("rooms")

    previous, operator = Operator(kubernetes, previous_files), Operator(kubernetes, archive)
    [image_file] = previous_packages("regfast-previous-image-*.tar")
    kubernetes.import_image(kubernetes.sandbox.podman("load", "-i", image_file).split()[-1])
    chart = Path(shutil.copy(*previous_packages("*-chart.tgz"), cluster.dir))
    settings = "--wait", "--set image.tag=previous,extraArgs={-log-level=info}"  # the upgrade must drop only the tag
    client = start_rooms(kubernetes, previous, previous_packages, *settings)
    assert_all_run("previous")
    script = 'while sleep 0.1; do "$@" >/dev/null; echo $?; done'
    lookup = *previous.regfast(), "match", "rooms", "lobby"
    options = {"host": kubernetes.sandbox, "env": previous.variables}
    lookups = cluster.start("sh", "-c", script, "sh", *lookup, name="lookups", **options)

    chart.unlink()
    shutil.copy(*packages("*-chart.tgz"), cluster.dir)
    operator.guide_command("--reset-then-reuse-values")
    assert_all_run(cluster.build.cache["CMAKE_PROJECT_VERSION"])
    eventually(lambda: operator.doctor() == HEALTHY)

    [rollback] = re.findall(r".*helm rollback .*", operator.guide)
    operator.shell(rollback.replace("REVISION", "1"))
    assert_all_run("previous")

    assert_each_write_counts(client)
    codes = lookups.output().split()
    assert lookups.running() and set(codes) == {"0"}, lookups.log()
    print(f"{len(codes)} lookups, of which none failed")


def visit_all(kubernetes, router):
    """Counts each key of writes.py once. Returns {key: (pod, count)} of the requests that have succeeded in 3 seconds."""
    replies = kubernetes.cluster.dir / "replies"
    shutil.rmtree(replies, ignore_errors=True)
    options = (
        "--noproxy * --silent --fail --parallel --parallel-max 50 --max-time 3 --create-dirs -X POST -o replies/key-#1"
    )
    url = f"http://{router.ip}:8080/key-[0-999]"
    kubernetes.sandbox.run("timeout", 4, "curl", *options.split(), url, code=None)
    words = {path.name: path.read_text().split() for path in replies.glob("*")}
    return {key: (reply[0], int(reply[1])) for key, reply in words.items() if reply}


def await_all_keys(kubernetes, router):
    def served():
        replies = visit_all(kubernetes, router)
        return len(replies) == 1000 and replies

    return eventually(served)


def test_after_a_drain_of_each_node_any_node_may_die(kubernetes, operator, packages):
    need("curl")
    client = start_rooms(kubernetes, operator, packages)
    [drain] = re.findall(r"kubectl drain NODE[^`\n]*", operator.guide)
    for node in kubernetes.nodes:
        operator.shell(f"{drain}\nkubectl uncordon NODE".replace("NODE", node.name))
    kubernetes.await_all_ready()
    assert_each_write_counts(client)

    for node in kubernetes.nodes:
        assert len({pod.node for pod in kubernetes.pods("regfast")}) == 3
        router = next(pod for pod in kubernetes.pods("rooms-router") if pod.node != node.name)
        survivors = {pod.name for pod in kubernetes.pods("rooms") if pod.node != node.name}
        operator.await_current("rooms")
        before = await_all_keys(kubernetes, router)

        node.power_off()
        began = time.monotonic()
        after = await_all_keys(kubernetes, router)
        seconds = time.monotonic() - began
        print(f"without {node.name}, {len(survivors)} members served all keys after {seconds:.0f} s")
        for key, (pod, count) in before.items():
            assert pod not in survivors or (after[key][0] == pod and after[key][1] > count), key
        assert_in_time(seconds, 90)
        eventually(lambda: operator.doctor().endswith("Registries that answer: 2 of 3. Failure tolerance: 0."))

        node.boot()
        kubernetes.await_all_ready()


def test_the_runbook_restores_the_majority_after_two_nodes_have_died(kubernetes, operator, packages):
    need("curl")
    assert_each_write_counts(start_rooms(kubernetes, operator, packages))
    router = kubernetes.pods("rooms-router")[0]
    [member] = [pod for pod in kubernetes.pods("rooms") if pod.node == router.node]
    [survivor] = [pod for pod in kubernetes.pods("regfast") if pod.node == router.node]
    dead_nodes = [node for node in kubernetes.nodes if node.name != router.node]
    for node in dead_nodes:
        node.power_off()
    eventually(lambda: "keys wait until this member reaches" in kubernetes.kubectl(f"logs {member.name}"))

    runbook = (operator.archive / "docs/operations/runbook.md").read_text()
    [taint] = re.findall(r"(?m)^kubectl taint .*NoExecute$", runbook)
    [lower] = re.findall(r"kubectl exec POD -- regfast cluster-size [^`]*", runbook)
    for node in dead_nodes:
        operator.shell(taint.replace("NODE", node.name))
    eventually(lambda: PENDING_SYMPTOM in kubernetes.kubectl("describe pods -l app.kubernetes.io/name=regfast"))
    operator.shell(lower.replace("POD", survivor.name))
    await_all_keys(kubernetes, router)


@pytest.mark.parametrize("kubernetes", [1], indirect=True)
def test_one_node_takes_all_registries_with_the_value_for_shared_nodes(operator):
    operator.install("--wait", "--set allowSharedNodes=true")
    assert operator.doctor() == HEALTHY


@pytest.mark.parametrize("kubernetes", [1], indirect=True)
def test_a_single_registry_needs_no_dns_and_a_scaled_pod_forms_no_second_cluster(kubernetes, operator):
    kubernetes.kubectl("-n kube-system delete daemonset/dns --cascade=foreground")
    operator.install("--wait", "--set replicas=1")
    kubernetes.kubectl("scale statefulset/regfast --replicas=2")
    eventually(lambda: "join_failed" in kubernetes.kubectl("logs regfast-1", code=None))
    kubernetes.kubectl("wait --for=condition=Ready --timeout=15s pod/regfast-1", code=1)


def test_two_workers_beside_a_tainted_node_need_the_value_for_shared_nodes(kubernetes, operator):
    kubernetes.kubectl("taint node node-1 node-role.kubernetes.io/control-plane:NoSchedule")
    operator.install("--wait=false")
    eventually(lambda: PENDING_SYMPTOM in kubernetes.kubectl("describe pods"))
    assert PENDING_SYMPTOM in operator.guide and PENDING_SYMPTOM in operator.shell("helm get notes regfast")

    operator.guide_command("--reuse-values --set allowSharedNodes=true")
    kubernetes.kubectl("rollout status --timeout=5m statefulset/regfast")
    assert {pod.node for pod in kubernetes.pods("regfast")} == {"node-2", "node-3"}
    eventually(lambda: operator.doctor() == HEALTHY)
