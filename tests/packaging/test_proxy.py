# SPDX-License-Identifier: MIT
"""regfast-proxy in its archive, its Debian package and its image."""

import json
import platform
import re
import shutil

import pytest
from harness import TOP, need, run, until

pytestmark = pytest.mark.packages


@pytest.mark.parametrize("processor, architecture", [("x86_64", "amd64"), ("aarch64", "arm64")])
def test_the_files_have_the_program_its_page_and_its_licences(packages, tmp_path, processor, architecture):
    need("go")
    files = packages(f"regfast-proxy-*-{processor}*") + packages(f"regfast-proxy_*_{architecture}.deb")
    run("tar", "-xf", *packages(f"regfast-proxy-*-{processor}.tar.gz"), "--strip-components=1", "-C", tmp_path)
    run("dpkg-deb", "--extract", files[-1], tmp_path)
    for prefix in tmp_path, tmp_path / "usr":
        built = run("go", "version", "-m", prefix / "bin/regfast-proxy").stdout
        assert f"GOARCH={architecture}" in built and "CGO_ENABLED=0" in built
        modules = dict(re.findall(r"\tdep\t(\S+)\t(\S+)\th1:", built), stdlib="v" + re.search(r": go(\S+)", built)[1])
        assert all(list(prefix.glob(f"share/doc/regfast-proxy/licences/{name}/LICENSE*")) for name in modules)
        assert list(prefix.glob("share/man/man1/regfast-proxy.1*"))
    bom = json.loads(packages("*.cdx.json")[0].read_text())
    dependencies = {entry["ref"]: set(entry["dependsOn"]) for entry in bom["dependencies"]}
    assert [dependencies[file.name] for file in files] == 3 * [
        {f"pkg:golang/{name}@{version}" for name, version in modules.items()}
    ]


def test_a_router_and_a_sidecar_in_containers(build, cluster, packages, sandbox, tmp_path):
    def start(name, image, *arguments):
        sandbox.podman(
            "run",
            "-d",
            "--name",
            name,
            "--network",
            "host",
            "--cap-drop",
            "all",
            "--read-only",
            "--log-driver",
            "k8s-file",
            "--ulimit",
            "nofile=4096",
            "--ulimit",
            "nproc=4096",
            image,
            name,
            "-group",
            "web",
            "-key",
            "segment=1",
            *arguments,
        )

    need("podman", "runc", "busybox", "curl")
    image = sandbox.podman("load", "-i", *packages(f"regfast-proxy-*-{platform.machine()}-image.tar")).split()[-1]
    web = tmp_path / "web"
    web.mkdir()
    shutil.copy(shutil.which("busybox"), web)
    (web / "alice").write_text("hello")
    (web / "secret").write_text("a secret of the tests")
    copy = re.search(r"`(COPY .*regfast-proxy.*?)`", (TOP / "docs/install.md").read_text())[1]
    (web / "Containerfile").write_text(
        f'FROM scratch\nCOPY busybox alice secret /\n{copy}\nENTRYPOINT ["/usr/bin/regfast-proxy"]\n'
    )
    sandbox.podman("build", "-t", "web", web)
    cluster.start(build.registry, "-addr", "127.0.0.1:9800", "-bind", "127.0.0.1:7370", "-allow-leases", host=sandbox)
    start("router", image, "-listen", ":8000")
    start(
        "sidecar",
        "web",
        "-mode",
        "delay",
        "-addr",
        ":8201",
        "-port",
        8101,
        "-secret-file",
        "/secret",
        "--",
        "/busybox",
        "httpd",
        "-f",
        "-p",
        8101,
    )
    until(lambda: sandbox.run("curl", "-s", "--noproxy", "*", "127.0.0.1:8000/alice", code=None).stdout == "hello")
    assert (
        sandbox.podman("exec", "router", "regfast-proxy", "-version").split()[1] == build.cache["CMAKE_PROJECT_VERSION"]
    )
    sandbox.podman("stop", "-t", 45, "router", "sidecar")
    assert sandbox.podman("wait", "router", "sidecar").split() == ["0", "143"]
    sandbox.podman("rm", "router", "sidecar")
