# SPDX-License-Identifier: MIT
"""Runs Maven on the modules in client/java, and finds the programs among their tests."""

import fcntl
import re
import shutil

from .cluster import TOP
from .process import need, run

ROOT = TOP / "client/java"
GROUP = re.search(r"<groupId>(.*)</groupId>", (ROOT / "pom.xml").read_text(encoding="utf-8"))[1]
# A JVM that starts quickly and stays small matters more here than its peak speed.
JVM = "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx512m", "-ea"


def maven(*arguments, cwd=ROOT, **options):
    """Runs `mvn ARGUMENT...`, as harness.run does. The time limit allows for an empty local repository."""
    __tracebackhide__ = True
    need("mvn")
    return run("mvn", "--batch-mode", "--no-transfer-progress", *arguments, cwd=cwd, timeout=1800, **options)


def class_path(module, root=ROOT):
    """The class path of a module's tests. All modules are compiled first if a source has changed, so that no
    later test replaces classes that are in use."""
    target, stamp = root / module / "target", root / "regfast/target/compiled"
    sources = [*root.glob("**/pom.xml"), *root.glob("*/src/**/*")]
    with (root / "pom.xml").open() as lock:  # only the first worker has to compile
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamp.exists() or stamp.stat().st_mtime < max(source.stat().st_mtime for source in sources):
            maven("test-compile", cwd=root)
            stamp.touch()
    return f"{target / 'test-classes'}:{target / 'classes'}:{(target / 'classpath.txt').read_text()}"


def java_program(main_class, *jvm_options, module="regfast", root=ROOT):
    """The command that starts a program in src/test of a module."""
    return [*JVM, *jvm_options, "-cp", class_path(module, root), main_class]


def bench_jvm(directory):
    """The command of a JVM with the module bench. It builds a copy in `directory`, since tests may be using the classes."""
    copy = shutil.copytree(ROOT, directory / "java", ignore=shutil.ignore_patterns("target"))
    maven("test-compile", "--activate-profiles", "bench", "--projects", "bench", "--also-make", cwd=copy)
    target = copy / "bench/target"
    return "java", "-Xms512m", "-Xmx512m", "-cp", f"{target / 'classes'}:{(target / 'classpath.txt').read_text()}"


def counters_program(root=ROOT):
    """The command of the members and the client that tests/harness/counters.py describes."""
    return java_program("regfast.grpc.programs.Counters", module="regfast-grpc", root=root)
