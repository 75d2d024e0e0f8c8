# SPDX-License-Identifier: MIT
"""The recipes in tools/packaging still fit the programs."""

import json
import re

import pytest
from harness import TOP, need, run

pytestmark = pytest.mark.unsanitized  # a sanitizer adds calls of its own to the programs

PACKAGING = TOP / "tools/packaging"


def recipe(name):
    return (PACKAGING / name).read_text(encoding="utf-8")


def libraries(text):
    return set(re.findall(r"\b(?:lib[\w-]+|zlib1g)-dev\b", text))


def test_each_library_of_the_build_is_in_the_recipe():
    table = run("bash", "-c", 'source common.sh; echo "$build_needs"', cwd=TOP / "tools").stdout
    needed = libraries(" ".join(re.findall(r"(?m)^lib\S+|^zlib\S+", table))) - {"libcmocka-dev"}
    assert needed - libraries(recipe("build")) == {"libmimalloc-dev", "libcurl4-openssl-dev"}  # built from source


@pytest.mark.parametrize("name", ["README.md", "docs/install.md", "tools/packaging/Dockerfile", "tools/common.sh"])
def test_each_list_of_packages_has_those_that_cmake_needs(name):
    cmake = (TOP / "tools/cmake/dependencies.cmake").read_text()
    needed = set(re.findall(r"(?m)^ *(?:rf_need_\w+\(.*|list\(APPEND missing_packages) ([\w-]+)\)$", cmake))
    assert needed > {"libck-dev", "libmimalloc-dev", "scdoc"}
    assert needed - {"libcmocka-dev"} <= set((TOP / name).read_text(encoding="utf-8").split())


def test_the_manual_installs_as_the_readme_does():
    commands = re.search(r"(?s)```sh\n.*?```", (TOP / "README.md").read_text(encoding="utf-8"))[0]
    assert commands in (TOP / "docs/install.md").read_text(encoding="utf-8")


def test_no_program_calls_what_a_static_glibc_cannot_do(build):
    symbols = run("nm", "--dynamic", "--undefined-only", build.registry, build.regfast).stdout
    assert "getaddrinfo" in symbols
    assert re.findall(r" (getpw\w+|getgr[nge]\w+|getservby\w+|initgroups|iconv_open)", symbols) == []
    # That file loads libcurl, which the static programs link instead.
    assert (
        run(
            "grep", "-rlw", "--include=*.[ch]", "dlopen", "core", "gossip", "net", "client", "bench", "tools", cwd=TOP
        ).stdout
        == "net/outbound/curl.c\n"
    )


@pytest.mark.parametrize("ip", ["10.0.0.9", "fd00::9"])
def test_the_registry_takes_the_options_of_the_chart_and_the_image(build, ip):
    """Without Helm, which tests/system/kubernetes/test_chart.py needs."""
    text = (
        re.sub(r"{{.*?}}", "7", recipe("chart/templates/statefulset.yaml"))
        .replace("$(POD_NAME)", "pod")
        .replace("$(POD_IP)", ip)
    )
    variables = dict(re.findall(r'"(REGFAST_\w+)=(.*?)"', recipe("container/pack")))
    variables |= dict(re.findall(r'name: (REGFAST_\w+), value: "(.*)"', text))
    printed = run(
        build.registry,
        "-print-config",
        *re.findall(r" - (-\S+)", text.replace("-registries=7", "-registries=a")),
        env=variables | {"KUBERNETES_SERVICE_HOST": ip, "KUBERNETES_SERVICE_PORT": 443},
    ).stdout
    for word in [f"[{ip}]:7370", "in-cluster", *variables]:
        assert word in printed


@pytest.mark.parametrize(
    "name, pattern",
    [
        ("tools/packaging/chart/Chart.yaml", r"^version: (.*)"),
        ("tools/packaging/chart/Chart.yaml", r"^appVersion: (.*)"),
        ("client/java/pom.xml", r"^  <version>(.*)<"),
        ("docs/guides/java.md", r"`\S+:regfast:(\S+)`"),
        ("client/go/cmd/regfast-proxy/main.go", r'^const version = "(.*)"'),
        ("client/python/pyproject.toml", r'^version = "(.*)"'),
        ("CHANGELOG.md", r"^## (\S+), \d{4}-\d\d-\d\d$"),
    ],
)
def test_each_file_has_the_version_of_the_programs(build, name, pattern):
    assert (
        re.search(pattern, (TOP / name).read_text(encoding="utf-8"), re.MULTILINE)[1]
        == build.cache["CMAKE_PROJECT_VERSION"]
    )


def test_the_installation_page_has_the_version_of_the_programs(build):
    page = (TOP / "docs/install.md").read_text(encoding="utf-8")
    assert set(re.findall(r"regfast[-_:](\d+\.\d+\.\d+)", page)) == {build.cache["CMAKE_PROJECT_VERSION"]}


def test_a_release_needs_the_tag_of_its_version_and_unchanged_files(build, tmp_path):
    def git(*arguments):
        run(
            "git",
            "-c",
            "user.name=test",
            "-c",
            "user.email=",
            *arguments,
            cwd=tmp_path,
            env={"GIT_CONFIG_GLOBAL": "/dev/null"},
        )

    def check(tag, code):
        return run(
            tmp_path / "tools/release", "--tag", tag, "--help", code=code
        ).stderr  # --help ends it before the build

    need("git")
    tag = "v" + build.cache["CMAKE_PROJECT_VERSION"]
    run(
        "cp",
        "--parents",
        "CMakeLists.txt",
        "LICENSE",
        "tools/release",
        "tools/common.sh",
        "tools/toolchain.sh",
        "tools/packaging/archive.sh",
        tmp_path,
        cwd=TOP,
    )
    git("init")
    git("add", ".")
    git("commit", "-m", "release")
    assert "not those of that tag" in check(tag, 2)
    git("tag", tag)
    git("tag", "v0.0.1")
    check(tag, 0)
    assert f"the tag must be {tag}" in check("v0.0.1", 2)
    (tmp_path / "LICENSE").write_text("changed")
    assert "not those of that tag" in check(tag, 2)


def test_the_seccomp_profile_adds_only_io_uring():
    allow, deny = {"action": "SCMP_ACT_ALLOW"}, {"action": "SCMP_ACT_ERRNO", "errnoRet": 1}
    narrow = allow | {"names": ["personality"], "args": [{"index": 0, "value": 8, "op": "SCMP_CMP_EQ"}]}
    default = {
        "defaultAction": "SCMP_ACT_ERRNO",
        "syscalls": [
            narrow,
            allow | {"names": ["bpf"], "includes": {"caps": ["CAP_SYS_ADMIN"]}},
            deny | {"names": ["bpf", "io_uring_setup"], "excludes": {"caps": ["CAP_SYS_ADMIN"]}},
            allow | {"names": ["clone"], "includes": {"arches": ["s390x"]}},
            allow | {"names": ["arch_prctl"], "includes": {"arches": ["amd64"]}},
        ],
    }
    ours = json.loads(run(PACKAGING / "container/seccomp", "/dev/stdin", input=json.dumps(default)).stdout)
    assert ours == default | {
        "syscalls": [
            narrow,
            deny | {"names": ["bpf"]},
            allow | {"names": ["arch_prctl"]},
            allow | {"names": ["io_uring_enter", "io_uring_register", "io_uring_setup"]},
        ]
    }
