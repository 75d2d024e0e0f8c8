# SPDX-License-Identifier: MIT
"""tools/set-home, on a copy of the repository."""

import re
import shutil
import tomllib
import zipfile

import pytest
from harness import TOP, need, run
from harness.go import go
from harness.java import maven

pytestmark = pytest.mark.unsanitized

HOME = "https://example.org/Ada/regfast.git", "Ada O'Example", "ada@example.org"
MODULE = "example.org/Ada/regfast/client/go"
OTHER_HOME = (
    "https://gitlab.com/some-team/tools/registry",
    "Someone Else",
    "else@example.net",
    "--image",
    "example.net:5000/r",
)


@pytest.fixture
def copy(tmp_path):
    need("git")
    tracked = run("git", "-C", TOP, "ls-files", "-z", code=None)
    if tracked.returncode != 0:
        pytest.skip("this tree is no git checkout")
    tree = tmp_path / "copy"
    for name in filter(None, tracked.stdout.split("\0")):
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(TOP / name, tree / name, follow_symlinks=False)
    run("git", "init", "-q", tree)
    run("git", "add", "--force", ".", cwd=tree)
    return tree


def set_home(tree, *arguments, **options):
    return run(tree / "tools/set-home", *arguments, **options)


def changes(tree):
    return run("git", "diff", cwd=tree).stdout


def test_no_placeholder_remains_and_a_second_run_corrects_the_first(copy):
    set_home(copy, *HOME)
    direct = changes(copy)
    placeholders = r"maintainer\.invalid|The regfast authors|localhost/regfast|no public import path|<groupId>regfast<|-replace regfast|^module regfast/cmd"
    found = run("git", "grep", "-lE", placeholders, cwd=copy).stdout.split()
    assert set(found) == {"tools/set-home", "tests/packaging/test_home.py"}
    project = tomllib.loads((copy / "client/python/pyproject.toml").read_text())["project"]
    assert project["maintainers"] == [{"name": HOME[1], "email": HOME[2]}]
    assert project["urls"] == {"Homepage": "https://example.org/Ada/regfast"}
    run(copy / "tests/repo/docs", copy)

    assert "io.gitlab.some-team\n" in set_home(copy, *OTHER_HOME).stdout
    assert not re.search(r"(?im)^\+.*\bada\b", changes(copy))
    set_home(copy, *HOME)
    assert changes(copy) == direct


@pytest.mark.parametrize(
    "arguments, text",
    [
        (("git@example.org:ada/regfast.git", *HOME[1:]), "expected https://HOST/PATH"),
        ((HOME[0], "Ada <ada@example.org>", HOME[2]), "expected letters"),
        ((*HOME[:2], "ada"), "'ada': expected an email address"),
        ((*HOME, "--image", "example.org/regfast:1"), "without a tag"),
    ],
)
def test_a_wrong_value_is_named(arguments, text):
    assert text in set_home(TOP, *arguments, code=2).stderr


def test_a_failure_changes_nothing(copy):
    (copy / "net/api/grpc/regfast.proto").write_text("")
    before = changes(copy)
    assert "regfast.proto has no line like" in set_home(copy, *HOME, code=1).stderr
    assert changes(copy) == before


def publish(proxy, module, version, directory):
    """Writes a module into a directory in the layout of a module proxy, which escapes capital letters."""
    versions = proxy / re.sub(r"[A-Z]", lambda letter: "!" + letter[0].lower(), module) / "@v"
    versions.mkdir(parents=True)
    (versions / "list").write_text(f"{version}\n")
    (versions / f"{version}.info").write_text(f'{{"Version": "{version}"}}')
    shutil.copy(directory / "go.mod", versions / f"{version}.mod")
    nested = {path.parent for path in directory.glob("*/**/go.mod")}
    with zipfile.ZipFile(versions / f"{version}.zip", "w") as archive:
        for path in directory.rglob("*"):
            if path.is_file() and nested.isdisjoint(path.parents):
                archive.write(path, f"{module}@{version}/{path.relative_to(directory)}")


@pytest.mark.full
def test_go_fetches_both_modules(build, cluster, copy, tmp_path):
    """The program is that of the guide. Its module cache is new, so the real one never sees the example's address."""
    set_home(copy, *HOME)
    assert run("gofmt", "-l", copy / "client/go").stdout == ""
    go("vet", f"{MODULE}/...", cwd=copy / "client/go/bench")
    go("vet", cwd=copy / "client/go/recipes")
    go("vet", cwd=copy / "client/go/examples/postgres")
    go("vet", cwd=copy / "client/go/cmd/regfast-proxy")
    for path in "", "/regfastgrpc":
        publish(
            tmp_path / "proxy", MODULE + path, f"v{build.cache['CMAKE_PROJECT_VERSION']}", copy / f"client/go{path}"
        )

    registry = cluster.registry()
    registry.service("web", "web-1", "127.0.0.1:8081")
    project = tmp_path / "shop"
    project.mkdir()
    program = re.search(r"(?ms)^```go\n(.*?)^```", (copy / "docs/guides/go.md").read_text())[1]
    (project / "main.go").write_text(program.replace("127.0.0.1:9800", registry.addr))
    (project / "grpc.go").write_text(f'package main\nimport _ "{MODULE}/regfastgrpc"\n')
    cache, upstream = go("env", "GOMODCACHE", "GOPROXY").stdout.split()
    env = {
        "GOPROXY": f"file://{tmp_path}/proxy,file://{cache}/cache/download,{upstream}",
        "GOSUMDB": "off",
        "GOMODCACHE": tmp_path / "modules",
    }
    cluster.defer(shutil.rmtree, tmp_path / "modules")
    go("mod", "init", "shop", cwd=project, env=env)
    go("get", f"{MODULE}/regfastgrpc", cwd=project, env=env)
    assert go("run", ".", cwd=project, env=env).stdout == "web-1 is at 127.0.0.1:8081\nmember web-1\n"


@pytest.mark.full
def test_the_other_parts_build(build, copy, tmp_path):
    set_home(copy, *HOME, "--manual", "https://example.org/manual/")
    maven("package", "-Dmaven.test.skip", cwd=copy / "client/java")
    [jar] = copy.glob("client/java/regfast-grpc/target/*.jar")
    assert "META-INF/maven/org.example.ada/regfast-grpc/pom.xml" in zipfile.ZipFile(jar).namelist()

    run("cmake", "-S", copy, "-B", tmp_path / "build", "-G", "Ninja", "-DCMAKE_BUILD_TYPE=None")
    run("cmake", "--build", tmp_path / "build", "--target", "bin/registry", timeout=3000)
    run("python3", "-m", "venv", tmp_path / "venv")
    run(tmp_path / "venv/bin/pip", "wheel", "--wheel-dir", tmp_path, copy / "client/python", timeout=3000)
    [wheel] = tmp_path.glob("*.whl")
    metadata = (
        zipfile.ZipFile(wheel).read(f"regfast-{build.cache['CMAKE_PROJECT_VERSION']}.dist-info/METADATA").decode()
    )
    assert "Project-URL: Homepage, https://example.org/Ada/regfast\n" in metadata and HOME[2] in metadata
