# SPDX-License-Identifier: MIT
"""test_recipes.py REGISTRY REGFAST - the recipes in tools/packaging still fit the programs."""
import base64
import json
import os
import re
import subprocess
import sys
import unittest
from pathlib import Path

TOOLS = Path(__file__).resolve().parents[2] / "tools"
PROGRAMS = sys.argv[1:3]


def run(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def recipe(name):
    return (TOOLS / "packaging" / name).read_text(encoding="utf-8")


def libraries(text):
    return set(re.findall(r"\blib[\w-]+-dev\b", text))


class Recipes(unittest.TestCase):
    def test_each_library_of_the_build_is_in_both_recipes(self):
        needed = libraries(run("bash", "-c", 'source common.sh; echo "$build_needs"', cwd=TOOLS)) - {"libcmocka-dev"}
        source_paragraph = recipe("debian/control").split("\n\n")[0]
        self.assertEqual(needed - {"libc6-dev"}, libraries(source_paragraph))
        self.assertEqual(needed - {"libmimalloc-dev"} - libraries(recipe("static/build")), set())

    def test_no_program_calls_what_a_static_glibc_cannot_do(self):
        symbols = run("nm", "--dynamic", "--undefined-only", *PROGRAMS)
        self.assertIn("getaddrinfo", symbols)
        self.assertEqual(re.findall(r" (getpw\w+|getgr[nge]\w+|getservby\w+|initgroups|iconv_open|dlopen)", symbols), [])

    def test_the_registry_takes_the_options_of_the_manifest_and_the_image(self):
        text = recipe("kubernetes/registry.yaml").replace("$(POD_NAME)", "pod").replace("$(POD_IP)", "10.0.0.9")
        variables = dict(re.findall(r"(REGFAST_\w+)=(\S+)", recipe("container/Containerfile")))
        variables[re.search(r"name: (REGFAST_\w+)", text)[1]] = base64.b64encode(bytes(32)).decode()
        printed = run(PROGRAMS[0], "-print-config", *re.findall(r" - (-\S+)", text), env=os.environ | variables)
        for word in ["10.0.0.9:7370", *variables]:
            self.assertIn(word, printed)

    def test_the_seccomp_profile_adds_only_io_uring(self):
        allow, deny = {"action": "SCMP_ACT_ALLOW"}, {"action": "SCMP_ACT_ERRNO", "errnoRet": 1}
        narrow = allow | {"names": ["personality"], "args": [{"index": 0, "value": 8, "op": "SCMP_CMP_EQ"}]}
        default = {"defaultAction": "SCMP_ACT_ERRNO", "syscalls": [
            narrow,
            allow | {"names": ["bpf"], "includes": {"caps": ["CAP_SYS_ADMIN"]}},
            deny | {"names": ["bpf", "io_uring_setup"], "excludes": {"caps": ["CAP_SYS_ADMIN"]}},
            allow | {"names": ["clone"], "includes": {"arches": ["s390x"]}},
            allow | {"names": ["arch_prctl"], "includes": {"arches": ["amd64"]}},
        ]}
        ours = json.loads(run(TOOLS / "packaging/container/seccomp", "/dev/stdin", input=json.dumps(default)))
        self.assertEqual(ours, default | {"syscalls": [
            narrow,
            deny | {"names": ["bpf"]},
            allow | {"names": ["arch_prctl"]},
            allow | {"names": ["io_uring_enter", "io_uring_register", "io_uring_setup"]},
        ]})


unittest.main(argv=sys.argv[:1])
