# SPDX-License-Identifier: MIT
"""The backup and the restore of docs/compatibility.md."""

import os
import re
import shutil

import pytest
from harness import TOP, run, until
from saved_state import OPTIONS, add_members, group_of

pytestmark = pytest.mark.unsanitized


def follow(cluster, heading):
    """Runs the commands of a section, with the test's directory in place of the root directory."""
    section = (TOP / "docs/compatibility.md").read_text(encoding="utf-8").split(f"## {heading}\n")[1].split("\n## ")[0]
    commands = re.sub(r"(?m)^systemctl .*", "", "".join(section.split("```")[1::2])).replace("-C /", "-C .")
    run("bash", "-ec", commands, cwd=cluster.dir, env={"PATH": f"{cluster.build.regfast.parent}:{os.environ['PATH']}"})


def test_a_backup_restores_a_lost_cluster_and_its_ca(cluster):
    secure, data, config = (
        cluster.secure(name="cluster"),
        cluster.dir / "var/lib/regfast",
        cluster.dir / "etc/regfast/registry.conf",
    )
    private = data.parent / "private/regfast"
    shutil.copytree(secure.registry_dir, private / "secure")
    data.symlink_to(private)  # as systemd does for DynamicUser
    config.parent.mkdir(parents=True)
    config.write_text(f"data-dir = {data}\nsecure-dir = {data}/secure\nadmin = {cluster.dir}/admin\n")
    registry = cluster.registry(*OPTIONS, "-config", config)
    registry.secure = secure
    add_members(registry, "web")
    before, ca = group_of(registry, "web"), secure.ca.read_text()
    cluster.regfast(
        "-admin", cluster.dir / "admin", "cluster-size", 3
    )  # so it serves its saved members until peers return
    registry.stop()
    follow(cluster, "Back up")
    assert [path.stat().st_mode & 0o077 for path in cluster.dir.glob("*.tar.gz")] == [0, 0]
    for directory in secure.dir, private, config.parent:
        shutil.rmtree(directory)
    private.mkdir()

    follow(cluster, "Restore")
    assert data.is_symlink()
    registry = registry.again()
    registry.secure = secure
    until(lambda: "a new disk" in str(registry.get("/v1/drains")) and group_of(registry, "web") == before)
    expiry = registry.info()["certificate_expiry_s"]
    secure.run("renew", "-days", 700)
    shutil.copytree(secure.registry_dir, data / "secure", dirs_exist_ok=True)
    until(lambda: registry.info()["certificate_expiry_s"] > expiry)
    assert secure.ca.read_text() == ca
