# SPDX-License-Identifier: MIT
"""This build reads what each release has saved, and the previous release reads what this build saves."""

import json
import re
import shutil
import time

import pytest
from harness import Cluster, run, shifted_clock, until
from saved_state import IMPORT, OPTIONS, group_of, record
from surface import BASELINE

pytestmark = pytest.mark.unsanitized

RELEASES = sorted(path.name for path in BASELINE.glob("state-*"))
FILES = (
    "drains.log",
    "etcd.log",
    "etcd_import.log",
    "history.log",
    "kubernetes.log",
    "members.snapshot",
    "registry.snapshot",
)


@pytest.fixture(scope="module")
def state_of_this_build(build, tmp_path_factory):
    target = tmp_path_factory.mktemp("state")
    with Cluster(build, "auto", tmp_path_factory.mktemp("cluster")) as cluster:
        record(cluster, target)
    return target


@pytest.fixture(params=[*RELEASES, pytest.param("downgrade", marks=[pytest.mark.full, pytest.mark.timeout(3600)])])
def state(request, cluster):
    """The directory of a saved state. For a downgrade, the cluster runs the previous release."""
    if request.param in RELEASES:
        return BASELINE / request.param
    cluster.build = request.getfixturevalue("previous")
    return request.getfixturevalue("state_of_this_build")


def start(cluster, state, *options):
    """The registry's clock starts at the time of the recording, because some records expire."""
    expected = json.loads((state / "expected.json").read_text())
    clock = shifted_clock(f"{expected['time'] + 60 - int(time.time()):+}")
    return cluster.registry(*OPTIONS, *options, name="saved", env=clock), expected


def has_group(registry, expected, name):
    return group_of(registry, name) == expected["groups"][name]


@pytest.mark.parametrize("is_damaged", [False, True], ids=["intact", "damaged"])
def test_the_data_directory(cluster, state, is_damaged):
    """The damaged copy shows that each check depends on its file."""
    data, mirrors = (shutil.copytree(state / "data", cluster.dir / name) for name in ("data", "mirrors"))
    assert {path.name for path in data.iterdir()} == set(FILES)
    for path in (*data.iterdir(), *mirrors.iterdir()) if is_damaged else ():
        path.write_bytes(path.read_bytes()[::-1])
    registry, expected = start(cluster, state, "-data-dir", data)
    away = f"http://127.0.0.1:{cluster.reserve_port()}"
    mirror, _ = start(cluster, state, "-data-dir", mirrors, "-etcd", away, *IMPORT, "-kubernetes", away)

    def files_in_use():
        return {
            name
            for name, is_used in {
                "drains.log": "a new disk" in str(registry.get("/v1/drains")),
                "etcd.log": has_group(mirror, expected, "stored"),
                "etcd_import.log": has_group(mirror, expected, "imported"),
                "history.log": "'drained'" in str(registry.get("/v1/groups/leased/history")),
                "kubernetes.log": has_group(mirror, expected, "web.default"),
                "members.snapshot": expected["known_node"] in registry.log(),
                "registry.snapshot": has_group(registry, expected, "leased")
                and has_group(registry, expected, "gossiping")
                and "panic_threshold percent=40" in registry.log()
                and "cluster_size size=3" in registry.log(),
            }.items()
            if is_used
        }

    if is_damaged:
        registry.wait_for("load_failed")
        assert files_in_use() == set()
    else:
        until(lambda: files_in_use() == set(FILES), "all files are used")
        assert not re.search("load_failed|snapshot_damaged|snapshot_ignored", registry.log() + mirror.log())


def test_the_keys_in_etcd(cluster, state):
    etcd = cluster.etcd()
    lease = etcd.call("lease/grant", {"TTL": 3600})["ID"]
    for key, value in json.loads((state / "etcd.json").read_text()).items():
        etcd.put(key, value, lease)
    registry, expected = start(cluster, state, "-etcd", etcd.urls)
    until(lambda: has_group(registry, expected, "stored"))


def test_the_tokens_file(cluster, state):
    tokens = shutil.copyfile(state / "tokens", cluster.dir / "tokens")
    tokens.chmod(0o600)
    registry = cluster.registry(*OPTIONS, *cluster.secure().options, "-tokens-file", tokens)
    header = {"Authorization": "Bearer " + (state / "example.token").read_text().strip()}
    assert [registry.request("GET", path, headers=header).status for path in ("/metrics", "/v1/groups/db")] == [
        200,
        403,
    ]


@pytest.mark.parametrize("release", RELEASES)
def test_the_configuration_file(build, release):
    run(build.registry, "-config", BASELINE / release / "registry.conf", "-check-config")
