# SPDX-License-Identifier: MIT
"""Ask a regfast registry which server has a key.

    import regfast

    with regfast.Client("10.0.0.1:9800,10.0.0.2:9800") as client:
        owner = client.match("web", "alice")
        print(owner.id, owner.addr)

"web" is a group: servers that do the same work, each with a part of the data. "alice" is a key. A
key belongs to one member of the group, and every registry gives the same answer.

If you look up many keys, keep a copy of the group. Lookups then need no network:

    with regfast.Client("10.0.0.1:9800", background=True) as client, client.watch("web") as watch:
        watch.wait()
        print(watch.match("alice").addr)

A server becomes a member of a group with regfast.register. A program with asyncio follows a group
with regfast.watch.

A key is bytes or str; a str is encoded as UTF-8. A call that fails raises regfast.Error, whose text
says what is wrong. The wheel carries the library libregfast.so.0; otherwise the module uses the
system's. To use another one, set the environment variable REGFAST_LIBRARY to its path.
"""

from ._changes import Change, Changes, watch
from ._client import Client
from ._library import Error, NotFoundError, UnavailableError, version
from ._membership import Membership, register
from ._register import Registration, RegistrationState
from ._values import Group, GroupList, Health, Member, MemberList, MemberState, Owner, ReplicaSet
from ._watch import Watch, WatchState, WatchStatus

__all__ = [
    "Change",
    "Changes",
    "Client",
    "Error",
    "Group",
    "GroupList",
    "Health",
    "Member",
    "MemberList",
    "MemberState",
    "Membership",
    "NotFoundError",
    "Owner",
    "Registration",
    "RegistrationState",
    "ReplicaSet",
    "UnavailableError",
    "Watch",
    "WatchState",
    "WatchStatus",
    "register",
    "version",
    "watch",
]
