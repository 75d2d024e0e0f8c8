# SPDX-License-Identifier: MIT
"""Client for regfast, a service registry that maps keys to servers.

    import regfast

    with regfast.Client("10.0.0.1:9800,10.0.0.2:9800") as client:
        owner = client.match("web", "alice")
        print(owner.id, owner.addr)

"web" is a group: the instances of one service, each of which holds part of the data. "alice" is a
key. Each key is owned by one member of the group.

For frequent lookups, keep a local copy of the group, which needs no network round trip:

    with regfast.Client("10.0.0.1:9800") as client, client.watch("web") as watch:
        print(watch.match("alice").addr)

Use regfast.register to make a server a member of a group, and regfast.AsyncClient with asyncio.

A key is bytes or str; a str is encoded as UTF-8. Failed calls raise regfast.Error. pip installs
libregfast inside the package. To use a different one, set the environment variable
REGFAST_LIBRARY to its path.
"""

from . import _log  # noqa: F401 (it passes the library's warnings to the logger)
from ._asgi import ASGIMiddleware
from ._async_client import AsyncClient
from ._changes import Change
from ._client import Client, watch
from ._exclusive import Exclusive, ExclusiveStatus, Receiver
from ._gate import Permit
from ._handover import Transfer
from ._keys import Keys, position
from ._library import DeniedError, Error, ForkedError, MisdirectedError, NotFoundError, RefusedError
from ._library import StateLostError, TLSError, UnauthenticatedError, UnavailableError, version
from ._map import DELETE, Deletion, Map, RemainingEntry
from ._register import Registration, RegistrationState, register
from ._scope import key_from_header, key_from_path
from ._tracker import Move, Moves, Tracker
from ._values import Choice, ClusterState, Failure, Group, GroupList, Health, Member, MemberList, MemberState
from ._values import Owner, Ownership, Reason, Source, WatchState
from ._watch import Watch, WatchStatus

__all__ = [
    "ASGIMiddleware",
    "AsyncClient",
    "Change",
    "Choice",
    "Client",
    "ClusterState",
    "DELETE",
    "Deletion",
    "DeniedError",
    "Error",
    "Exclusive",
    "ExclusiveStatus",
    "Failure",
    "ForkedError",
    "Group",
    "GroupList",
    "Health",
    "Keys",
    "Map",
    "Member",
    "MemberList",
    "MemberState",
    "MisdirectedError",
    "Move",
    "Moves",
    "NotFoundError",
    "Owner",
    "Ownership",
    "Permit",
    "Reason",
    "Receiver",
    "RefusedError",
    "Registration",
    "RegistrationState",
    "RemainingEntry",
    "Source",
    "StateLostError",
    "TLSError",
    "Tracker",
    "Transfer",
    "UnauthenticatedError",
    "UnavailableError",
    "Watch",
    "WatchState",
    "WatchStatus",
    "key_from_header",
    "key_from_path",
    "position",
    "register",
    "version",
    "watch",
]
