# SPDX-License-Identifier: MIT
"""What docs/internals/extending.md promises about adding a member field or a source."""

import json
import re
import shutil

import pytest
from harness import TOP, Cluster, run, until
from harness.cluster import Build


def read(path):
    return (TOP / path).read_text(encoding="utf-8")


def rows(use):
    """The rows of rf_lease_fields with this use, as {name: member of the struct}."""
    text = read("core/value/member.h") + read("core/value/lease.c")
    found = re.findall(r'FIELD\("(\w+)", ([\w.]+),([^)]*)\)', text)
    given = ("STATED", "STORED")
    return {name: field for name, field, rest in found if use in rest or use in given and "GIVEN" in rest}


def message(path, name):
    body = re.search(rf"(?ms)^message {name} \{{(.*?)^\}}", read(path))[1]
    return set(re.findall(r"(\w+) = \d+;", body))


def struct(path, name):
    body = re.search(rf"(?ms)^struct {name} \{{(.*?)^\}};", read(path))[1]
    return re.findall(r"(\w+)(?:;|\)\()", re.sub(r"(?s)/\*.*?\*/", "", body))


def python_struct(name):
    body = re.search(rf"(?ms)^class {name}\(.*?^    \]", read("client/python/regfast/_library.py"))[0]
    return re.findall(r'\("(\w+)",', body)


def test_each_field_of_a_member_and_a_lease_has_a_row():
    fields = {*struct("core/value/member.h", "rf_member"), *struct("core/value/lease.h", "rf_lease")} - {"member"}
    assert {field.split(".")[0] for field in rows("").values()} == fields


def test_the_schemas_have_the_fields_of_the_table():
    stated, listed = rows("STATED").keys(), rows("LISTED").keys()
    openapi = json.loads(read("net/api/v1/openapi.json"))
    put = openapi["paths"]["/v1/groups/{group}/members/{id}"]["put"]["requestBody"]["content"]["application/json"][
        "schema"
    ]
    grpc = "net/api/grpc/regfast.proto"
    assert set(put["properties"]) == stated | {"healthy", "hold", "hold_unconfirmed", "meta", "next_weight", "sequence"}
    assert message(grpc, "RegisterRequest") == stated | {
        "group",
        "id",
        "draining",
        "unhealthy",
        "hold",
        "hold_unconfirmed",
        "meta",
        "next_weight",
        "sequence",
    }
    written_by_hand = {
        "id",
        "addr",
        "state",
        "health",
        "in_ring",
        "weight",
        "next_weight",
        "pins",
        "meta",
        "share",
        "fencing_token",
        "handover_problem",
    }
    assert message(grpc, "Member") == listed | written_by_hand
    assert (
        set(openapi["components"]["schemas"]["Member"]["properties"])
        == {name.removesuffix("_ms") for name in listed} | written_by_hand
    )
    # The registry that holds the connection applies the close grace, so its peers do not need it.
    assert rows("STORED").keys() <= message("core/lease/peer.proto", "Record")


def test_the_libraries_have_the_fields_of_the_table():
    listed = rows("LISTED")
    member = struct("client/c/regfast/lists.h", "regfast_member")
    assert set(listed.values()) <= set(member)
    assert python_struct("CMember") == member
    assert python_struct("RegisterOptions") == struct("client/c/regfast/register.h", "regfast_register_options")
    dataclass = re.search(r"(?ms)^class Member:.*?^    @", read("client/python/regfast/_values.py"))[0]
    assert {name.removesuffix("_ms") for name in listed} <= set(re.findall(r"(?m)^    (\w+):", dataclass))


JAVA = "client/java/regfast/src/main/java/regfast"
# Go and Java fill in these fields themselves, so an application does not state them.
SET_BY_THE_LIBRARY = {"failure", "output", "instance", "load", "disabled_points"}
# These two reach the encoder through the lifecycle and the choice of an address, and not straight from the service.
CHANGING = {"addr", "weight"}


def lacking(fields, pattern, text):
    """The fields whose names the pattern does not capture in the text, in any style of capitalization."""
    found = {name.lower().replace("address", "addr") for name in re.findall(pattern, text)}
    return {name for name in fields if name.removesuffix("_ms").replace("_", "") not in found}


def service_fields():
    """Go and Java report their own health, and do not ask for checks by the registry."""
    return {name for name in rows("STATED") if not name.startswith("check")} - SET_BY_THE_LIBRARY


def go_struct(path, name):
    return re.search(rf"(?ms)^type {name} struct \{{.*?^\}}", read(path))[0]


def test_go_has_the_fields_of_the_table():
    exported = r"(?m)^\t([A-Z]\w*) "
    assert not lacking(rows("LISTED"), exported, go_struct("client/go/regfast.go", "Member"))
    assert not lacking(rows("LISTED"), r"\bm\.(\w+) = ", read("client/go/wire.go"))
    assert not lacking(service_fields(), exported, go_struct("client/go/register.go", "Service"))
    assert not lacking(service_fields() - CHANGING, r"\bs\.(\w+)", read("client/go/lease.go"))


def test_java_has_the_fields_of_the_table():
    record = re.search(r"record ListedMember\([^)]*\)", read(f"{JAVA}/internal/wire/ListedMember.java"))[0]
    assert not lacking(rows("LISTED"), r" (\w+)\(\)(?:;| \{)", read(f"{JAVA}/Member.java"))
    assert not lacking(rows("LISTED"), r"(\w+)[,)]", record)
    assert not lacking(service_fields(), r"public \S+ (\w+)\(\)", read(f"{JAVA}/Service.java"))
    assert not lacking(service_fields() - CHANGING, r"service\.(\w+)\(\)", read(f"{JAVA}/internal/lease/Writes.java"))


@pytest.mark.unsanitized  # once is enough
@pytest.mark.full
def test_a_fifth_source_needs_a_directory_an_enum_value_and_a_row(tmp_path):
    tree = tmp_path / "tree"
    shutil.copytree(TOP, tree, ignore=shutil.ignore_patterns(".git", "build", "tests"))
    shutil.copytree(TOP / "tests/repo/fifth_source", tree / "net/source/fixed")
    header = tree / "core/value/source.h"
    text = header.read_text().replace(
        "    RF_MEMBER_SOURCES_COUNT,", "    RF_MEMBER_FIXED,\n    RF_MEMBER_SOURCES_COUNT,"
    )
    header.write_text(
        text.replace("    X(RF_MEMBER_ETCD,", '    X(RF_MEMBER_FIXED, fixed, "a list", 4, true) X(RF_MEMBER_ETCD,')
    )
    run("cmake", "-S", tree, "-B", tree / "build", "-G", "Ninja", "-DCMAKE_BUILD_TYPE=None")
    run("cmake", "--build", tree / "build", "--target", "registry", "regfast_program", timeout=3000)

    with Cluster(Build(tree / "build"), "auto", tmp_path) as cluster:
        registry = cluster.registry("-allow-leases", "-data-dir", tmp_path / "data")
        until(lambda: "db-1" in registry.members("db"), "the source's member is listed")
        assert registry.members("db")["db-1"]["source"] == "fixed"
        assert json.loads(registry.request("GET", "/v1/match/db/alice").body)["fencing_token"] == 7
        refusal = registry.request("PUT", "/v1/groups/db/members/db-2", b'{"addr": "10.0.0.2:5432"}')
        assert b"has its members from a list" in refusal.body
        until(
            lambda: b'regfast_source_age_seconds{source="fixed"}' in registry.request("GET", "/metrics").body,
            "a metric",
        )
        assert b'regfast_data_dir_failing{file="fixed"} 0' in registry.request("GET", "/metrics").body
        assert "fixed" in run(cluster.build.regfast, "doctor", "-agreement", "-registries", registry.addr).stdout
        until((tmp_path / "data/fixed.log").exists, "the groups are saved")
