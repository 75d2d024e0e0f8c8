# SPDX-License-Identifier: MIT
"""Builds from the sources as users start them: CMake, FetchContent and pip."""

import json
import re
import shlex
import shutil
import sys
from pathlib import Path

import pytest
from harness import TOP, need, run

pytestmark = pytest.mark.unsanitized  # These tests make builds of their own.

BUILD_S = 3000
LIBRARY_MODULES = "ck", "libcrypto", "libssl", "libxxhash", "zlib"


def only_modules(directory, modules):
    """The environment in which pkg-config knows only these modules."""
    for module in modules:
        shutil.copy(run("pkg-config", "--path", module).stdout.strip(), directory)
    return {"PKG_CONFIG_LIBDIR": directory, "PKG_CONFIG_PATH": None}


def configure(source, build, *options, **run_options):
    return run("cmake", "-G", "Ninja", "-S", source, "-B", build, *options, timeout=BUILD_S, **run_options)


def missing_packages(result):
    return set(re.search(r"sudo apt install (.*)", result.stderr)[1].split())


def test_one_error_names_all_missing_packages(tmp_path):
    build = tmp_path / "build"
    env = only_modules(tmp_path, [*LIBRARY_MODULES, "inih", "jansson", "libnghttp2", "libprotobuf-c"])
    result = configure(TOP, build, "-DCMAKE_DISABLE_FIND_PACKAGE_mimalloc=ON", env=env, code=1)
    assert missing_packages(result) == {"libcurl4-openssl-dev", "libmimalloc-dev", "liburing-dev"}

    configure(TOP, build, "-DCMAKE_DISABLE_FIND_PACKAGE_mimalloc=OFF")  # The failure is not cached.
    assert "Run tools/test" in run("ctest", cwd=build, code=8).stderr


def test_a_libcurl_that_raises_sigpipe_is_refused(tmp_path):
    (tmp_path / "libcurl.pc").write_text("Name: libcurl\nDescription: libcurl\nVersion: 7.86.0\n")
    result = configure(TOP, tmp_path / "build", env={"PKG_CONFIG_PATH": tmp_path}, code=1)
    assert missing_packages(result) == {"libcurl4-openssl-dev"} and "libcurl>=7.87" in result.stdout


def test_a_missing_pkg_config_is_named(tmp_path):
    assert "pkgconf" in missing_packages(configure(TOP, tmp_path, env={"PKG_CONFIG": "/bin/false"}, code=1))


@pytest.mark.packages  # That part installs Debian's toolchain.
@pytest.mark.parametrize(
    "cmake, option, name",
    [
        ("/usr/bin/cmake", "-DCMAKE_C_COMPILER=gcc", "CMake"),
        ("cmake", "-DCMAKE_C_COMPILER=/usr/bin/gcc", "GCC"),
        ("cmake", "-DPYTHON3=/usr/bin/python3", "Python"),
    ],
    ids=["cmake", "gcc", "python"],
)
def test_an_old_program_of_debian_gets_one_message(tmp_path, cmake, option, name):
    errors = " ".join(run(cmake, "-GNinja", "-S", TOP, "-B", tmp_path, option, code=1, timeout=BUILD_S).stderr.split())
    assert errors.count("CMake Error") == 1 and re.search(rf"but found {name} \d.*tools/install-toolchain", errors)


@pytest.mark.full
def test_a_build_with_musl_says_that_it_needs_glibc(tmp_path):
    need("musl-gcc")
    assert "regfast needs glibc" in configure(TOP, tmp_path, env={"CC": "musl-gcc"}, code=1).stderr


@pytest.mark.extended
def test_fetch_content_builds_only_the_library_and_leaves_the_parent_alone(build, tmp_path):
    def settings():
        cache = (binary / "CMakeCache.txt").read_text()
        ours = r"RF_|regfast_|pkgcfg_lib_RF_|PKG_CONFIG_|FETCHCONTENT_"
        entries = re.findall(rf"(?m)^(?!{ours})(\w+):(?!INTERNAL)\w+=(.*)", cache)
        [command] = [entry["command"] for entry in compilations() if entry["file"].endswith("uses.c")]
        return dict(entries), command.replace(f"-I{binary}/_deps/regfast-build/client/include", "").split()

    def compilations():
        return json.loads((binary / "compile_commands.json").read_text())

    binary = tmp_path / "build"
    (tmp_path / "third_party").mkdir()
    (tmp_path / "third_party/regfast").symlink_to(TOP)
    shutil.copy(TOP / "tests/system/library/uses.c", tmp_path)
    parent = "cmake_minimum_required(VERSION 4.4)\nproject(app C)\ninclude(CTest)\nadd_executable(app uses.c)\n"
    (tmp_path / "CMakeLists.txt").write_text(parent)
    configure(tmp_path, binary, "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON")
    before = settings()

    documented = re.search(r"(?s)```cmake\n(.*?)```", (TOP / "docs/install.md").read_text())[1]
    (tmp_path / "CMakeLists.txt").write_text(parent + documented)
    configure(tmp_path, binary, env=only_modules(tmp_path, LIBRARY_MODULES))
    assert settings() == before
    for entry in compilations():
        is_library = re.search(r"/regfast/(core|gossip|client/c)/", entry["file"])
        assert " -O2 " in entry["command"] if is_library else entry["file"].endswith("uses.c")

    version = build.cache["CMAKE_PROJECT_VERSION"]
    run("cmake", "--build", binary, "--parallel", 2, timeout=BUILD_S)
    assert run(binary / "app").stdout.strip() == version
    assert "Total Tests: 0" in run("ctest", "-N", cwd=binary).stdout
    run("cmake", "--install", binary, "--prefix", tmp_path / "usr", env={"DESTDIR": None})
    installed = {path.name for path in (tmp_path / "usr").rglob("*") if path.is_file()}
    assert installed == {(build.dir / "client/libregfast.so").resolve().name}


@pytest.mark.full
@pytest.mark.parametrize(
    "compiler, option",
    [
        ("gcc", "-DCMAKE_INTERPROCEDURAL_OPTIMIZATION=ON"),
        ("gcc", "-DCMAKE_C_FLAGS=-flto=auto -ffat-lto-objects"),
        ("clang-22", "-DCMAKE_C_FLAGS=-flto"),
    ],
    ids=["cmake", "fat_objects", "clang"],
)
def test_the_static_library_links_with_link_time_optimization(build, tmp_path, compiler, option):
    binary = tmp_path / "build"
    (tmp_path / "CMakeLists.txt").write_text(f"""
        cmake_minimum_required(VERSION 4.4)
        project(app C)
        add_subdirectory("{TOP}" regfast)
        add_executable(app "{TOP}/tests/system/library/uses.c")
        target_link_libraries(app Regfast::regfast_static)""")
    configure(tmp_path, binary, f"-DCMAKE_C_COMPILER={compiler}", "-DCMAKE_BUILD_TYPE=None", option)
    run("cmake", "--build", binary, "--target", "app", "--parallel", 2, timeout=BUILD_S)
    assert run(binary / "app").stdout.strip() == build.cache["CMAKE_PROJECT_VERSION"]
    names = run("gcc-nm", "--extern-only", "--defined-only", binary / "regfast/client/libregfast.a").stdout
    assert " regfast_open" in names and " rf_" not in names


def test_pkg_config_finds_relative_and_absolute_directories(tmp_path):
    prefix, binary = tmp_path / "usr", tmp_path / "build"
    for libdir, includedir in (
        ("lib/x86_64-linux-gnu", "include"),
        (prefix / "lib64", "include"),
        (tmp_path / "elsewhere/lib", "include"),
        ("lib", tmp_path / "elsewhere/include"),
    ):
        directories = {"PREFIX": prefix, "LIBDIR": libdir, "INCLUDEDIR": includedir}
        configure(TOP, binary, *(f"-DCMAKE_INSTALL_{name}:PATH={path}" for name, path in directories.items()))
        (prefix / libdir / "pkgconfig").mkdir(parents=True)
        module = shutil.copy(binary / "client/regfast.pc", prefix / libdir / "pkgconfig")
        for name, path in ("libdir", libdir), ("includedir", includedir):
            found = run("pkg-config", f"--variable={name}", module).stdout.strip()
            assert Path(found).resolve() == prefix / path


@pytest.mark.full
def test_the_sources_compile_without_warnings_with_openssl_4(build, tmp_path):
    need("micromamba")
    run("micromamba", "create", "-qy", "-p", tmp_path / "new", "-c", "conda-forge", "openssl=4.0.1", timeout=BUILD_S)
    compilations = json.loads((build.dir / "compile_commands.json").read_text())
    call = re.compile(r"\b(ASN1|BIO|ERR|EVP|OPENSSL|PEM|SSL|X509)_\w+\(")
    callers = [entry for entry in compilations if call.search(Path(entry["file"]).read_text())]
    assert callers
    for entry in callers:
        options = "-Werror", "-fsyntax-only", "-isystem", tmp_path / "new/include"
        run(*shlex.split(entry["command"]), *options, cwd=entry["directory"])


@pytest.mark.extended
def test_pip_builds_the_library_into_the_package(cluster, tmp_path):
    venv = tmp_path / "venv"
    env = only_modules(tmp_path, LIBRARY_MODULES) | {"PYTHONPATH": None, "CMAKE_BUILD_PARALLEL_LEVEL": 2}
    run(sys.executable, "-m", "venv", venv, timeout=BUILD_S)
    run(venv / "bin/pip", "install", "./client/python[map]", cwd=TOP, env=env, timeout=BUILD_S)

    key = "A" * 22 + "=="
    registry = cluster.registry(*cluster.keyring(key))
    program = f"""if True:
        import importlib.metadata, ssl, regfast
        assert regfast.version() == importlib.metadata.version("regfast")
        regfast.Map(encode=str.encode, decode=bytes.decode)
        regfast.register(id="a", group="web", addr="a:80", bind="{cluster.ip}:0",
                         registries="{registry.gossip}", encrypt="{key}", drain=0).wait(60)
        print(open("/proc/self/maps").read())"""
    maps = run("env", "-i", venv / "bin/python", "-c", program, cwd="/").stdout
    [library] = venv.glob("lib/**/libregfast*")
    assert str(library) in maps
    assert (library.parent / "py.typed").exists()


def test_a_copy_of_the_python_package_asks_for_a_complete_clone(tmp_path):
    source = shutil.copytree(TOP / "client/python", tmp_path / "client/python")
    assert "complete clone" in " ".join(configure(source, tmp_path / "build", code=1).stderr.split())
