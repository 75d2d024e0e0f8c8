# SPDX-License-Identifier: MIT
"""Reads and checks the saved values before the member registers, so that a bad file ends the start with nothing to undo."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from .._map import Map
from .._store import Timer
from ._directory import DAMAGED, HAS_DOUBTS, HAS_REPEATED_KEYS, Directory, StartError, escape_key
from ._format import Block, read_blocks

REASON_SIZE_MAX = 200  # The exception of `decode` may quote the whole value.


class SavedValues:
    """The values of all files, with their timers. Raises StartError unless all of them can be restored.
    `check_stop` is called for each block."""

    def __init__(self, directory: Directory, map: Map[Any], check_stop: Callable[[], None]) -> None:
        self._directory = directory
        self._map = map
        self._values: dict[bytes, bytes] = {}
        self._timers: dict[bytes, Timer] = {}
        self._rejection: StartError | None = None
        self.files = directory.readable_files()
        for file in self.files:
            if problem := directory.problem_of_name(file):
                raise self._error(file, problem)
            for block in read_blocks(file):
                check_stop()
                self._add(file, block)
        if self._rejection is not None:  # It comes last, because its remedy also discards the values in doubt.
            raise self._rejection
        self.count = len(self._values)
        self.is_in_map = False

    def move_into_map(self) -> None:
        self._map._store.adopt(self._values, self._timers)
        self.is_in_map = True

    def _add(self, file: Path, block: Block | None) -> None:
        if block is None:
            raise self._error(file, DAMAGED)
        if block.is_in_doubt:
            raise self._error(file, HAS_DOUBTS)
        count = len(self._values) + len(block.keys)
        self._values.update(zip(block.keys, block.values))
        if len(self._values) < count:
            raise self._error(file, HAS_REPEATED_KEYS)
        for key, encoded in zip(block.keys, block.values):
            try:
                value = self._map._decode(encoded)
            except Exception as error:
                self._rejection = self._rejection or self._decode_error(file, key, error)
                continue
            schedule = self._map._schedule(key, value)
            if schedule is not None:
                self._timers[key] = Timer(schedule, key)

    def _error(self, file: Path, problem: str) -> StartError:
        return StartError(f"no member starts, because {file} {problem}; {self._directory.remedy()}")

    def _decode_error(self, file: Path, key: bytes, error: Exception) -> StartError:
        reason = f"{type(error).__name__}: {error}"[:REASON_SIZE_MAX]
        command = self._directory.command("discard", "--without", escape_key(key))
        return StartError(
            f"`decode` has failed for the saved key {key[:64]!r} in {file} ({reason}); start a version that reads it, "
            f"or stop all members, and drop the key with `{command}`"
        )
