# SPDX-License-Identifier: MIT
"""The difference between two member lists of a watch."""

from dataclasses import dataclass

from ._library import RefusedError
from ._values import Member, MemberList, WatchState


@dataclass(frozen=True, slots=True)
class Change:
    """The difference from the previous change. In the first change, all members have joined."""

    members: MemberList  # the complete current list
    joined: tuple[Member, ...]  # running now, but not before
    changed: tuple[Member, ...]  # still running, with another address, weight, state, health or meta
    gone: tuple[Member, ...]  # left or failed; with their previous values
    is_stale: bool  # no registry has confirmed the list recently
    is_alone: bool = False  # the list comes from a registry that has no majority
    refusal: RefusedError | None = None  # why no registry accepts the watch; the list is then stale


def change_of(
    before: Change | None, members: MemberList, state: WatchState, refusal: RefusedError | None = None
) -> Change | None:
    """Returns None if nothing differs, as after a failover to an identical registry."""
    old = {m.id: m for m in before.members if m.is_running} if before else {}
    new = {m.id: m for m in members if m.is_running}
    is_stale, is_alone = state is WatchState.STALE, state is WatchState.ALONE
    now = new, members.digest, is_stale, is_alone, not refusal
    if before and (old, before.members.digest, before.is_stale, before.is_alone, not before.refusal) == now:
        return None
    return Change(
        members,
        joined=tuple(m for m in new.values() if m.id not in old),
        changed=tuple(m for m in new.values() if old.get(m.id, m) != m),
        gone=tuple(m for m in old.values() if m.id not in new),
        is_stale=is_stale,
        is_alone=is_alone,
        refusal=refusal,
    )
