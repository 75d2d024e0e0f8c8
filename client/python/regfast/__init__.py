# SPDX-License-Identifier: MIT
"""Client for regfast, a service registry that maps keys to servers.

    import regfast

    with regfast.Client("10.0.0.1:9800,10.0.0.2:9800") as client:
        owner = client.match("web", "alice")
        print(owner.id, owner.addr)

"web" is a group: the instances of one service, each of which holds part of the data. "alice" is a
key. Each key is owned by one member of the group.

For frequent lookups, keep a local copy of the group, which needs no network round trip:

    with regfast.Client("10.0.0.1:9800", background=True) as client, client.watch("web") as watch:
        watch.wait()
        print(watch.match("alice").addr)

Use regfast.register to make a server a member of a group, and regfast.watch to follow a group's
changes with asyncio.

A key is bytes or str; a str is encoded as UTF-8. Failed calls raise regfast.Error. The wheel
includes libregfast.so.0; other installations use the system's copy. To use a different one, set the
environment variable REGFAST_LIBRARY to its path.
"""

from ._changes import Change, Changes, watch
from ._client import Client
from ._handover import Transfer
from ._library import DeniedError, Error, NotFoundError, RefusedError, TLSError
from ._library import UnauthenticatedError, UnavailableError, version
from ._membership import Membership, register
from ._register import Registration, RegistrationState
from ._tracker import Move, Moves, Tracker
from ._values import ClusterState, Group, GroupList, Health, Member, MemberList, MemberState
from ._values import Owner, Ownership, Reason, Source
from ._watch import Watch, WatchState, WatchStatus

__all__ = [
    "Change",
    "Changes",
    "Client",
    "ClusterState",
    "DeniedError",
    "Error",
    "Group",
    "GroupList",
    "Health",
    "Member",
    "MemberList",
    "MemberState",
    "Membership",
    "Move",
    "Moves",
    "NotFoundError",
    "Owner",
    "Ownership",
    "Reason",
    "RefusedError",
    "Registration",
    "RegistrationState",
    "Source",
    "TLSError",
    "Tracker",
    "Transfer",
    "UnauthenticatedError",
    "UnavailableError",
    "Watch",
    "WatchState",
    "WatchStatus",
    "register",
    "version",
    "watch",
]
