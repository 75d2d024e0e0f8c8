# SPDX-License-Identifier: MIT
"""Keeps the values of a regfast.Map while its whole group is stopped. Copy this file unchanged:

    saver = saving.Saver(directory, counts, encode, decode, should_stop=lambda: server.should_exit)
    app = saver.guard(regfast.ASGIMiddleware(...))
    async with saver.register("counters", ...):  # instead of regfast.register

All members of one group must share the directory, and run as the same user. See "Stop the whole group" in
docs/guides/state.md. If values in doubt prevent a start, `python3 saving.py DIRECTORY list` shows them. The directory has:

    lock             three fcntl locks, one on each of its first bytes; they end with their processes, so never delete it
    saved/           a file from each member that had values after leaving, with a line for each value
    refused-TIME/    a former saved/, whose values are in doubt because the group was running without them
    restored/        the last saved/ that was restored; it is never read
    discarded-TIME/  the files that the command has resolved; they are never read or deleted
"""

import argparse
import asyncio
import base64
import errno
import fcntl
import json
import logging
import os
import shlex
import shutil
import struct
import sys
import time
from collections import defaultdict, namedtuple
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from datetime import UTC, datetime
from pathlib import Path

if __name__ != "__main__":  # The command also runs outside the virtual environment of the members.
    import regfast

# Each member shares this lock until it has saved. The first one holds it exclusively until it has restored.
MEMBER = 0
# A member shares this lock from when it may serve until it begins to leave. While it is held, the group cannot end.
SERVING = 1
# A member shares this lock while it registers in a running group. Stopping members wait for it, for LOCK_WAIT_S.
JOINING = 2

LOCK_WAIT_S = 5
POLL_S = 0.1
DIRECTORY_META = "saving-directory"
TRANSFER_PATH = "/.regfast/handover"
CLIENT_OPTIONS = "registries", "discover", "ca_file", "server_name", "token_file", "token"
logger = logging.getLogger("saving")


class StartCanceled(Exception):
    pass


class Saver:
    """Saves and restores `values`, a regfast.Map with the functions `encode` and `decode`. It creates the directory, but
    not its parents. `should_stop()` tells whether the process has been asked to stop, and is called on any thread."""

    def __init__(self, directory, values, encode, decode, *, should_stop):
        self._directory = Path(directory).absolute()
        self._values = values
        self._encode = encode
        self._decode = decode
        self._should_stop = should_stop
        self._may_serve = asyncio.Event()
        self._is_restoring = False
        self._has_refused = False
        self._awaited = None

    def guard(self, app):
        """Wraps the whole ASGI application. Until the values are restored, it refuses all requests but transfers."""

        async def guarded(scope, receive, send):
            transfer_paths = TRANSFER_PATH, scope.get("root_path", "") + TRANSFER_PATH
            is_transfer = scope.get("method") == "POST" and scope["path"] in transfer_paths
            if self._may_serve.is_set() or is_transfer or scope["type"] == "lifespan":
                return await app(scope, receive, send)
            with suppress(TimeoutError):  # A joining member can get keys just before it may serve them.
                async with asyncio.timeout(1):
                    await self._may_serve.wait()
            if self._may_serve.is_set():
                return await app(scope, receive, send)
            if scope["type"] == "websocket":
                return await send({"type": "websocket.close"})
            await send({"type": "http.response.start", "status": 503})
            await send({"type": "http.response.body", "body": b"the member is starting\n"})

        return guarded

    @asynccontextmanager
    async def register(self, group, **options):
        """Like regfast.register with `exclusive`. The block begins when the values are restored, so use the map only
        within it. After a request to stop it begins early, with None for the registration, and must end at once.
        Raises RuntimeError, with the remedy, if the member must not start."""
        if options.get("starts_unhealthy"):
            raise ValueError("an unhealthy member gets no keys, so it could not restore them; remove starts_unhealthy")
        async with AsyncExitStack() as stack:
            registration = None
            with suppress(StartCanceled):
                registration = await self._start(stack, group, options)
            yield registration

    async def _start(self, stack, group, options):
        await in_thread(make_directory, self._directory)
        self._locks = stack.enter_context(closing(await in_thread(Locks, self._directory)))
        is_first = await self._await_turn()
        must_restore = is_first and await in_thread(check_files, self._directory)

        stack.push_async_callback(in_thread, self._save)  # Values also remain if leaving has failed.
        meta = {**(options.get("meta") or {}), DIRECTORY_META: self._locks.id}
        registration = regfast.register(group, **options | {"timeout": 0, "meta": meta})
        await stack.enter_async_context(registration)
        await self._await_registry(registration, options.get("timeout", 30))
        if must_restore:
            await self._restore(group, options)
        # A member that begins to leave from now on sees this one, and hands its values over instead of saving them.
        if is_first:
            self._locks.take(SERVING, fcntl.LOCK_SH)
        elif not self._locks.join(SERVING):
            raise RuntimeError(f"the group '{group}' has stopped while this member was joining; start it again")

        self._locks.take(MEMBER, fcntl.LOCK_SH)
        self._locks.release(JOINING)
        stack.push_async_callback(self._begin_to_leave)
        self._may_serve.set()
        return registration

    async def _wait_for(self, awaited, level=logging.WARNING):
        if self._should_stop():
            raise StartCanceled
        if awaited != self._awaited:
            logger.log(level, "waiting for %s", awaited)
        self._awaited = awaited
        await asyncio.sleep(POLL_S)

    async def _await_turn(self):
        """Returns True if this member is the first, and False if it may join a running group."""
        while not self._locks.take(MEMBER, fcntl.LOCK_EX):
            self._locks.take(JOINING, fcntl.LOCK_SH)
            if self._locks.is_held_by_others(SERVING) and self._locks.take(MEMBER, fcntl.LOCK_SH):
                return False
            self._locks.release(JOINING)
            await self._wait_for(f"{self._directory}/lock: another process is starting, restoring, stopping or saving")
        return True

    async def _await_registry(self, registration, timeout):
        began_at = time.monotonic()
        while True:
            try:
                return registration.wait(0)
            except regfast.Error as error:
                is_late = timeout and time.monotonic() > began_at + timeout
                if is_late or error.code not in (-errno.ETIMEDOUT, -errno.EEXIST):
                    raise
            await self._wait_for("a registry to accept this member", logging.INFO)  # Each start has this wait.

    async def _restore(self, group, options):
        while True:
            await self._await_empty_group(group, options)
            try:
                await in_thread(self._load_files, options["exclusive"])
                return await in_thread(self._retire_files)
            except regfast.Error as error:  # The member was paused, or another one is taking keys.
                await self._wait_for(f"the keys, because restoring was interrupted: {error}")

    async def _await_empty_group(self, group, options):
        """Waits until this member has all keys. Any other member with this directory is dead, because it has no lock."""
        state = options["exclusive"]
        with regfast.Client(**{name: options[name] for name in CLIENT_OPTIONS if name in options}) as client:
            while True:
                running = []
                with suppress(regfast.Error):
                    running = [m for m in await asyncio.to_thread(client.members, group) if m.is_running]
                if has_moved_keys(state) or any(m.meta.get(DIRECTORY_META) != self._locks.id for m in running):
                    await in_thread(self._refuse, "the group has members that do not share this directory")
                others = [m.id for m in running if m.id != options["id"]]
                if running and not others and is_ready(state):
                    return
                awaited = f"the leases of {', '.join(others)} to expire" if others else "the keys"
                await self._wait_for(f"{awaited}, before restoring {self._directory}/saved")

    def _load_files(self, state):
        logger.info("restoring %s/saved", self._directory)
        self._is_restoring = True
        try:
            for file in saved_files(self._directory):
                for _, entry in read(file):
                    if self._should_stop():
                        raise StartCanceled
                    self._values.update(entry.key, lambda _, entry=entry: self._decoded(entry))
        finally:
            if has_moved_keys(state):
                self._refuse("a member that does not share this directory has joined")

    def _retire_files(self):
        """One rename retires all files before the first request, so no crash brings back an outdated value."""
        with suppress(FileNotFoundError):
            shutil.rmtree(self._directory / "restored")
        (self._directory / "saved").rename(self._directory / "restored")
        self._is_restoring = False
        sync(self._directory)
        logger.info("restored %d values", len(self._values))

    def _decoded(self, entry):
        try:
            return self._decode(entry.value)
        except Exception as error:
            error.add_note(f"`decode` has failed for the saved key {entry.key[:64]!r}; start a version that reads it")
            raise

    def _refuse(self, reason):
        """Marks all files as in doubt, because a later start could not tell that the group has run without them."""
        self._has_refused = True
        refused = self._directory / f"refused-{timestamp()}"
        keep_trying(lambda: (self._directory / "saved").rename(refused))
        keep_trying(lambda: sync(self._directory))
        message = f"the values in {refused} are in doubt, because {reason}; {remedy(self._directory)}"
        logger.error("%s", message)  # An error of leaving would replace the exception.
        raise RuntimeError(message)

    async def _begin_to_leave(self):
        deadline = time.monotonic() + LOCK_WAIT_S
        try:
            while self._locks.is_held_by_others(JOINING) and time.monotonic() < deadline:
                await asyncio.sleep(POLL_S)
        finally:
            self._locks.release(SERVING)

    def _save(self):
        files_have_the_values = self._is_restoring and not self._has_refused
        if files_have_the_values or len(self._values) == 0:
            return
        # The library cannot know of a member that has lost its lease, and will go on without these values.
        doubts_all = self._is_restoring or self._locks.is_held_by_others(SERVING)
        file = self._directory / "saved" / f"{timestamp()}-{os.urandom(4).hex()}.jsonl"
        errors = []

        def attempt():
            try:
                write(file, file.with_suffix(".unfinished"), self._remaining_entries(doubts_all, errors))
            except OSError as error:
                if error.errno in (errno.ENOSPC, errno.EDQUOT):
                    shutil.rmtree(self._directory / "restored", ignore_errors=True)
                raise

        keep_trying(attempt)
        logger.info("saved the remaining values in %s", file)
        if errors:
            raise errors[0]

    def _remaining_entries(self, doubts_all, errors):
        """A value that cannot be decoded or encoded is skipped, so that it does not cost the others."""
        try:
            for entry in self._values.remaining():
                try:
                    yield Entry(entry.key, bytes(self._encode(entry.value)), entry.in_doubt or doubts_all)
                except Exception as error:
                    error.add_note(f"`encode` has failed for the remaining key {entry.key[:64]!r}")
                    errors[:] = errors or [error]
        except Exception as error:
            errors[:] = errors or [error]


async def in_thread(function, *arguments):
    """Even a canceled call waits for the function, so that no step overlaps the next."""
    with ThreadPoolExecutor(1) as pool:
        return await asyncio.shield(asyncio.wrap_future(pool.submit(function, *arguments)))


def keep_trying(step):
    while True:
        try:
            return step()
        except OSError as error:
            logger.error("trying again, because the values are not safe yet; repair the disk: %s", error)
            time.sleep(1)


def is_ready(state):
    with suppress(regfast.Error):
        state.check_ready()
        return True
    return False


def has_moved_keys(state):
    return state.status.transfers_sent + state.status.transfers_received > 0


# ---- the directory ----

Entry = namedtuple("Entry", "key value in_doubt")
Place = namedtuple("Place", "file line in_doubt")


class Locks:
    """Unlike flock, fcntl changes a lock's mode atomically. A process must not open the file a second time, because
    closing it would release all its locks."""

    FLOCK = struct.Struct("hhqqi4x")  # struct flock of Linux

    def __init__(self, directory):
        if not os.access(directory, os.W_OK):
            raise RuntimeError(f"{directory} is not writable; run all members as its owner")
        self._file = open(directory / "lock", "a+b", opener=lambda path, flags: os.open(path, flags, 0o600))
        status = os.fstat(self._file.fileno())
        self.id = f"{status.st_ino}-{status.st_mtime_ns}"  # It is the same in all containers, and differs for a copy.

    def take(self, lock, mode):
        try:
            fcntl.lockf(self._file, mode | fcntl.LOCK_NB, 1, lock)
        except (BlockingIOError, PermissionError):
            return False
        return True

    def join(self, lock):
        """Shares a lock only while another process holds it, and returns whether that has succeeded."""
        if not self.is_held_by_others(lock):  # Otherwise two late processes could each find the other's lock.
            return False
        self.take(lock, fcntl.LOCK_SH)
        if not self.is_held_by_others(lock):  # This process may have been paused since the first test.
            self.release(lock)
            return False
        return True

    def release(self, lock):
        fcntl.lockf(self._file, fcntl.LOCK_UN, 1, lock)

    def is_held_by_others(self, lock):
        reply = fcntl.fcntl(self._file, fcntl.F_GETLK, self.FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, lock, 1, 0))
        return self.FLOCK.unpack(reply)[0] != fcntl.F_UNLCK

    def close(self):
        self._file.close()


def timestamp():
    return datetime.now(UTC).strftime("%Y%m%dT%H%M%S.%fZ")


def sync(directory):
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def make_directory(directory):
    if not directory.is_dir():
        directory.mkdir(mode=0o700, exist_ok=True)
        sync(directory.parent)


def write(file, unfinished, entries):
    """The file gets its name only when all of it is on the disk."""
    make_directory(file.parent)
    with unfinished.open("w") as output:
        for key, value, in_doubt in entries:
            fields = {"key": key.decode(errors="surrogateescape"), "value": base64.b64encode(value).decode()}
            print(json.dumps(fields | {"in_doubt": in_doubt}), file=output)
        output.flush()
        os.fsync(output.fileno())
    unfinished.rename(file)
    sync(file.parent)
    sync(file.parent.parent)  # Another member may have created the directory, and not have synced it yet.


def read(file):
    """Yields the number of each line with its Entry, or with None if the line is damaged."""
    with file.open("rb") as lines:
        for number, line in enumerate(lines, 1):
            try:
                fields = json.loads(line)
                key = fields["key"].encode(errors="surrogateescape")
                entry = Entry(key, base64.b64decode(fields["value"], validate=True), fields["in_doubt"])
            except (ValueError, LookupError, TypeError, AttributeError):
                entry = None
            yield number, entry


def saved_files(directory):
    """Unlike glob, iterdir fails for a directory that it cannot read."""
    folders = [path for path in directory.iterdir() if path.name == "saved" or path.name.startswith("refused-")]
    return sorted(file for folder in folders for file in folder.iterdir())


def scan_files(directory):
    """Returns the places of each key's values, and the problem of each file that must not be restored."""
    places = defaultdict(list)
    problems = {}
    for file in saved_files(directory):
        doubts_all = file.parent.name != "saved"
        if doubts_all:
            problems[file] = "is in doubt, because the group has run without it"
        elif file.suffix != ".jsonl":
            problems[file] = "is unfinished, so only its whole lines can be kept"
        for line, entry in read(file):
            if entry is None:
                problems.setdefault(file, f"is damaged in line {line}")
                continue
            places[entry.key].append(Place(file, line, entry.in_doubt or doubts_all))
    for key_places in places.values():
        is_repeated = sum(not place.in_doubt for place in key_places) > 1
        for place in key_places:
            if place.in_doubt or is_repeated:
                problems.setdefault(place.file, "has values in doubt" if place.in_doubt else "has repeated keys")
    return places, problems


def check_files(directory):
    """Returns whether there are values to restore."""
    sync(directory)  # The previous first member may have been killed between its rename and its sync.
    places, problems = scan_files(directory)
    if problems:
        reasons = ", and ".join(f"{file} {problem}" for file, problem in problems.items())
        raise RuntimeError(f"no member starts, because {reasons}; {remedy(directory)}")
    return bool(places)


def remedy(directory):
    command = shlex.join(["python3", __file__, str(directory)])
    return f"stop all members, run `{command} list`, and then the same with `accept` or `discard`"


# ---- the command ----


def show(places, problems):
    for file, problem in problems.items():
        print(file, problem)
    for key, key_places in places.items():
        if len(key_places) > 1 or key_places[0].in_doubt:
            sources = (f"{'in doubt' if place.in_doubt else 'unmarked'} in {place.file.name}" for place in key_places)
            print(f"{repr(key)[1:]}: {', '.join(sources)}")


def choose(key, key_places, accepts, preferred):
    """Returns the place of the value to keep, or None."""
    candidates = [place for place in key_places if not place.in_doubt]
    if not candidates and accepts:
        candidates = key_places
    if len(candidates) <= 1:
        return candidates[0] if candidates else None
    for name in preferred:
        for place in candidates:
            if place.file.name == name:
                return place
    files = " and ".join(place.file.name for place in candidates)
    sys.exit(
        f"nothing has changed, because the key {repr(key)[1:]} has values in {files}; choose one with --prefer FILE"
    )


def resolve(directory, places, problems, accepts, preferred):
    """Copies the values to keep before it moves any file. After an interruption, the old files still block a start."""
    chosen = {key: choose(key, key_places, accepts, preferred) for key, key_places in places.items()}

    def kept_entries():
        for file in problems:
            for line, entry in read(file):
                place = entry and chosen[entry.key]
                if place and (place.file, place.line) == (file, line):
                    yield entry._replace(in_doubt=False)

    write(directory / "saved" / f"{timestamp()}-resolved.jsonl", directory / "resolving", kept_entries())
    discarded = directory / f"discarded-{timestamp()}"
    make_directory(discarded)
    for file in problems:
        file.rename(discarded / f"{file.parent.name}-{file.name}")
        sync(discarded)
        sync(file.parent)
    for refused in directory.glob("refused-*"):
        refused.rmdir()
    print(f"The next start restores {sum(map(bool, chosen.values()))} values. The old files are in {discarded}.")


def main():
    parser = argparse.ArgumentParser(description="Resolves the saved values that keep a group from starting.")
    parser.add_argument("directory", type=Path, help="the directory that the members share")
    parser.add_argument("action", choices=["list", "accept", "discard"], help="what to do with the values in doubt")
    parser.add_argument(
        "--prefer", metavar="FILE", type=Path, action="append", default=[], help="the file that wins; may be repeated"
    )
    arguments = parser.parse_args()
    directory = arguments.directory.absolute()
    owner = (directory / "lock").stat().st_uid
    if arguments.action != "list" and owner != os.geteuid():
        sys.exit(f"the members could not use this user's files; run the command with `sudo -u '#{owner}'`")

    locks = Locks(directory)
    deadline = time.monotonic() + LOCK_WAIT_S
    while not locks.take(MEMBER, fcntl.LOCK_EX):
        if time.monotonic() > deadline:
            sys.exit(f"{directory}/lock is held by another process; stop all members first")
        time.sleep(POLL_S)
    places, problems = scan_files(directory)
    show(places, problems)
    if not problems:
        print(f"Nothing is in doubt. The next start restores {len(places)} values.")
    elif arguments.action != "list":
        resolve(directory, places, problems, arguments.action == "accept", [file.name for file in arguments.prefer])
        if arguments.action == "accept":
            print("Warning: accepted values may be outdated, and deleted values may return.", file=sys.stderr)


if __name__ == "__main__":
    try:
        main()
    except (OSError, RuntimeError) as error:
        sys.exit(str(error))
