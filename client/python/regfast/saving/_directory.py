# SPDX-License-Identifier: MIT
"""The directory that the members of a group share. It has these entries:

group              the name of the group
lock               the file of the locks; they end with their processes, so it is never deleted
running-ID-RANDOM  an empty file for each process that may have values in its memory
unshared           an empty file, after a member without values has met others with another directory or other locks
saved/             a file from each member that had values after leaving
refused-TIME/      a former saved/, whose values are in doubt because the group was running without them
restored/          the last saved/ that was restored; it is never read
discarded-TIME/    the files that the command has resolved; they are never read or deleted
"""

import os
import shlex
import shutil
import sys
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import quote, unquote

from .._library import FilePath
from .._store import Pairs
from ._format import is_of_later_release, write_values
from ._locks import Locks, lock_named

DAMAGED = "is damaged or incomplete, or is not a file of saved values"
HAS_DOUBTS = "has values in doubt"
HAS_REPEATED_KEYS = "has repeated keys"
FINISHED_SUFFIXES = ".map", ".jsonl"
QUOTED_ID_SIZE_MAX = 200  # The name of a file has at most 255 bytes.


class StartError(SystemExit, RuntimeError):
    """The member must not start, and the text names the remedy. Unless the application catches this exception, Python
    prints that text without a traceback, and exits with the status 1. Like any SystemExit, it ends the event loop
    unless the task that has raised it catches it."""


class Directory:
    """Only a process that holds the lock MEMBER may change it."""

    def __init__(self, path: FilePath) -> None:
        self.path = Path(path).absolute()
        self.saved = self.path / "saved"
        self.restored = self.path / "restored"
        self.unshared = self.path / "unshared"
        self._running: Path | None = None

    def open_locks(self) -> Locks:
        make_directory(self.path)
        if not os.access(self.path, os.W_OK):
            raise StartError(f"{self.path} is not writable; run all members as its owner")
        return Locks(self.path)

    def command(self, *arguments: str) -> str:
        return shlex.join([sys.executable, "-m", "regfast.saving", str(self.path), *arguments])

    def remedy(self) -> str:
        return f"stop all members, run `{self.command('list')}`, and then the same with `accept` or `discard`"

    # ---- the group and its processes ----

    def check_group(self, group: str) -> bool:
        """Raises StartError if the directory names another group. Returns whether it names this one."""
        record = self.path / "group"
        owner = ""
        with suppress(FileNotFoundError):
            owner = os.fsdecode(record.read_bytes()).removesuffix("\n")
        if owner not in ("", group):
            raise StartError(
                f"{self.path} belongs to the group '{owner}', not to '{group}'; give each group its own directory, "
                f"or delete {record} if you have renamed the group"
            )
        return owner == group

    def record_group(self, group: str) -> None:
        with (self.path / "group").open("wb") as record:
            record.write(os.fsencode(group) + b"\n")
            record.flush()
            os.fsync(record.fileno())

    def mark_unshared(self) -> None:
        self.unshared.touch()
        sync(self.path)

    def unmark_unshared(self) -> None:
        self.unshared.unlink(missing_ok=True)

    def record_process(self, id: str, locks: Locks) -> None:
        """If this process crashes, the record tells the next member that starts."""
        self._running = self.path / f"running-{quote(id, safe='')[:QUOTED_ID_SIZE_MAX]}-{os.urandom(4).hex()}"
        locks.share(lock_named(self._running.name))
        self._running.touch()
        sync(self.path)

    def forget_process(self) -> None:
        if self._running is not None:
            self._running.unlink(missing_ok=True)

    def forget_crashed_processes(self, locks: Locks) -> list[str]:
        """Returns the ids of their members."""
        ids = set()
        for record in self.path.glob("running-*-" + "[0-9a-f]" * 8):
            if locks.is_held_by_others(lock_named(record.name)):
                continue
            with suppress(FileNotFoundError):  # Its process may have just ended in order.
                record.unlink()
                ids.add(unquote(record.name.removeprefix("running-").rpartition("-")[0]))
        return sorted(ids)

    # ---- the saved values ----

    def files(self) -> list[Path]:
        """Returns the files that the next first member reads. Unlike glob, it fails for a directory that it cannot list."""
        folders = [path for path in self.path.iterdir() if path == self.saved or path.name.startswith("refused-")]
        files = sorted(file for folder in folders for file in folder.iterdir())
        # Release 0.6 can leave an empty file.
        return [file for file in files if file.suffix != ".jsonl" or file.lstat().st_size > 0]

    def readable_files(self) -> list[Path]:
        """Like `files`, but raises StartError if a later release has written one."""
        files = self.files()
        for file in filter(is_of_later_release, files):
            raise StartError(
                f"{file} has the format of a later release; start that release, and change it by a rolling restart, "
                "or move the file away to give up its values"
            )
        return files

    def problem_of_name(self, file: Path) -> str | None:
        if file.parent != self.saved:
            return "is in doubt, because the group has run without it"
        if file.suffix == ".unfinished":
            return "is unfinished, so only its whole blocks can be kept"
        if file.suffix not in FINISHED_SUFFIXES:
            return "is in doubt, because no member gives a file such a name"
        return None

    def is_in_doubt(self, file: Path) -> bool:
        return file.parent != self.saved or file.suffix not in (*FINISHED_SUFFIXES, ".unfinished")

    def write(self, file: Path, unfinished: Path, unmarked: Pairs, in_doubt: Pairs) -> None:
        """The file gets its name only when all of it is on the disk."""
        make_directory(self.saved)
        with unfinished.open("wb") as output:
            write_values(output, unmarked, in_doubt)
            output.flush()
            os.fsync(output.fileno())
        unfinished.rename(file)
        sync(self.saved)
        sync(self.path)  # Another member may have created saved/, and not have synced it yet.

    def delete_restored(self) -> None:
        with suppress(FileNotFoundError):
            shutil.rmtree(self.restored)


def timestamp() -> str:
    return datetime.now(UTC).strftime("%Y%m%dT%H%M%S.%fZ")


def sync(directory: Path) -> None:
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def make_directory(directory: Path) -> None:
    if not directory.is_dir():
        directory.mkdir(mode=0o700, exist_ok=True)
        sync(directory.parent)


def escape_key(key: bytes) -> str:
    """Turns any key into an argument for the command. A leading hyphen would make that an option."""
    text = key.decode("latin-1").encode("unicode_escape").decode()
    return rf"\x2d{text[1:]}" if text.startswith("-") else text


def escaped_key(argument: str) -> bytes:
    return os.fsencode(argument).decode("unicode_escape").encode("latin-1")
