# SPDX-License-Identifier: MIT
"""Starts a member in its turn, restores the values if it is the first, and saves them after it has left."""

import asyncio
import errno
import logging
import os
import time
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, closing, contextmanager, suppress
from itertools import chain
from pathlib import Path
from typing import Any, NoReturn

from .._client import Client
from .._exclusive import Exclusive
from .._guard import T
from .._library import Error
from .._register import STILL_JOINING_CODES, Registration, register
from .._threads import in_thread
from .._values import Member
from ._directory import Directory, StartError, make_directory, sync, timestamp
from ._load import SavedValues
from ._locks import JOINING, LOCK_WAIT_S, MEMBER, POLL_S, SERVING, lock_named
from ._peers import DIRECTORY_META, VERSION_META, Peers

CLIENT_OPTIONS = "registries", "discover", "ca_file", "server_name", "token_file", "token"
DISK_FULL_CODES = errno.ENOSPC, errno.EDQUOT
WARN_AFTER_S = 5  # Shorter waits are part of an ordinary start, which takes over 3 s with a new registry.
logger = logging.getLogger("regfast.saving")


class StartCanceled(Exception):
    """The process has been asked to stop."""


class Saver:
    """Serves one call of `register`. `options` are the remaining ones of regfast.register."""

    def __init__(
        self,
        group: str,
        id: str,
        directory: Directory,
        state: Exclusive,
        should_stop: Callable[[], bool],
        options: dict[str, Any],
    ) -> None:
        assert state._map is not None
        self._group = group
        self._id = id
        self._directory = directory
        self._state = state
        self._map = state._map
        self._should_stop = should_stop
        self._options = options
        self._is_restoring = False  # The map has values that the files have too.
        self._has_refused = False
        self._awaited = ""
        self._warn_at: float | None = None

    async def start(self, stack: AsyncExitStack) -> Registration:
        """Returns when the member may serve. Even after an exception, closing `stack` makes it leave and save."""
        self._state._is_saved = True
        self._state._gate.hold("the member is starting")
        stack.callback(self._state._gate.stop)  # This ends waiting requests even if the member never registers.
        try:
            self._locks = stack.enter_context(closing(await run(self._directory.open_locks)))
            self._locks.share(lock_named(self._id))
            with Client(**{name: self._options[name] for name in CLIENT_OPTIONS if name in self._options}) as client:
                registration = await self._start(stack, client)
        except OSError as error:
            remedy = "check the disk, and the paths and permissions of the directory and its files"
            raise StartError(f"the member cannot use {self._directory.path}: {error}; {remedy}") from error
        stack.push_async_callback(self._begin_to_leave)
        self._state._begin_to_serve()
        return registration

    async def _start(self, stack: AsyncExitStack, client: Client) -> Registration:
        is_first = await self._await_turn(client)
        is_new = not await run(self._directory.check_group, self._group)
        saved = await run(self._load) if is_first else None
        if saved is not None and saved.count == 0:
            await self._await_no_members(client)
            saved = await run(self._load)  # A member that does not share the locks may have saved meanwhile.
        if is_new:
            await run(self._record_group)
        await run(self._log_start, saved, is_new)

        self._state._will_restore = saved is not None and saved.count > 0
        stack.push_async_callback(lambda: run(self._save))  # Values also remain if leaving has failed.
        registration = await self._register(stack)
        if saved is not None and saved.count > 0:
            await self._restore(client, saved)
        else:
            await run(self._record_process)

        # A member that begins to leave from now on sees this one, and hands its values over instead of saving them.
        if is_first:
            self._locks.share(SERVING)
        elif not self._locks.join(SERVING):
            raise StartError(f"the group '{self._group}' has stopped while this member was joining; start it again")
        self._locks.share(MEMBER)
        self._locks.release(JOINING)
        return registration

    def _record_group(self) -> None:
        with unless_disk_is_full(f"the group's name in {self._directory.path}"):
            self._directory.record_group(self._group)

    def _record_process(self) -> None:
        with unless_disk_is_full(f"this process in {self._directory.path}"):
            self._directory.record_process(self._id, self._locks)

    def _log_start(self, saved: SavedValues | None, is_new: bool) -> None:
        """`saved` is None for a member that joins a running group."""
        path = self._directory.path
        crashed = self._directory.forget_crashed_processes(self._locks)
        for id in crashed:
            logger.warning(
                "'%s' did not stop in order, so any values that it had not handed over or saved are lost", id
            )
        if saved is None:
            with suppress(FileNotFoundError):  # The command may be moving the files.
                for file in self._directory.files():
                    self._warn_of_file(file)
        elif saved.count > 0:
            logger.info("restoring %d values from %s/saved", saved.count, path)
        elif crashed and self._directory.restored.exists():
            logger.warning(
                "nothing to restore; %s/restored has the values of the last restore, which may be outdated", path
            )
        elif is_new:
            logger.info("nothing to restore, because this is the first start with %s", path)
        else:
            logger.info("nothing to restore, because no member has saved values in %s", path)

    def _warn_of_file(self, file: Path) -> None:
        logger.warning(
            "%s has values in doubt, which block the start after a stop of the group; run `%s`, and then the same "
            "with `accept` or `discard`; only `accept` needs all members stopped",
            file,
            self._directory.command("list"),
        )

    # ---- waits ----

    def _check_stop(self) -> None:
        if self._should_stop():
            raise StartCanceled

    async def _wait_for(self, awaited: str, detail: object = "") -> None:
        """Pauses between two attempts. It logs each new wait, and warns once if that lasts."""
        self._check_stop()
        text = f"waiting for {awaited}: {detail}" if detail else f"waiting for {awaited}"
        self._state._gate.hold(f"the member is {text}")
        if awaited != self._awaited:
            self._awaited = awaited
            self._warn_at = time.monotonic() + WARN_AFTER_S
            logger.info("waiting for %s", awaited)
        elif self._warn_at is not None and time.monotonic() > self._warn_at:
            self._warn_at = None
            logger.warning("still %s", text)
        await asyncio.sleep(POLL_S)

    def _causes(self) -> str:
        return (
            f"they have another directory, or the file system does not share the locks of {self._directory.path}/lock, "
            "so give all members one directory on a local disk"
        )

    def _leases_of(self, members: list[Member]) -> str:
        ids = ", ".join(sorted(member.id for member in members))
        return f"the leases of {ids} to expire; if those members are running, {self._causes()}"

    async def _await_turn(self, client: Client) -> bool:
        """Returns True if this member is the first, and False if it may join a running group."""
        peers = Peers(client, self._group, self._id, self._locks)
        while not self._locks.take(MEMBER):
            if self._locks.is_held_by_others(SERVING):
                if awaited := await run(self._check_running_group, peers):
                    await self._wait_for(awaited)
                    continue
                if self._begin_to_join():
                    return False
            await self._wait_for(
                f"{self._directory.path}/lock",
                "another process is starting, restoring, stopping or saving; see its log",
            )
        return True

    def _check_running_group(self, peers: Peers) -> str | None:
        """Returns what this member must wait for, unless the registry's list agrees with the locks."""
        self._directory.check_group(self._group)
        peers.update()
        if members := peers.without_lock():
            return self._leases_of(members)
        if peers.lacks_this_directory:
            return (
                f"the holder of {self._directory.path}/lock to be listed as a member; unless it is paused, it belongs to "
                "another group or to other registries, so give each group its own directory"
            )
        return None

    def _begin_to_join(self) -> bool:
        self._locks.share(JOINING)
        if self._locks.is_held_by_others(SERVING) and self._locks.share(MEMBER):
            return True
        self._locks.release(JOINING)
        return False

    async def _await_no_members(self, client: Client) -> None:
        """For a first member without values. If another member is running although it lacks the lock, this member will
        not see the values that it saves, and would serve their keys as empty."""
        peers = Peers(client, self._group, self._id, self._locks)
        has_marked = False
        await run(peers.update)
        while members := peers.without_lock():
            # The mark outlasts a reboot, after which this member could start before the others.
            if not has_marked and not all(map(peers.has_this_directory, members)):
                await run(self._directory.mark_unshared)
                has_marked = True
            await self._wait_for(self._leases_of(members))
            await run(peers.update)
        if peers.has_one_stopped:
            await run(self._directory.mark_unshared)
        elif has_marked:  # The members were dead.
            await run(self._directory.unmark_unshared)
        if await run(self._directory.unshared.exists):
            raise StartError(
                f"other members may have saved values that this member cannot see: {self._causes()}; "
                f"to start without those values, delete {self._directory.unshared}"
            )

    async def _register(self, stack: AsyncExitStack) -> Registration:
        meta = {**(self._options.get("meta") or {}), DIRECTORY_META: self._locks.directory_id, VERSION_META: "2"}
        options: dict[str, Any] = self._options | {"timeout": 0, "meta": meta}
        registration = register(self._group, id=self._id, exclusive=self._state, **options)
        await stack.enter_async_context(registration)
        timeout = self._options.get("timeout", 30)
        began_at = time.monotonic()
        while True:
            try:
                registration.wait(0)
                return registration
            except Error as error:
                is_late = timeout and time.monotonic() > began_at + timeout
                if is_late or error.code not in STILL_JOINING_CODES:
                    raise
                await self._wait_for("a registry to accept this member", error)

    # ---- restoring ----

    def _load(self) -> SavedValues:
        self._state._gate.hold(f"the member is reading {self._directory.saved}")
        sync(self._directory.path)  # The previous first member may have been killed between its rename and its sync.
        return SavedValues(self._directory, self._map, self._check_stop)

    async def _restore(self, client: Client, saved: SavedValues) -> None:
        while True:
            await self._await_all_keys(client)
            is_complete = await run(self._adopt, saved)
            self._check_stop()
            if is_complete:
                return await run(self._retire_files, saved)
            await self._wait_for("the keys, because restoring was interrupted")  # This process was paused.
            if len(self._map) != saved.count:  # The library has reset keys.
                saved = await run(self._load)

    async def _await_all_keys(self, client: Client) -> None:
        """Any other member with this directory is dead, because it has no lock."""
        while True:
            running = []
            with suppress(Error):
                running = [member for member in await run(client.members, self._group) if member.is_running]
            directory_ids = {member.meta.get(DIRECTORY_META) for member in running}
            if self._have_keys_moved() or directory_ids - {self._locks.directory_id}:
                await run(self._refuse_for_members)
            others = [member for member in running if member.id != self._id]
            if others:
                await self._wait_for(self._leases_of(others))
            elif running and self._has_keys():
                return
            else:
                await self._wait_for(f"the keys, before restoring {self._directory.saved}")

    def _has_keys(self) -> bool:
        try:
            self._state._check_has_keys()
        except Error:
            return False
        return True

    def _have_keys_moved(self) -> bool:
        status = self._state.status
        return status.transfers_sent + status.transfers_received > 0

    def _adopt(self, saved: SavedValues) -> bool:
        """Returns whether the member has held each key after its value was in the map, and has dropped none."""
        self._state._gate.hold(f"the member is restoring {self._directory.saved}")
        self._is_restoring = True
        if not saved.is_in_map:
            saved.move_into_map()
        # A value that was never written would lose a conflict against a later reset, without any report.
        has_held_all = self._state._gate.mark_all_written(self._map._store.keys())
        if self._have_keys_moved():
            self._refuse_for_members()
        return has_held_all and len(self._map) == saved.count

    def _retire_files(self, saved: SavedValues) -> None:
        """One rename retires all files before the first request, so no crash brings back an outdated value."""
        if not self._directory.saved.is_dir() or self._directory.files() != saved.files:
            self._refuse("another process has added or removed files during the start")
        self._directory.delete_restored()
        self._directory.unmark_unshared()
        self._record_process()
        self._directory.saved.rename(self._directory.restored)
        self._is_restoring = False
        self._state._will_restore = False
        sync(self._directory.path)
        logger.info("restored %d values", saved.count)

    def _refuse_for_members(self) -> NoReturn:
        self._refuse(f"the group has members that do not share this directory (they do not save, or {self._causes()})")

    def _refuse(self, reason: str) -> NoReturn:
        """Marks all files as in doubt, because a later start could not tell that the group has run without them."""
        self._has_refused = True
        refused = self._directory.path / f"refused-{timestamp()}"

        def attempt() -> None:
            with suppress(FileNotFoundError):  # The rename is done, or another process has removed the files.
                self._directory.saved.rename(refused)
            with suppress(FileNotFoundError):
                sync(self._directory.path)

        keep_trying(attempt)
        message = f"the values in {self._directory.path} are in doubt, because {reason}; {self._directory.remedy()}"
        logger.error("%s", message)  # The exception appears only after leaving, which can take long.
        raise StartError(message)

    # ---- stopping ----

    async def _begin_to_leave(self) -> None:
        if self._locks.is_closed:  # A forked child that exits passes through its parent's blocks.
            return
        deadline = time.monotonic() + LOCK_WAIT_S
        try:
            while self._locks.is_held_by_others(JOINING) and time.monotonic() < deadline:
                await asyncio.sleep(POLL_S)
        finally:
            self._locks.release(SERVING)

    def _save(self) -> None:
        if self._locks.is_closed:
            return
        files_have_the_values = self._is_restoring and not self._has_refused
        if len(self._map) > 0 and not files_have_the_values:
            self._save_remaining()
        self._directory.forget_process()

    def _save_remaining(self) -> None:
        has_unmarked, has_doubts = map(any, self._map._remaining_encoded())
        if not has_unmarked and not has_doubts:
            return
        # The library cannot know of a member that has lost its lease, and will go on without these values.
        doubts_all = self._is_restoring or self._locks.is_held_by_others(SERVING)
        file = self._directory.saved / f"{timestamp()}-{os.urandom(4).hex()}.map"
        keep_trying(lambda: self._write(file, doubts_all))
        logger.info("saved the remaining values in %s", file)
        if has_doubts or doubts_all:
            self._warn_of_file(file)

    def _write(self, file: Path, doubts_all: bool) -> None:
        unmarked, in_doubt = self._map._remaining_encoded()
        if doubts_all:
            in_doubt = chain(unmarked, in_doubt)
            unmarked = []
        try:
            make_directory(self._directory.path)
            sync(self._directory.path)  # This makes NFS forget a name saved/ that another host has renamed.
            self._directory.write(file, file.with_suffix(".unfinished"), unmarked, in_doubt)
        except OSError as error:
            if error.errno in DISK_FULL_CODES:
                self._directory.delete_restored()
            raise


async def run(function: Callable[..., T], *arguments: object) -> T:
    """Runs a step on a thread. Even a canceled call waits for it, so that no step overlaps the next."""
    return await in_thread(lambda _: function(*arguments), must_finish=True)


@contextmanager
def unless_disk_is_full(what: str) -> Iterator[None]:
    """A record that only helps to notice faults must not keep the group down."""
    try:
        yield
    except OSError as error:
        if error.errno not in DISK_FULL_CODES:
            raise
        logger.warning("cannot record %s: %s; make room, or the member cannot save its values", what, error)


def keep_trying(step: Callable[[], None]) -> None:
    while True:
        try:
            return step()
        except OSError as error:
            logger.error("trying again, because the values are not safe yet; repair the disk: %s", error)
            time.sleep(1)
