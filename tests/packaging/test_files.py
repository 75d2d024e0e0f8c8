# SPDX-License-Identifier: MIT
"""The files of a release are complete, pass the checkers of their formats, and can be reproduced."""

import itertools
import json
import re
import shutil
import sys
import zipfile
from pathlib import Path

import pytest
from harness import TOP, need, run
from harness.go import MODULE_PATH
from harness.java import GROUP, maven

pytestmark = pytest.mark.packages

PROCESSORS = {"x86_64": "amd64", "aarch64": "arm64"}
VALIDATE = """import sys
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
sys.exit(JsonStrictValidator(SchemaVersion.V1_6).validate_str(sys.stdin.read()))"""


def checksums(directory):
    return {name: digest for digest, name in map(str.split, (directory / "SHA256SUMS").read_text().splitlines())}


@pytest.fixture
def release(packages):
    return packages("SHA256SUMS")[0].parent


def test_the_release_has_these_files_and_their_checksums(build, release):
    version = build.cache["CMAKE_PROJECT_VERSION"]
    endings = ["source.tar.gz", "site.tar.gz", "chart.tgz", "maven.tar.gz", "sbom.cdx.json"]
    others = []
    for processor, architecture in PROCESSORS.items():
        endings += f"linux-{processor}.tar.gz", f"image-{processor}.tar", f"py3-none-manylinux_{processor}.whl"
        others += f"regfast-proxy-{version}-{processor}.tar.gz", f"regfast-proxy-{version}-{processor}-image.tar"
        others += (
            f"{name}_{version}_{architecture}.deb"
            for name in ("regfast", "regfast-proxy", "regfast-registry", "libregfast0.8", "libregfast-dev")
        )
    names = {re.sub(r"manylinux_2_\d+", "manylinux", name) for name in checksums(release)}
    assert names == {*others, *(f"regfast-{version}-{ending}" for ending in endings)}
    run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=release)


def test_lintian_accepts_the_debian_packages(packages):
    need("lintian")
    run("lintian", "--fail-on", "error", *packages("*.deb"), timeout=1200)


def test_the_library_installs_beside_that_of_another_minor_version(packages):
    for deb in packages("libregfast0.8_*.deb"):
        files = re.findall(r"(?m)^[^d].* \./(\S+)", run("dpkg-deb", "--contents", deb).stdout)
        assert files and all(re.search(r"/libregfast(\.so\.0\.8$|0\.8/)", path) for path in files), files
        assert run("dpkg-deb", "--field", deb, "Conflicts", "Breaks", "Replaces").stdout == ""


def test_helm_accepts_the_chart(packages):
    need("helm")
    run("helm", "lint", "--strict", "--kube-version", "1.30.0", *packages("*-chart.tgz"))


def test_actionlint_accepts_the_workflows():
    need("actionlint")
    run("actionlint", *(TOP / ".github/workflows").iterdir())


def test_the_sbom_is_valid(packages):
    pytest.importorskip("cyclonedx")
    text = packages("*.cdx.json")[0].read_text()
    run(sys.executable, "-c", VALIDATE, input=text)
    assert "'bogus'" in run(sys.executable, "-c", VALIDATE, input=text.replace('"library"', '"bogus"'), code=1).stderr


@pytest.mark.parametrize("processor", PROCESSORS)
def test_the_sbom_lists_the_files_and_the_libraries_in_them(packages, release, unpack, processor):
    def libraries_in(pattern):
        [refs] = (entry["dependsOn"] for entry in bom["dependencies"] if entry["ref"] == packages(pattern)[0].name)
        return {entry["name"]: entry["version"] for entry in bom["components"] if entry["bom-ref"] in refs}

    [path] = packages("*.cdx.json")
    bom = json.loads(path.read_text())
    files = {entry["name"]: entry["hashes"][0]["content"] for entry in bom["components"] if entry["type"] == "file"}
    assert files == {name: digest for name, digest in checksums(release).items() if name != path.name}

    static = libraries_in(f"*-linux-{processor}.tar.gz")
    assert set(static) >= {
        "ck",
        "curl",
        "glibc",
        "jansson",
        "libinih",
        "liburing",
        "mimalloc",
        "nghttp2",
        "openssl",
        "protobuf-c",
        "xxhash",
        "zlib",
    }
    program = (unpack(processor) / "bin/registry").read_bytes()
    for name, prefix in ("openssl", "OpenSSL "), ("curl", "libcurl/"):
        assert (prefix + static[name].split("-")[0]).encode() in program
    assert libraries_in(f"*-image-{processor}.tar") == static
    assert libraries_in(f"*_{processor}.whl")["openssl"] == static["openssl"]
    packaged = libraries_in(f"regfast-registry_*_{PROCESSORS[processor]}.deb")
    assert "mimalloc" in packaged and "openssl" not in packaged


def test_a_go_program_builds_with_the_modules_of_the_source_archive(packages, tmp_path):
    need("go")
    shutil.copy(*packages("*-source.tar.gz"), tmp_path)
    (tmp_path / "main.go").write_text(
        f'package main\nimport (_ "{MODULE_PATH}"; _ "{MODULE_PATH}/regfastgrpc")\nfunc main() {{}}\n'
    )
    commands = re.search(r"(?s)## Go\n.*?```\n(.*?)```", (TOP / "docs/install.md").read_text())[1]
    run(
        "bash",
        "-ec",
        f"go mod init shop\n{commands}go mod tidy; go build",
        cwd=tmp_path,
        timeout=1200,
        env={"GOFLAGS": "-modcacherw -buildvcs=false"},
    )


def test_a_maven_project_builds_with_the_jars(build, packages, tmp_path):
    """It follows the installation page, and has a dependency on each library."""
    version = build.cache["CMAKE_PROJECT_VERSION"]
    names = "regfast", "regfast-grpc", "regfast-spring-boot-starter"
    shutil.copy(*packages("*-maven.tar.gz"), tmp_path)
    commands, repositories = re.findall(
        r"(?s)```\w*\n(.*?)```", (TOP / "docs/install.md").read_text().split("## Java\n")[1]
    )[:2]
    run("bash", "-ec", commands, cwd=tmp_path)
    for name, kind in itertools.product(names, ("sources", "javadoc")):
        [jar] = tmp_path.rglob(f"{name}-{version}-{kind}.jar")
        assert any(
            entry.endswith(("package-info.java", "package-summary.html")) for entry in zipfile.ZipFile(jar).namelist()
        )
    for copy in (Path.home() / ".m2/repository" / GROUP.replace(".", "/")).glob(f"regfast*/{version}"):
        shutil.rmtree(copy)  # Maven would prefer what an earlier run has left
    dependencies = "".join(
        f"<dependency><groupId>{GROUP}</groupId><artifactId>{name}</artifactId><version>{version}</version>"
        "</dependency>"
        for name in names
    )
    (tmp_path / "pom.xml").write_text(
        "<project><modelVersion>4.0.0</modelVersion><groupId>shop</groupId><artifactId>shop</artifactId>"
        f"<version>1</version>{repositories}<dependencies>{dependencies}</dependencies></project>"
    )
    maven(
        "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath",
        "-Dmdep.outputFile=path",
        cwd=tmp_path,
    )
    (tmp_path / "Lookup.java").write_text(
        re.search(r"(?s)```java\n(.*?)```", (TOP / "docs/guides/java.md").read_text())[1]
    )
    run("javac", "-cp", (tmp_path / "path").read_text(), "Lookup.java", cwd=tmp_path, timeout=300)


def test_a_second_build_has_the_same_bytes(cluster, packages, release):
    """It runs later, in another directory, without git and ccache, and with another umask, time zone and locale."""
    directory = cluster.dir / "second"
    directory.mkdir()
    cluster.defer(run, "rm", "-rf", directory / "build/packaging", timeout=600)
    run(
        "bash",
        "-ec",
        'umask 077; tar -xf "$0" --strip-components=1 --touch --no-same-permissions; tools/release',
        *packages("*-source.tar.gz"),
        cwd=directory,
        env={"CCACHE_DISABLE": 1, "TZ": "XXX+11", "LC_ALL": "POSIX"},
        timeout=3600,
    )
    assert checksums(directory / "build/packages") == checksums(release)
