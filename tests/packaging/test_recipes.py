# SPDX-License-Identifier: MIT
"""The recipes in tools/packaging still fit the programs."""
import json
import re

import pytest
from harness import TOP, run

pytestmark = pytest.mark.unsanitized  # a sanitizer adds calls of its own to the programs

PACKAGING = TOP / "tools/packaging"


def recipe(name):
    return (PACKAGING / name).read_text(encoding="utf-8")


def libraries(text):
    return set(re.findall(r"\b(?:lib[\w-]+|zlib1g)-dev\b", text))


def test_each_library_of_the_build_is_in_both_recipes():
    table = run("bash", "-c", 'source common.sh; echo "$build_needs"', cwd=TOP / "tools").stdout
    needed = libraries(" ".join(re.findall(r"(?m)^lib\S+|^zlib\S+", table))) - {"libcmocka-dev"}
    assert libraries(recipe("debian/control").split("\n\n")[0]) == needed - {"libc6-dev"}
    assert needed - libraries(recipe("static/build")) == {"libmimalloc-dev", "libcurl4-openssl-dev"}  # built from source


def test_no_program_calls_what_a_static_glibc_cannot_do(build):
    symbols = run("nm", "--dynamic", "--undefined-only", build.registry, build.regfast).stdout
    assert "getaddrinfo" in symbols
    assert re.findall(r" (getpw\w+|getgr[nge]\w+|getservby\w+|initgroups|iconv_open)", symbols) == []
    # That file loads libcurl, which the static programs link instead.
    assert run("grep", "-rlw", "--include=*.[ch]", "dlopen", "core", "gossip", "net", "client", "bench", "tools",
               cwd=TOP).stdout == "net/outbound/curl.c\n"


@pytest.mark.parametrize("ip", ["10.0.0.9", "fd00::9"])
def test_the_registry_takes_the_options_of_the_chart_and_the_image(build, ip):
    """Without Helm, which tests/system/kubernetes/test_chart.py needs."""
    text = re.sub(r"{{.*?}}", "7", recipe("chart/templates/statefulset.yaml")).replace("$(POD_NAME)", "pod").replace("$(POD_IP)", ip)
    variables = dict(re.findall(r"(REGFAST_\w+)=(\S+)", recipe("container/Containerfile")))
    variables |= dict(re.findall(r'name: (REGFAST_\w+), value: "(.*)"', text))
    printed = run(build.registry, "-print-config", *re.findall(r" - (-\S+)", text.replace("-registries=7", "-registries=a")),
                  env=variables | {"KUBERNETES_SERVICE_HOST": ip, "KUBERNETES_SERVICE_PORT": 443}).stdout
    for word in [f"[{ip}]:7370", "in-cluster", *variables]:
        assert word in printed


def test_the_chart_has_the_version_of_the_programs(build):
    assert re.findall(r"(?m)^(?:version|appVersion): (.*)", recipe("chart/Chart.yaml")) == [build.cache["CMAKE_PROJECT_VERSION"]] * 2


def test_the_seccomp_profile_adds_only_io_uring():
    allow, deny = {"action": "SCMP_ACT_ALLOW"}, {"action": "SCMP_ACT_ERRNO", "errnoRet": 1}
    narrow = allow | {"names": ["personality"], "args": [{"index": 0, "value": 8, "op": "SCMP_CMP_EQ"}]}
    default = {"defaultAction": "SCMP_ACT_ERRNO", "syscalls": [
        narrow,
        allow | {"names": ["bpf"], "includes": {"caps": ["CAP_SYS_ADMIN"]}},
        deny | {"names": ["bpf", "io_uring_setup"], "excludes": {"caps": ["CAP_SYS_ADMIN"]}},
        allow | {"names": ["clone"], "includes": {"arches": ["s390x"]}},
        allow | {"names": ["arch_prctl"], "includes": {"arches": ["amd64"]}},
    ]}
    ours = json.loads(run(PACKAGING / "container/seccomp", "/dev/stdin", input=json.dumps(default)).stdout)
    assert ours == default | {"syscalls": [
        narrow,
        deny | {"names": ["bpf"]},
        allow | {"names": ["arch_prctl"]},
        allow | {"names": ["io_uring_enter", "io_uring_register", "io_uring_setup"]},
    ]}
