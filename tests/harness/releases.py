# SPDX-License-Identifier: MIT
"""Earlier releases, from the repository's history. Their sources and builds stay in build/VERSION."""

import fcntl
import functools

import pytest

from .cluster import TOP, Build
from .process import run

COMMITS = {"0.6.0": "8a26f9e0", "0.7.0": "4f940241"}
PREVIOUS = "0.7.0"


@functools.cache
def release_tree(version, *targets):
    """Returns the sources of a release or a commit, with these CMake targets built in their build/release."""
    commit, tree = COMMITS.get(version, version), (TOP / "build" / version).resolve()
    if run("git", "-C", TOP, "cat-file", "-e", commit, code=None).returncode != 0:
        pytest.skip(f"this tree has no history with the commit {commit}")
    tree.mkdir(parents=True, exist_ok=True)
    with (tree / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (stamp := tree / f"{commit}.extracted").exists():  # another worker may be using the files
            run("git", "-C", TOP, "archive", "-o", tree / "source.tar", commit)
            run("tar", "-C", tree, "-xf", tree / "source.tar")
            stamp.touch()
        if targets:
            run("cmake", "--preset", "release", cwd=tree)
            run("cmake", "--build", tree / "build/release", "--target", *targets, timeout=3000)
    return tree


def previous_build():
    """Builds the programs and the C library of the previous release."""
    targets = "bin/registry", "bin/regfast", "client/libregfast.so", "conformance_driver"
    return Build(release_tree(PREVIOUS, *targets) / "build/release")
