# SPDX-License-Identifier: MIT
"""Compares the registry's list of members with the locks, to notice members that do not share the directory."""

import time

from .._client import Client
from .._library import Error, NotFoundError
from .._values import ClusterState, Member, MemberState
from ._locks import Locks, lock_named

DIRECTORY_META = "saving-directory"
VERSION_META = "saving-version"  # Members of release 0.6 lack it, and hold no lock for their id.
LIST_DELAY_S = 3  # A current list can miss the changes of this time.


class Peers:
    """The other members of the group. Those without DIRECTORY_META do not save, and do not count."""

    def __init__(self, client: Client, group: str, id: str, locks: Locks) -> None:
        self._client = client
        self._group = group
        self._id = id
        self._locks = locks
        self._running: dict[str, Member] = {}
        self._began_at = time.monotonic()
        self.stopped_without_lock: set[str] = set()  # These may have saved values where this member cannot see them.

    def without_lock(self, is_first: bool) -> list[str]:
        """Lists the group, and returns the ids of the members that are either dead or do not share the locks.
        A member is left out if a process with its id uses the directory, as its successor does after a power cut."""
        self._update()
        return [
            id
            for id, member in sorted(self._running.items())
            if (is_first or VERSION_META in member.meta or self._has_other_directory(member))
            and not self._locks.is_held_by_others(lock_named(id))
        ]

    def _has_other_directory(self, member: Member) -> bool:
        return member.meta[DIRECTORY_META] != self._locks.directory_id

    def _update(self) -> None:
        """A list that fails or is not current forgets no member, because a registry may have restarted."""
        try:
            listed = {member.id: member for member in self._client.members(self._group)}
        except NotFoundError:
            listed = {}
        except Error:
            return
        is_current = self._client.last_cluster_state is ClusterState.CURRENT
        for id, previous in self._running.copy().items():
            if id in listed and self._has_stopped(previous, listed[id]):
                self.stopped_without_lock.add(id)
            if id in listed or is_current:
                del self._running[id]
        for id, member in listed.items():
            if member.is_running and DIRECTORY_META in member.meta and id != self._id:
                self._running[id] = member

    def _has_stopped(self, previous: Member, member: Member) -> bool:
        if member.state is not MemberState.LEFT:
            return False
        if self._has_other_directory(previous):
            return True
        # An operator may have deleted a dead member, or the first lists may have shown one that had already ended.
        return previous.state is MemberState.DRAINING and time.monotonic() > self._began_at + LIST_DELAY_S
