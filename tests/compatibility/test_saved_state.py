# SPDX-License-Identifier: MIT
"""This build reads what each release has saved, and the previous release reads what this build saves."""

import json
import re
import shutil
import time

import pytest
from harness import TOP, Cluster, run, shifted_clock, until, until_equal
from saved_state import IMPORT, OPTIONS, gossip_keys, group_of, record, run_map_member
from surface import BASELINE

pytestmark = pytest.mark.unsanitized


def states_with(name):
    return sorted(str(path.parent.relative_to(BASELINE)) for path in BASELINE.glob(f"state-*/**/{name}"))


RELEASES = sorted(path.name for path in BASELINE.glob("state-*"))
DOWNGRADE = pytest.param("downgrade", marks=[pytest.mark.full, pytest.mark.timeout(3600)])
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


@pytest.fixture(params=[*RELEASES, DOWNGRADE])
def state(request, cluster):
    """The directory of a saved state. For a downgrade, the cluster runs the previous release."""
    if request.param != "downgrade":
        return BASELINE / request.param
    cluster.build = request.getfixturevalue("previous")
    return request.getfixturevalue("state_of_this_build")


def clock_of(expected):
    """Starts at the time of the recording, because some records and certificates expire."""
    return shifted_clock(f"{expected['time'] + 60 - int(time.time()):+}")


def start(cluster, state, *options):
    expected = json.loads((state / "expected.json").read_text())
    return cluster.registry(*OPTIONS, *options, name="saved", env=clock_of(expected)), expected


def includes(actual, recorded):
    """A later release may add fields."""
    if isinstance(actual, dict) and isinstance(recorded, dict):
        return all(includes(actual.get(name), value) for name, value in recorded.items())
    return actual == recorded


def has_all(items, recorded):
    return all(any(includes(item, wanted) for item in items) for wanted in recorded)


def has_group(registry, expected, name):
    """The recording from before 0.1.0 has no owners, because that build's default placement was never released."""
    return expected["groups"][name].items() <= group_of(registry, name).items()


def test_no_recording_is_missing():
    releases = re.findall(r"(?m)^## (\d+\.\d+\.\d+), ", (TOP / "CHANGELOG.md").read_text())[::-1]
    # The newest release gets its recording after its notes.
    recorded = releases if (BASELINE / f"state-{releases[-1]}").exists() else releases[:-1]
    firsts = {"data": "0.1.0", "etcd.json": "0.1.0", "tokens": "0.1.0", "registry.conf": "0.1.0", "map": "0.6.0"}
    for name, first in (firsts | {"killed": "0.7.0", "secure": "0.7.0"}).items():
        for release in recorded[recorded.index(first) :]:
            assert (BASELINE / f"state-{release}" / name).exists()
    assert (BASELINE / "state-before-0.1.0/data").exists()


@pytest.mark.parametrize("state", [*states_with("data"), DOWNGRADE], indirect=True)
@pytest.mark.parametrize("is_damaged", [False, True], ids=["intact", "damaged"])
def test_the_data_directory(cluster, state, is_damaged):
    """The damaged copy shows that each check depends on its file."""
    data, mirrors = (shutil.copytree(state / "data", cluster.dir / name) for name in ("data", "mirrors"))
    files = set(FILES) - ({"etcd_import.log"} if state.name == "state-before-0.1.0" else set())
    assert {path.name for path in data.iterdir()} == files
    for path in (*data.iterdir(), *mirrors.iterdir()) if is_damaged else ():
        path.write_bytes(path.read_bytes()[::-1])
    registry, expected = start(cluster, state, "-data-dir", data)
    away = f"http://127.0.0.1:{cluster.reserve_port()}"
    mirror, _ = start(cluster, state, "-data-dir", mirrors, "-etcd", away, *IMPORT, "-kubernetes", away)

    def files_in_use():
        return {
            name
            for name, is_used in {
                "drains.log": has_all(registry.get("/v1/marks").get("marks", []), expected["marks"]),
                "etcd.log": has_group(mirror, expected, "stored"),
                "etcd_import.log": "etcd_import.log" in files and has_group(mirror, expected, "imported"),
                "history.log": has_all(registry.get("/v1/history").get("changes", []), expected["history"]),
                "kubernetes.log": has_group(mirror, expected, "web.default"),
                "members.snapshot": expected["known_node"] in registry.log(),
                "registry.snapshot": has_group(registry, expected, "leased")
                and (state.name == "killed" or has_group(registry, expected, "gossiping"))
                and "panic_threshold percent=40" in registry.log()
                and f"cluster_size size={expected['cluster_size']}" in registry.log(),
            }.items()
            if is_used
        }

    if is_damaged:
        registry.wait_for("load_failed")
        assert files_in_use() == set()
    else:
        until_equal(files_in_use, files)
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


@pytest.mark.parametrize("release", states_with("registry.conf"))
def test_the_configuration_file(build, release):
    def settings(text):
        return set(re.findall(r"(?m)^[^#\n]+?(?= *#)", text))

    file = BASELINE / release / "registry.conf"
    run(build.registry, "-config", file, "-check-config")
    recorded = settings(file.read_text())
    assert "id = saved" in recorded
    assert recorded <= settings(run(build.registry, "-config", file, "-print-config").stdout)


@pytest.mark.parametrize("release", states_with("secure.json"))
def test_the_secure_directory(cluster, release):
    secure = shutil.copytree(BASELINE / release / "secure", cluster.dir / "secure")
    run("chmod", "-R", "go=", secure)  # Git does not keep these permissions.
    expected = json.loads((BASELINE / release / "secure.json").read_text())
    clock, data = clock_of(expected), cluster.dir / "data"
    client = clock | {"REGFAST_CA": secure / "ca.pem", "REGFAST_TOKEN_FILE": secure / "root.token"}
    registry = cluster.registry(
        *OPTIONS, "-secure-dir", secure / "registry", "-data-dir", data, name="saved", env=clock
    )
    assert gossip_keys(cluster, data) == expected["keys"] != []
    until(
        lambda: (
            "saved"
            in cluster.regfast("members", "registry-group", "-registries", registry.addr, env=client, code=None).stdout
        )
    )

    # The CA's key still issues certificates that its clients accept.
    cluster.regfast("secure", "renew", secure, env=clock)
    assert "reloaded" in registry.reload()
    assert "saved" in cluster.regfast("members", "registry-group", "-registries", registry.addr, env=client).stdout


@pytest.mark.parametrize("release", states_with("map.json"))
def test_the_saved_map(cluster, release):
    """The second start reads what the first one has saved."""
    pytest.importorskip("sortedcontainers")
    directory = shutil.copytree(BASELINE / release / "map", cluster.dir / "map")
    values = json.loads((BASELINE / release / "map.json").read_text())
    registry = cluster.registry(*OPTIONS, "-data-dir", cluster.dir / "data", warm=True)
    for _ in range(2):
        assert run_map_member(cluster, registry, directory, {}) == values
