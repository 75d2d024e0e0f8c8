# SPDX-License-Identifier: MIT
"""The examples of the previous release, and the first programs of its guides, work unchanged with these libraries."""

import re
import shutil
import sys

import pytest
from harness import TOP, run
from harness.go import MODULE, MODULE_PATH, go, go_test
from harness.java import JVM, class_path
from harness.releases import PREVIOUS, release_tree

pytestmark = [pytest.mark.extended, pytest.mark.unsanitized]

SECRET = {"HANDOVER_SECRET": "only-for-this-test"}  # The release notes require this step.


@pytest.fixture
def tree():
    return release_tree(PREVIOUS)


@pytest.fixture
def first_program(cluster, tree):
    """Saves the first program of a language's guide, for a registry with the member that it expects."""

    def save(language, name):
        page = (tree / f"docs/guides/{language}.md").read_text()
        source = re.search(rf"(?ms)^```{language}\n(.*?)^```", page)[1]
        (cluster.dir / name).write_text(source.replace("127.0.0.1:9800", registry.addr))
        return cluster.dir / name

    registry = cluster.registry()
    registry.service("web", "web-1", "127.0.0.1:8081")
    return save


def test_c(build, cluster, tree, first_program):
    library = build.dir / "client"
    flags = "-D_GNU_SOURCE", "-Wall", "-Werror", f"-I{TOP}/client/c", f"-L{library}", f"-Wl,-rpath,{library}"
    for source in *tree.glob("client/examples/*.c"), first_program("c", "first.c"):
        run("gcc", "-o", cluster.dir / source.stem, source, *flags, "-lregfast", "-pthread")
    assert "web-1 at 127.0.0.1:8081" in run(cluster.dir / "first").stdout


def test_go(build, cluster, tree, first_program):
    project = shutil.copytree(tree / "client/go/examples/worker", cluster.dir / "worker")
    (project / "build_test.go").unlink()
    shutil.copy(MODULE / "go.sum", project)  # so that no checksum database is needed
    go("mod", "init", "worker", cwd=project)
    go("mod", "edit", f"-replace={MODULE_PATH}={MODULE}", cwd=project)
    go("get", MODULE_PATH, cwd=project)
    assert "127.0.0.1:8081" in go("run", first_program("go", "first.go"), cwd=project).stdout
    go_test(".", cwd=project, env=SECRET | {"REGFAST_TEST_REGISTRY": build.registry})


def test_python(build, tree, regfast):
    env = SECRET | {"REGFAST_TEST_REGISTRY": build.registry}
    run(sys.executable, "-B", tree / "client/examples/test_counter.py", env=env, timeout=300)


def test_java(first_program):
    lookup = run(*JVM, "-cp", class_path("regfast"), first_program("java", "Lookup.java"), timeout=120)
    assert lookup.stdout == "web-1 is at 127.0.0.1:8081\n"
