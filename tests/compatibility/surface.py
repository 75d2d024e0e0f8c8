# SPDX-License-Identifier: MIT
"""Describes the stable interfaces of a build, in the forms that the baselines have."""

import hashlib
import json
import re
import sys
from pathlib import Path

from harness import TOP, need, run, until
from harness.go import MODULE, MODULE_PATH
from harness.java import ROOT, class_path
from harness.proxy import Proxies, build_proxy

HERE = TOP / "tests/compatibility"
BASELINE = HERE / "baseline"
OPENAPI = TOP / "net/api/v1/openapi.json"
GO_MODULES = {"regfast": MODULE, "regfastgrpc": MODULE / "regfastgrpc"}
# Users implement these interfaces, so a new abstract method would break them.
JAVA_CALLBACKS = {
    "regfast.Handover",
    "regfast.Exclusive$Store",
    "regfast.Exclusive$Sender",
    "regfast.grpc.OwnershipInterceptor$KeyFunction",
}
# Users generate code from the first kind, so its names count. Of the second, only the encoding counts.
PROTOS = {
    "grpc": ("FILE", ["net/api/grpc/regfast.proto", "net/api/grpc/r.proto"]),
    "internal": ("WIRE", ["core/lease/peer.proto", "net/store/groups.proto", "net/store/history.proto"]),
}


def tool(name, *arguments, **options):
    """Runs a program of install-tools or of the virtual environment. The time limit allows for an empty cache of Go."""
    program = (Path(sys.prefix) if name in ("buf", "python") else TOP / "build/compatibility") / "bin" / name
    need(str(program))
    environment = {
        "GOFLAGS": "-buildvcs=false -modcacherw",
        "GO111MODULE": "on",
        "GOWORK": "off",
        "CGO_ENABLED": 1,
        "CC": "gcc",
        "BUF_CACHE_DIR": TOP / "build/compatibility/cache",
    } | options.pop("env", {})
    return run(program, *arguments, env=environment, timeout=1800, **options)


def without_home(text):
    """Removes the address that tools/set-home gives the Go module, which a baseline may lack."""
    return text.replace(MODULE_PATH, "regfast")


def copy_protos(kind, directory):
    directory.mkdir()
    for path in PROTOS[kind][1]:
        text = (TOP / path).read_text(encoding="utf-8")
        (directory / Path(path).name).write_text(without_home(text), encoding="utf-8")
    return directory


# ---- lists of lines: a later release has every line of the baseline ----


def options_in(command, text):
    for names, value in re.findall(r"(?m)^  (-[a-z-]+(?:, -\w)?|[a-z-]+=)(?: ?([A-Za-z]\S*))?", text):
        for name in names.split(", "):
            yield f"{command} {'-gossip-option ' if name.endswith('=') else ''}{name}{' VALUE' if value else ''}".replace(
                "= ", "="
            )


def options(cluster):
    yield from options_in("registry", run(cluster.build.registry, "-help-all").stdout)
    commands, shared = cluster.regfast("-help").stdout.split("\nOptions:")
    for command in re.findall(r"(?m)^  ([a-z][a-z-]*)", commands):
        if command != "bench":
            text = cluster.regfast(command, "-help").stdout
            yield f"regfast {command}"
            for operation in re.findall(rf"(?:{command}|\|) ([a-z]+)", text.partition("\n\n")[0]):
                yield f"regfast {command} {operation}"
            yield from options_in(f"regfast {command}", text.partition("\nOptions:\n")[2])
            # Only the completion tells which of the shared options a command accepts.
            offered = re.findall(r"(?m)^-(-[a-z-]+)", cluster.regfast("complete", "--", command, "--").stdout)
            yield from (line for line in options_in(f"regfast {command}", shared) if line.split()[2] in offered)


def metrics(cluster):
    listing = run(cluster.build.registry, "-list-metrics").stdout
    for name, kind, labels, series in re.findall(r"(?m)^(\w+)\t(\w+)\t(.*)\t.*\n((?:\t.*\n)*)", listing):
        yield f"{name}{{{labels}}} {kind}"
        for values in re.findall(r"(?m)^\t.*\t(.+)", series):
            yield f"{name}{{{labels}}} {kind} {values}"


def proxy(cluster):
    """The options and metrics of regfast-proxy."""
    group = Proxies(cluster, build_proxy(cluster.dir), [cluster.registry("-allow-leases")])
    for command, process in ("router", group.router()), ("sidecar", group.sidecar("a")):
        yield from options_in(command, run(group.program, command, "-help").stdout)
        process.request("GET", "/")  # the histogram has no series before the first request
        for name, kind, sample in re.findall(r"(?m)^# TYPE (regfast_\w+) (\w+)\n(.*)", process.status("/metrics")):
            labels = ",".join(re.findall(r'(\w+)="', sample))
            yield f"{command} {name}{{{labels}}} {kind}"


def vectors(_):
    """Unit tests compare the code with these vectors. Their digests keep anyone from changing both together."""

    def line(name, text):
        return f"{name} {hashlib.sha256(text.encode()).hexdigest()[:16]}"

    page = (TOP / "docs/reference/binary-protocol.md").read_text(encoding="utf-8")
    for name, text in re.findall(r"(?ms)^```vector (\S+)\n(.*?)^```", page):
        yield line(f"binary/{name}", re.sub(r"#.*|\s", "", text))
    for pattern in "serf/*.hex", "placements/*.t*":
        for path in (TOP / "tests/vectors").glob(pattern):
            yield line(f"{path.parent.name}/{path.name}", re.sub(r"(?m)^#.*\n", "", path.read_text(encoding="utf-8")))


def owners(cluster):
    rings = {
        "equal": "a:1,b:1,c:1",
        "weighted": "a:1=1,b:1=300,c:1=20000,d:1=65535",
        "large": ",".join(f"web-{number}:80" for number in range(500)),
    }
    keys = "".join(f"{'k' * (number % 300)}{number}\n" for number in range(10000))
    for placement in "v2", "crc32":
        for name, servers in rings.items():
            rows = cluster.regfast(
                "match", "-placement", placement, "-servers", servers, "-", input=keys
            ).stdout.splitlines()
            chosen = " ".join(row.split("\t")[1] for row in rows)
            yield f"{placement} {name} {len(rows)} {hashlib.sha256(chosen.encode()).hexdigest()[:16]}"


def tags(cluster):
    """What a registry and a member announce, as a Serf agent receives it. The tag `peer-version` may rise."""

    def members():
        result = run("serf", "members", "-rpc-addr", rpc, "-format", "json", code=None)
        found = json.loads(result.stdout)["members"] if result.returncode == 0 else []
        return len(found) == 3 and found

    rpc = f"{cluster.ip}:7373"
    registry = cluster.registry(
        "-advertise", "192.0.2.1:9800", "-gossip-option", "leave-propagate=1ms", name="registry"
    )
    registry.service(
        "web", "member", "192.0.2.2:80", "-weight", 7, "-placement", "nginx", "-hash-key", "a:80", "-meta", "zone=a"
    )
    cluster.serf("agent", "-rpc-addr", rpc, "-retry-join", registry.gossip, "-retry-interval", "1s")
    for member in until(members):
        for name, value in member["tags"].items():
            yield f"{member['name']} {name}" + ("" if name == "peer-version" else f"={value}")


def java_declarations(classes):
    """What javap prints for the public types among some class files, each declaration after the name of its type."""
    text = run("javap", "-protected", "-constants", *classes, timeout=300).stdout
    for modifiers, name, supertypes, body in re.findall(
        r"(?ms)^(public [a-z ]*(?:class|interface)) ([\w.$]+)([^\n]*) \{\n(.*?)^\}", text
    ):
        yield f"{name}: {modifiers}{supertypes}"
        yield from (f"{name}: {line.strip()}" for line in body.splitlines())
        if name in JAVA_CALLBACKS:
            yield f"{name}: {body.count(' abstract ')} abstract methods"


def java(_):
    for module in "regfast", "regfast-grpc":
        class_path(module)
        classes = (ROOT / module / "target/classes/regfast").rglob("*.class")
        yield from java_declarations(path for path in classes if "internal" not in path.relative_to(ROOT).parts)


LISTS = {function.__name__: function for function in (options, metrics, proxy, vectors, owners, tags, java)}
