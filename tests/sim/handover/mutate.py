#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Mutation testing: lists the random one-line changes to C's handover rules that the replay of a recording misses."""

import argparse
import dataclasses
import json
import random
import re
import resource
import shlex
import signal
import subprocess
import tempfile
from pathlib import Path

EXCLUSIVE = Path(__file__).resolve().parents[3] / "client/c/member/exclusive"
MEMORY_LIMIT = 1 << 30  # This many bytes bound a mutant that allocates in an endless loop.

# Each operator is a pattern within one line, and its replacement.
OPERATORS = [
    (r"(?<=  )[a-z][\w.>\[\]-]*(\(.*\)| [|&+-]?= .*|\+\+);", ";"),  # This deletes a call or an assignment.
    (r" == ", " != "),
    (r" != ", " == "),
    (r" < ", " >= "),
    (r" <= ", " > "),
    (r" > ", " <= "),
    (r" >= ", " < "),
    (r"&&", "||"),
    (r"\|\|", "&&"),
    (r"!(?!=)", ""),
    (r"\bMIN\b", "MAX"),
    (r"\bMAX\b", "MIN"),
    (r"\btrue\b", "false"),
    (r"\bfalse\b", "true"),
    (r"\brf_set_union\b", "rf_set_intersect"),
    (r"\brf_set_intersect\b", "rf_set_union"),
    (r"\brf_set_minus\b", "rf_set_intersect"),
]

# These files make no decisions.
IGNORED_FILES = {"heap.c", "invariants.c", "memory.c"}

# Comments, strings, assertions, functions that check invariants, and calls of free are never changed.
IGNORED_CODE = re.compile(
    r'/\*.*?\*/|"[^"\n]*"|\b(RF_ASSERT|RF_DEBUG_CHECK|free)\(.*?;|^\w[^\n]*invariants\([^;{]*\{.*?^\}',
    re.DOTALL | re.MULTILINE,
)


@dataclasses.dataclass
class Mutant:
    path: Path
    line_index: int
    old_line: str
    new_line: str

    def source(self):
        lines = self.path.read_text().split("\n")
        lines[self.line_index] = self.new_line
        return "\n".join(lines)

    def __str__(self):
        return f"{self.path.name}:{self.line_index + 1}\n  - {self.old_line.strip()}\n  + {self.new_line.strip()}"


def mutants_of(path):
    source = path.read_text()
    if path.name in IGNORED_FILES:
        return
    lines = source.split("\n")
    masked_source = IGNORED_CODE.sub(lambda match: re.sub(r".", "#", match[0]), source)
    for index, masked_line in enumerate(masked_source.split("\n")):
        line = lines[index]
        for pattern, replacement in OPERATORS:
            for match in re.finditer(pattern, masked_line):
                yield Mutant(path, index, line, line[: match.start()] + replacement + line[match.end() :])


def draw_mutants(seed):
    """Returns all possible mutants, in an order that depends only on the seed and the sources."""
    paths = sorted([*EXCLUSIVE.glob("rules/*.c"), *EXCLUSIVE.glob("values/*.c")])
    mutants = [mutant for path in paths for mutant in mutants_of(path)]
    random.Random(seed).shuffle(mutants)
    return mutants


class Builder:
    """Builds mutants in a scratch directory, with the commands and the objects of an existing build."""

    def __init__(self, build_dir, scratch_dir):
        self.build_dir = build_dir
        self.scratch_dir = scratch_dir
        entries = json.loads((build_dir / "compile_commands.json").read_text())
        self.compile_commands = {Path(entry["file"]).resolve(): shlex.split(entry["command"]) for entry in entries}
        command = subprocess.check_output(
            ["ninja", "-t", "commands", "-s", "tests/replay_rules"], cwd=build_dir, text=True
        )
        self.link_command = [word for word in shlex.split(command) if word not in (":", "&&")]

    def build(self, mutant):
        """Returns the path of the replay program, or None if the mutant does not compile."""
        source = self.scratch_dir / "mutant.c"
        object_file = self.scratch_dir / "mutant.o"
        program = self.scratch_dir / "replay"
        source.write_text(mutant.source())
        command = self.compile_commands[mutant.path]
        command = [*command[: command.index("-o")], "-w", "-g0", "-o", object_file, "-c", source]
        compilation = subprocess.run(command, cwd=self.build_dir, capture_output=True)
        if compilation.returncode != 0:
            return None
        # The mutant precedes the library, so the linker leaves out the library's version of that file.
        linker, *arguments = self.link_command
        arguments[arguments.index("-o") + 1] = program
        subprocess.run([linker, object_file, *arguments], cwd=self.build_dir, check=True)
        return program


def replay(program, options):
    def limit_resources():
        resource.setrlimit(resource.RLIMIT_CPU, (options.timeout, options.timeout))
        resource.setrlimit(resource.RLIMIT_AS, (MEMORY_LIMIT, MEMORY_LIMIT))

    result = subprocess.run([program, options.recording], capture_output=True, preexec_fn=limit_resources)
    return {0: "agrees", 1: "differs", -signal.SIGKILL: "hangs"}.get(result.returncode, "crashes")


def try_mutants(builder, options):
    tried_count = 0
    survivors = []
    for mutant in draw_mutants(options.seed):
        if tried_count == options.count:
            break
        program = builder.build(mutant)
        if program is None:
            continue
        tried_count += 1
        outcome = replay(program, options)
        print(f"{tried_count}. {outcome}: {mutant}", flush=True)
        if outcome == "agrees":
            survivors.append(mutant)
    print(f"\n{len(survivors)} of {tried_count} changes survive", *survivors, sep="\n")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("recording", type=Path, help="a file that Go's simulator has written")
    parser.add_argument("--build", type=Path, default="build/release", help="a current build without sanitizers")
    parser.add_argument("--seed", type=int, default=1, help="the seed that selects the changes")
    parser.add_argument("--count", type=int, default=60, help="the number of changes")
    parser.add_argument("--timeout", type=int, default=15, help="the time limit of one replay, in CPU seconds")
    options = parser.parse_args()
    outcome = replay(options.build / "tests/replay_rules", options)
    if outcome != "agrees":
        parser.error(f"the replay of {options.recording} {outcome} without any change; rebuild, or raise --timeout")
    with tempfile.TemporaryDirectory() as scratch_dir:
        try_mutants(Builder(options.build, Path(scratch_dir)), options)


if __name__ == "__main__":
    main()
