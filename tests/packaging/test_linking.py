# SPDX-License-Identifier: MIT
"""Programs and libraries use the system's libraries, and none that has come with the compiler."""

import platform
import re
import zipfile
from pathlib import Path

import pytest
from harness import run

SYSTEM = "/lib/", "/lib64/", "/usr/lib/", "/usr/lib64/"
# A host can have the compiler's versions of these in ld.so.conf, or lack those versions.
COMPILER_RUNTIME = "libgcc_s", "libstdc++", "libatomic"


def elf_files(*directories):
    """Returns the programs and shared libraries."""

    def is_linked(path):
        with path.open("rb") as file:
            header = file.read(17)
        return header.startswith(b"\x7fELF") and header[16] in (2, 3)  # ET_EXEC, ET_DYN

    paths = (path for directory in directories for path in directory.rglob("*"))
    return [path for path in paths if path.is_file() and not path.is_symlink() and is_linked(path)]


def assert_uses_only_the_system(path, *, runs_here=True, build_dir=None):
    dynamic = run("readelf", "--dynamic", path).stdout
    search_path = ":".join(re.findall(r"\((?:RPATH|RUNPATH)\).*\[(.*)\]", dynamic))
    if build_dir:  # CMake lets a program find libregfast before it is installed, and reserves space with colons.
        search_path = search_path.replace(f"{build_dir}/client", "").strip(":")
    assert search_path == "", path
    needed = re.findall(r"\(NEEDED\).*\[(.*)\]", dynamic)
    assert not [name for name in needed if name.startswith(COMPILER_RUNTIME)], path
    if needed and runs_here:
        loaded = dict(re.findall(r"(\S+) => (\S+)", run("ldd", path, env={"LD_LIBRARY_PATH": None}).stdout))
        for name in needed:
            assert name.startswith(("libregfast.", "ld-linux")) or loaded[name].startswith(SYSTEM), (path, loaded)


@pytest.mark.unsanitized
def test_the_built_files(build):
    files = elf_files(build.dir / "bin", build.dir / "client", build.dir / "examples")
    assert {Path(build.registry), (build.dir / "client/libregfast.so").resolve()} <= set(files)
    for path in files:
        assert_uses_only_the_system(path, build_dir=build.dir)


@pytest.mark.unsanitized
def test_the_installed_files(build, tmp_path):
    run(build.cache["CMAKE_COMMAND"], "--install", build.dir, "--prefix", tmp_path, env={"DESTDIR": None})
    files = elf_files(tmp_path)
    assert {"registry", "regfast", "libregfast"} <= {path.name.split(".")[0] for path in files}
    for path in files:
        assert_uses_only_the_system(path)


@pytest.mark.packages
@pytest.mark.parametrize("processor, architecture", [("x86_64", "amd64"), ("aarch64", "arm64")])
def test_the_packaged_files(packages, tmp_path, processor, architecture):
    """The images have the programs of the archives."""
    for deb in packages(f"*_{architecture}.deb"):
        run("dpkg-deb", "--extract", deb, tmp_path)
    for archive in packages(f"*-{processor}.tar.gz"):
        run("tar", "-xf", archive, "-C", tmp_path)
    zipfile.ZipFile(*packages(f"*_{processor}.whl")).extractall(tmp_path / "wheel")
    files = elf_files(tmp_path)
    names = [path.name.split(".")[0] for path in files]
    assert all(names.count(name) == 2 for name in ("registry", "regfast", "regfast-proxy", "libregfast")), files
    for path in files:
        assert_uses_only_the_system(path, runs_here=processor == platform.machine())
