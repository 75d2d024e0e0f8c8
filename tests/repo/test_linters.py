# SPDX-License-Identifier: MIT
"""The linters of CI read each new file."""

import pytest
from harness import TOP, need, run

pytestmark = pytest.mark.unsanitized  # once is enough


def test_eslint_finds_a_fault_in_a_new_file():
    need("node", "npm")

    def lint(name, text, code):
        options = "--no-warn-ignored", "--stdin", "--stdin-filename", name
        return run(TOP / "tools/eslint/run", *options, input=text, code=code, timeout=600).stdout

    assert "'document' is not defined" in lint("tests/system/new.mjs", "document.close();", 1)
    assert "'process' is not defined" in lint("net/api/ui/new.js", "process.exit();", 1)
    lint("net/api/ui/new.js", "document.close();", 0)
    lint("net/api/ui/ui.js", "process.exit();", 0)  # exempt


def test_clang_tidy_gets_the_new_c_files_of_the_tests(tmp_path):
    if run("git", "cat-file", "-e", "4e6c00eb", cwd=TOP, code=None).returncode != 0:
        pytest.skip("this tree has no history")
    # Another index lets git see a new file, without a change of the real one.
    script = """source tools/test; git read-tree HEAD
        git update-index --add --cacheinfo "100644,$(git rev-parse HEAD:LICENSE),tests/unit/test_new.c"
        all_sources"""
    sources = run("bash", "-c", script, cwd=TOP, env={"GIT_INDEX_FILE": tmp_path / "index"}).stdout.split()
    assert {"tests/unit/test_new.c", "tools/registry/main.c"} <= set(sources)
    assert "tests/system/server/test_server.c" not in sources


def test_go_and_java_files_are_where_their_linters_read_them():
    """go vet and staticcheck read the modules in client/go, and Error Prone those in client/java."""
    older = {
        "bench/scripts/grpc_peer.go",
        "client/examples/rooms/server.go",
        "tests/system/api/clients/grpc_go.go",
        "tests/system/etcd/clients/register.go",
        "tests/system/etcd/newest/service/main.go",
    }
    tops = "bench", "client", "tests", "tools"
    files = {str(path.relative_to(TOP)) for top in tops for path in (TOP / top).rglob("*") if path.is_file()}
    assert {name for name in files if name.endswith(".go") and not name.startswith("client/go/")} <= older
    assert not {name for name in files if name.endswith(".java") and not name.startswith("client/java/")}
