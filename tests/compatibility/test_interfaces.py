# SPDX-License-Identifier: MIT
"""The interfaces that docs/compatibility.md calls stable are compatible with their baselines.

Each comparison also runs on a copy with a break, which it must report, and an addition, which it must accept.
tests/system/library/test_abi.py has the C library.
"""

import json
import re
import shutil

import pytest
from harness import TOP, run
from surface import (
    BASELINE,
    GO_MODULES,
    HERE,
    LISTS,
    OPENAPI,
    PROTOS,
    copy_protos,
    java_declarations,
    tool,
    without_home,
)

pytestmark = pytest.mark.unsanitized
needs_tools = pytest.mark.extended  # tools/test --ci does not run install-tools


def edit(path, old, new):
    text = path.read_text(encoding="utf-8")
    assert old in text
    path.write_text(text.replace(old, new, 1), encoding="utf-8")


@needs_tools
@pytest.mark.parametrize(
    "kind, name, field, broken",
    [
        ("grpc", "regfast.proto", "string addr = 2;", "string address = 2;"),
        ("internal", "peer.proto", "string from = 1;", "uint32 from = 1;"),
    ],
)
def test_protocol_buffers(tmp_path, kind, name, field, broken):
    directory = copy_protos(kind, tmp_path / kind)
    config = json.dumps({"version": "v2", "breaking": {"use": [PROTOS[kind][0]]}})
    command = "buf", "breaking", "--config", config, "--against", BASELINE / f"{kind}.binpb"
    tool(*command, cwd=directory)
    edit(directory / name, field, broken + " bool addition = 999;")
    report = tool(*command, cwd=directory, code=100).stdout
    assert broken.split()[1] in report and "addition" not in report


@needs_tools
def test_openapi(tmp_path):
    (tmp_path / "levels").write_text(
        "response-optional-property-removed err\nresponse-property-enum-value-added info\n"
    )
    command = (
        "oasdiff",
        "breaking",
        "--fail-on",
        "WARN",
        "--severity-levels",
        tmp_path / "levels",
        BASELINE / OPENAPI.name,
    )
    tool(*command, OPENAPI)
    api = json.loads(OPENAPI.read_text(encoding="utf-8"))
    fields = api["components"]["schemas"]["Owner"]["properties"]
    fields["addition"] = fields.pop("is_owner")
    del api["paths"]["/v1/groups"]
    (tmp_path / "api.json").write_text(json.dumps(api))
    report = tool(*command, tmp_path / "api.json", code=1).stdout
    assert "is_owner" in report and "api-path-removed" in report and "addition" not in report


def go_breaks(name, module):
    """A type that only has the module's new address is no break."""
    report = without_home(tool("apidiff", "-incompatible", BASELINE / f"{name}.apidiff", ".", cwd=module).stdout)
    return re.sub(r"(?m)^- \S+: changed from (.*) to \1\n", "", report)


@needs_tools
@pytest.mark.parametrize("name", GO_MODULES)
def test_go(name):
    assert go_breaks(name, GO_MODULES[name]) == ""


@needs_tools
def test_a_break_of_go_is_found(tmp_path):
    module = shutil.copytree(GO_MODULES["regfast"], tmp_path / "go")
    edit(module / "lookup.go", ") OwnersAcrossZones(", ") Addition(")
    assert go_breaks("regfast", module) == "- (*Client).OwnersAcrossZones: removed\n"


def test_a_break_of_java_is_found(tmp_path):
    def declarations(methods):
        (tmp_path / "Handover.java").write_text(f"package regfast; public interface Handover {{ {methods} }}")
        run("javac", tmp_path / "Handover.java", timeout=300)
        return set(java_declarations([tmp_path / "Handover.class"]))

    baseline = declarations("void send(int a); default void kept() {}")
    assert baseline - declarations(
        "void send(long a); void added(); default void kept() {} default void harmless() {}"
    ) == {"regfast.Handover: public abstract void send(int);", "regfast.Handover: 1 abstract methods"}


@needs_tools
def test_python(tmp_path):
    package = shutil.copytree(TOP / "client/python/regfast", tmp_path / "regfast")
    command = "python", HERE / "python_api.py", tmp_path, BASELINE / "python.json"
    tool(*command)
    edit(package / "_client.py", "def ping(", "def addition(")
    edit(package / "_client.py", "def match(self, group", "def match(self, name")
    edit(package / "__init__.py", '"Tracker",', "")
    report = tool(*command, code=1).stdout
    assert {line.split(":")[0] for line in report.splitlines()} == {
        "regfast.Client.ping",
        "regfast.Client.match",
        "regfast.Tracker",
    }


@pytest.mark.parametrize(
    "name, example",
    [
        ("options", "registry -gossip-option probe-interval=VALUE"),
        ("metrics", "regfast_connections_closed_total{reason} counter idle"),
        ("vectors", "binary/gossip.reply"),
        ("owners", "v2 large 10000"),
        ("tags", "member group=web"),
        ("proxy", "sidecar -mode VALUE"),
        ("java", "regfast.Watch: public abstract regfast.Owner match(java.lang.String);"),
    ],
)
def test_no_line_is_lost(cluster, name, example):
    baseline = (BASELINE / f"{name}.txt").read_text()
    assert example in baseline
    assert set(baseline.splitlines()) - set(LISTS[name](cluster)) == set()
