# SPDX-License-Identifier: MIT
"""Resolves the saved values that keep a group from starting."""

import argparse
import os
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import NamedTuple

from ._directory import DAMAGED, HAS_DOUBTS, HAS_REPEATED_KEYS, Directory, escaped_key, make_directory, sync, timestamp
from ._format import read_blocks, read_entries
from ._locks import LOCK_WAIT_S, MEMBER, POLL_S, SERVING, Locks


class Place(NamedTuple):
    """Where a value is. `number` counts the values in the file's whole blocks."""

    file: Path
    number: int
    is_in_doubt: bool


class Scan:
    """The places of each key's values, and the problem of each file that must not be restored."""

    def __init__(self, directory: Directory, is_running: bool) -> None:
        self._directory = directory
        self.places: dict[bytes, list[Place]] = defaultdict(list)
        self.problems: dict[Path, str] = {}
        for file in directory.readable_files():
            self._add(file, is_running)
        for places in self.places.values():
            is_repeated = sum(not place.is_in_doubt for place in places) > 1
            for place in places:
                if place.is_in_doubt or is_repeated:
                    self.problems.setdefault(place.file, HAS_DOUBTS if place.is_in_doubt else HAS_REPEATED_KEYS)

    def _add(self, file: Path, is_running: bool) -> None:
        if problem := self._directory.problem_of_name(file):
            self.problems[file] = problem
        elif None in read_blocks(file):
            self.problems[file] = DAMAGED
        doubts_all = is_running or self._directory.is_in_doubt(file)
        for number, (key, _, is_in_doubt) in enumerate(read_entries(file)):
            self.places[key].append(Place(file, number, is_in_doubt or doubts_all))

    def drop(self, keys: list[bytes]) -> None:
        for key in set(keys):
            if key not in self.places:
                sys.exit(f"nothing has changed, because no file has the key {quoted(key)}; check --without")
            for place in self.places.pop(key):
                self.problems.setdefault(place.file, "has a key to drop")

    def show(self) -> None:
        for file, problem in self.problems.items():
            print(file, problem)
        for key, places in self.places.items():
            if len(places) > 1 or places[0].is_in_doubt:
                sources = (
                    f"{'in doubt' if place.is_in_doubt else 'unmarked'} in {place.file.name}" for place in places
                )
                print(f"{quoted(key)}: {', '.join(sources)}")


def quoted(key: bytes) -> str:
    return repr(key).removeprefix("b")


def choose(key: bytes, places: list[Place], accepts: bool, preferred: list[Path]) -> Place | None:
    """Returns the place of the value to keep."""
    candidates = [place for place in places if not place.is_in_doubt]
    if not candidates and accepts:
        candidates = places
    if len(candidates) <= 1:
        return candidates[0] if candidates else None
    for file in preferred:
        for place in candidates:
            if place.file.name == file.name:
                return place
    files = " and ".join(place.file.name for place in candidates)
    sys.exit(f"nothing has changed, because the key {quoted(key)} has values in {files}; choose one with --prefer FILE")


def resolve(directory: Directory, scan: Scan, accepts: bool, preferred: list[Path]) -> int:
    """Returns the number of values that remain. It copies those to keep before it moves any file, so after an
    interruption the old files still block a start."""
    chosen = {key: choose(key, places, accepts, preferred) for key, places in scan.places.items()}

    def kept_pairs() -> Iterator[tuple[bytes, bytes]]:
        for file in scan.problems:
            for number, (key, value, _) in enumerate(read_entries(file)):
                place = chosen.get(key)
                if place and (place.file, place.number) == (file, number):
                    yield key, value

    if any(place and place.file in scan.problems for place in chosen.values()):
        directory.write(directory.saved / f"{timestamp()}-resolved.map", directory.path / "resolving", kept_pairs(), [])
    discarded = directory.path / f"discarded-{timestamp()}"
    make_directory(discarded)
    for file in scan.problems:
        file.rename(discarded / f"{file.parent.name}-{file.name}")
        sync(discarded)
        sync(file.parent)
    for refused in directory.path.glob("refused-*"):
        with suppress(OSError):  # It may still have an empty file of release 0.6, which blocks no start.
            refused.rmdir()
    print(f"The old files are in {discarded}.")
    return sum(place is not None for place in chosen.values())


def lock(directory: Directory, locks: Locks, may_share: bool) -> bool:
    """Keeps a first member from starting, and returns whether the group is running."""
    deadline = time.monotonic() + LOCK_WAIT_S
    while not locks.take(MEMBER):
        if may_share and locks.is_held_by_others(SERVING) and locks.share(MEMBER):
            return True
        if time.monotonic() > deadline:
            sys.exit(f"{directory.path}/lock is held by another process; stop all members first")
        time.sleep(POLL_S)
    return False


def run(directory: Directory, locks: Locks, arguments: argparse.Namespace) -> None:
    accepts = arguments.action == "accept"
    is_running = lock(directory, locks, may_share=not accepts)
    scan = Scan(directory, is_running)
    if is_running and not locks.is_held_by_others(SERVING):  # The scan may have met the files of an orderly stop.
        sys.exit("nothing has changed, because the group is stopping; run the command again")
    scan.drop(arguments.without)
    scan.show()
    count = len(scan.places)
    if not scan.problems:
        print("Nothing is in doubt.")
    elif arguments.action == "list":
        return
    else:
        count = resolve(directory, scan, accepts, arguments.prefer)
    if not is_running:
        print(f"The next start restores {count} values.", flush=True)
    if accepts and scan.problems:
        print("Warning: accepted values may be outdated, and deleted values may return.", file=sys.stderr)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m regfast.saving", description=__doc__)
    parser.add_argument("directory", type=Directory, help="the directory that the members share")
    parser.add_argument(
        "action",
        choices=["list", "accept", "discard"],
        help="what to do with the values in doubt; `accept` needs all members stopped",
    )
    parser.add_argument(
        "--prefer",
        metavar="FILE",
        type=Path,
        action="append",
        default=[],
        help="the file that wins if a key has two values; may be repeated",
    )
    parser.add_argument(
        "--without",
        metavar="KEY",
        type=escaped_key,
        action="append",
        default=[],
        help=r"a key to drop, with escapes such as \xff and \\; may be repeated",
    )
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    directory: Directory = arguments.directory
    try:
        if not (directory.path / "lock").exists():
            sys.exit(f"{directory.path} has no file `lock`; pass the directory that the members were started with")
        owner = (directory.path / "lock").stat().st_uid
        if arguments.action != "list" and owner != os.geteuid():
            sys.exit(f"the members could not use this user's files; run the command with `sudo -u '#{owner}'`")
        with closing(directory.open_locks()) as locks:
            run(directory, locks, arguments)
    except OSError as error:
        sys.exit(f"the command has failed, and can be repeated: {error}")


if __name__ == "__main__":
    main()
