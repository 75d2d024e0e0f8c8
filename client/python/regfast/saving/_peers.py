# SPDX-License-Identifier: MIT
"""Compares the registry's list of members with the locks, to notice members that do not share the directory."""

import time

from .._client import Client
from .._library import Error, NotFoundError
from .._values import ClusterState, Member, MemberState
from ._locks import Locks, lock_named

DIRECTORY_META = "saving-directory"
VERSION_META = "saving-version"  # Release 0.7 does not expect a member without it to hold the lock for its id.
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
        self.has_one_stopped = False  # A member has left in order since the first list, so it was not dead.
        self.lacks_this_directory = (
            False  # The last current list has no member with this directory, not even a dead one.
        )

    def update(self) -> None:
        """Lists the group. A list that fails or is not current forgets no member, because a registry may have restarted."""
        try:
            listed = {member.id: member for member in self._client.members(self._group)}
        except NotFoundError:
            listed = {}
        except Error:
            return
        is_current = self._client.last_cluster_state is ClusterState.CURRENT
        if is_current:
            self.lacks_this_directory = not any(map(self.has_this_directory, listed.values()))
        for id, previous in self._running.copy().items():
            if id in listed and self._has_stopped(previous, listed[id]):
                self.has_one_stopped = True
            if id in listed or is_current:
                del self._running[id]
        for id, member in listed.items():
            if member.is_running and DIRECTORY_META in member.meta and id != self._id:
                self._running[id] = member

    def without_lock(self) -> list[Member]:
        """Returns the members that are listed as running, but are either dead or do not share the locks. A member is
        left out if a process with its id uses the directory, as its successor does after a power cut."""
        return [member for member in self._running.values() if not self._locks.is_held_by_others(lock_named(member.id))]

    def has_this_directory(self, member: Member) -> bool:
        return member.meta.get(DIRECTORY_META) == self._locks.directory_id

    def _has_stopped(self, previous: Member, member: Member) -> bool:
        if member.state is not MemberState.LEFT:
            return False
        if not self.has_this_directory(previous):
            return True
        # A member with this directory may have ended before the first list, which can be outdated. Or an operator has
        # deleted a dead one, which usually is not draining.
        return time.monotonic() > self._began_at + LIST_DELAY_S and previous.state is MemberState.DRAINING
