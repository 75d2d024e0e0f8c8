# SPDX-License-Identifier: MIT
"""libregfast as installed: its symbols, pkg-config and CMake packages for C and C++, documents, and manual."""

import re
import shlex
import shutil
import sys
from pathlib import Path

import pytest
from harness import TOP, need, run

HERE = Path(__file__).parent
HEADER = TOP / "client/c/regfast.h"
HEADERS = [HEADER, *(TOP / "client/c/regfast").glob("*.h")]
WARNINGS = ("-Wall", "-Wextra", "-Werror", "-pedantic")
DECLARED = sorted(re.findall(r"REGFAST_API [^(;]*\b(regfast_\w+)\(", "".join(map(Path.read_text, HEADERS))))


class Installation:
    """Installs into an empty prefix, and then moves the tree to a path with a space."""

    def __init__(self, build, directory):
        self.cmake = build.cache["CMAKE_COMMAND"]
        self.cc = build.cache["CMAKE_C_COMPILER"]
        self.cxx = "clang++-22" if "clang" in Path(self.cc).name else "g++"
        self.flags = [
            *WARNINGS,
            *build.coverage_flags,
            *([f"-fsanitize={build.sanitizers}"] if build.sanitizers else []),
        ]
        for component in ("library", "development"):
            run(
                self.cmake,
                "--install",
                build.dir,
                "--prefix",
                directory / "prefix",
                "--component",
                component,
                env={"DESTDIR": None},
            )
        self.prefix = (directory / "prefix").rename(directory / "moved here")
        self.libdir = self.find("libregfast.so").parent
        self.version = self.pkg_config("--modversion")[0]

    def find(self, name):
        [path] = self.prefix.rglob(name)
        return path

    def pkg_config(self, *options):
        return shlex.split(
            run("pkg-config", *options, "regfast", env={"PKG_CONFIG_PATH": self.find("regfast.pc").parent}).stdout
        )

    def assert_works(self, program):
        assert run(program).stdout.strip() == self.version


@pytest.fixture
def installed(build, tmp_path):
    return Installation(build, tmp_path)


def test_header_version_script_and_libraries_have_the_same_functions(build):
    def symbols(option, library):
        lines = map(str.split, run("nm", "--defined-only", option, build.dir / "client" / library).stdout.splitlines())
        names = sorted(line[2] for line in lines if len(line) == 3 and line[1] != "A")  # A: the name of a version
        return [name for name in names if not (build.sanitizers and re.match("_*(odr_|start_|stop_)?asan", name))]

    assert len(DECLARED) >= 10
    assert sorted(re.findall(r"(?m)^ +(\w+);", (TOP / "client/c/regfast.map").read_text())) == DECLARED
    exported = symbols("-D", "libregfast.so")
    (soname,) = re.findall(r"SONAME.*\[(.*)\]", run("readelf", "-d", build.dir / "client/libregfast.so").stdout)
    assert exported == sorted(f"{name}@@REGFAST_{soname.removeprefix('libregfast.so.')}" for name in DECLARED)
    assert symbols("-g", "libregfast.a") == DECLARED
    assert f'SONAME = "{soname}"' in (TOP / "client/python/regfast/_library.py").read_text()


@pytest.mark.parametrize("static", [False, True], ids=["shared", "static"])
def test_pkg_config(build, installed, tmp_path, static):
    def compile_and_run(name, *command):
        run(*command, *installed.flags, "-o", tmp_path / name, *options, f"-Wl,-rpath,{installed.libdir}")
        installed.assert_works(tmp_path / name)

    options = installed.pkg_config("--cflags", "--libs", *(["--static"] if static else []))
    if static:
        for shared in installed.libdir.glob("libregfast.so*"):  # linkers would prefer it
            shared.unlink()
    compile_and_run("c", installed.cc, "-std=c99", HERE / "uses.c", HERE / "consumer/own_names.c")
    compile_and_run("cxx", installed.cxx, "-std=c++11", "-Wshadow", shutil.copy(HERE / "uses.c", tmp_path / "uses.cpp"))
    if not static:
        assert re.search(r"NEEDED.*\[libregfast\.so\.0\.\d+\]", run("readelf", "-d", tmp_path / "c").stdout)
    elif not build.sanitizers:  # they need shared libraries
        compile_and_run("all_static", installed.cc, "-static", HERE / "uses.c")


def test_cmake_package(installed, tmp_path):
    consumer, flags = tmp_path / "consumer", " ".join(installed.flags)
    configure = (
        installed.cmake,
        "-G",
        "Ninja",
        "-S",
        HERE / "consumer",
        "-B",
        consumer,
        f"-DCMAKE_PREFIX_PATH={installed.prefix}",
    )
    run(
        *configure,
        f"-DCMAKE_C_COMPILER={installed.cc}",
        f"-DCMAKE_CXX_COMPILER={installed.cxx}",
        f"-DCMAKE_C_FLAGS={flags}",
        f"-DCMAKE_CXX_FLAGS={flags}",
    )
    run(installed.cmake, "--build", consumer)
    for program in ("c_shared", "cxx_shared", "c_static", "cxx_static"):
        installed.assert_works(consumer / program)
    assert "regfast" not in run("readelf", "-d", consumer / "c_static").stdout
    run(*configure, "-DVERSION_WANTED=99", code=1)


def test_what_the_documents_name_is_installed(installed):
    docs = installed.find("share/doc/*/docs/reference/binary-protocol.md").parents[2]
    for page in docs.rglob("*.md"):
        text = page.read_text(encoding="utf-8")
        links = re.findall(r"\]\((?!\w+:)([^)#]+)", text)
        for name in links + re.findall(r"\b(?:client/examples/\w+\.\w+|docs/[\w/-]+\.md)\b", text):
            assert Path(f"{docs}/{name}").exists() or Path(f"{page.parent}/{name}").exists(), f"{page} names {name}"
    assert (docs / "README.md").read_bytes() == (TOP / "README.md").read_bytes()
    assert (docs / "client/examples/match.c").exists()


def test_each_function_has_a_manual_page_that_names_it(installed):
    man3 = installed.find("man3")
    assert {page.stem for page in man3.glob("*.3")} >= set(DECLARED)
    for page in man3.glob("*.3"):
        target = re.search(r"(?m)^\.so (.*)", page.read_text())
        text = (man3.parent / target[1] if target else page).read_text()
        assert page.stem in re.search(r"(?m)^\.SH NAME\n(.*?) \\-", text.replace(r"\%", ""))[1].split(", ")


def test_manual_pages_are_well_formed_and_their_examples_compile(installed):
    need("man")
    man3 = installed.find("man3")
    for page in man3.glob("*.3"):
        if re.search(r"(?m)^\.so ", page.read_text()):
            continue
        shown = run(
            "man",
            "--warnings",
            "-E",
            "UTF-8",
            "-l",
            page,
            env={"LC_ALL": "C.UTF-8", "MANWIDTH": 200, "MANPAGER": "cat"},
        )
        assert shown.stderr == "", page
        if shutil.which("mandoc"):  # the pages have no date, to be reproducible
            warnings = run("mandoc", "-Tlint", "-Wwarning", page, code=None).stdout.splitlines()
            assert [line for line in warnings if "missing date" not in line] == []
        sections = dict(re.findall(r"(?m)^([A-Z].*)\n((?:(?![A-Z]).*\n)*)", shown.stdout))
        assert set(sections) >= {
            "NAME",
            "LIBRARY",
            "SYNOPSIS",
            "DESCRIPTION",
            "RETURN VALUE",
            "ERRORS",
            "EXAMPLE",
            "SEE ALSO",
        }, page
        assert sections["EXAMPLE"].strip(), page
        run(
            installed.cc,
            "-std=gnu17",
            *WARNINGS,
            "-fsyntax-only",
            f"-I{installed.prefix}/include",
            "-xc",
            "-",
            input=re.sub("(?m)^ {7}", "", sections["EXAMPLE"]),
        )
        for name in re.findall(r"\b(regfast\w*)\(3\)", shown.stdout):
            assert (man3 / f"{name}.3").exists(), f"{page} refers to {name}"


def generate_pages(version, header, directory, code=0):
    directory.mkdir()
    return run(
        sys.executable, "-B", TOP / "tools/api/pages", version, header, TOP / "client/examples", directory, code=code
    )


def test_the_manual_is_reproducible(installed, tmp_path):
    generate_pages(installed.version, HEADER, tmp_path / "again")
    run("diff", "-r", installed.find("man3"), tmp_path / "again")


@pytest.mark.parametrize(
    "pattern, replacement, error",
    [
        ("---- regfast_match:.*----", "---- asking ----", 'a part begins with "---- PAGE: what it is ----"'),
        ("(?m)^REGFAST_API const char", "const char", "neither a struct"),
        ("---- regfast_match:", "---- regfast_asking:", "no page"),
        ("-EINVAL an address is not HOST:PORT", r"-EIO; \g<0>", "the condition is not documented"),
    ],
)
def test_the_generator_of_the_manual_refuses_a_malformed_header(tmp_path, pattern, replacement, error):
    (tmp_path / "regfast").mkdir()
    for header in HEADERS:
        (tmp_path / header.relative_to(HEADER.parent)).write_text(re.sub(pattern, replacement, header.read_text()))
    assert error in generate_pages(0, tmp_path / "regfast.h", tmp_path / "pages", code=1).stderr
