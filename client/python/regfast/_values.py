# SPDX-License-Identifier: MIT
"""Result types, and their conversion from the library's structs."""

import ctypes
import enum
import functools
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Self

from . import _library
from ._library import bytes_of, key_of, text_of


class Constant(enum.StrEnum):
    """The values are the names of the HTTP API, in the order of the C enum. UNKNOWN is the last."""

    @classmethod
    def _of(cls, number: int) -> Self:
        names = cls._member_names_
        return cls[names[min(number, len(names) - 1)]]


class MemberState(Constant):
    """ALIVE and LEAVING members are in the ring while they are healthy."""

    ALIVE = "alive"
    LEAVING = "leaving"  # has announced that it will leave
    LEFT = "left"
    FAILED = "failed"
    DRAINING = "draining"  # has weight 0, and finishes its work
    UNKNOWN = "unknown"  # a state of a newer library


class Health(Constant):
    """The result of a member's health check, as last reported. Only HEALTHY is true."""

    HEALTHY = "healthy"
    UNHEALTHY = "unhealthy"
    UNKNOWN = "unknown"  # a value of a newer library

    def __bool__(self) -> bool:
        return self is Health.HEALTHY


class Failure(Constant):
    """How the check of an unhealthy member fails, which decides whether panic mode applies to it."""

    ERROR = "error"
    TIMEOUT = "timeout"
    NEVER_PASSED = "never_passed"
    UNKNOWN = "unknown"  # a value of a newer library


class Source(Constant):
    """How a member has registered."""

    GOSSIP = "gossip"
    LEASE = "lease"
    ETCD = "etcd"
    KUBERNETES = "kubernetes"
    ETCD_IMPORT = "etcd_import"
    UNKNOWN = "unknown"  # a source of a newer registry


class Reason(Constant):
    """Why a member has its state and health."""

    REGISTERED = "registered"
    REPLACED = "replaced"  # it took over from another instance with its id
    RECOVERED = "recovered"  # its check passes again
    DRAINING = "draining"
    STOPPED = "stopped"  # a planned stop
    CRASHED = "crashed"
    EXPIRED = "expired"  # its lease was not renewed
    CHECK_FAILED = "check_failed"
    DRAINED = "drained"  # by an operator
    UNKNOWN = "unknown"  # a reason of a newer registry


class ClusterState(Constant):
    """How far a registry can vouch for its answer about a group."""

    CURRENT = "current"  # it hears a majority of the registries
    ALONE = "alone"  # it has no majority, and lists the members that it hears itself
    STALE = "stale"  # it may miss members, or list dead ones
    UNAVAILABLE = "unavailable"  # it knows too little to answer
    UNKNOWN = "unknown"  # a value of a newer library


class WatchState(Constant):
    EMPTY = "empty"  # there is no copy yet
    LIVE = "live"  # the copy is current
    STALE = "stale"  # the copy may be old: no registry has confirmed it for a while
    ALONE = "alone"  # like LIVE, but the registry has no majority
    UNKNOWN = "unknown"  # a value of a newer library


@dataclass(frozen=True, slots=True)
class Owner:
    """The member that owns a key."""

    id: str
    addr: str  # the address that the member registered, usually HOST:PORT
    version: int  # of the group, counted by the registry that answered
    # For a group in etcd: stands for one membership on every registry, and is greater for later ones.
    fencing_token: int | None = None


@dataclass(frozen=True, slots=True)
class Choice:
    """The member that should serve a request. Others may serve the same key, so there is no fencing token."""

    id: str
    addr: str
    zone: str  # of the member, or ""
    is_owner: bool  # False: the key is hot, and was spread away from its owner


@dataclass(frozen=True, slots=True)
class Ownership:
    """Whether a member owns a key: see regfast_local_ownership(3)."""

    is_mine: bool
    is_current: bool  # False: this process is cut off or was paused, or its registry is alone or stale
    owner: Owner | None  # with the fencing token; None: there is no copy yet, or the ring is empty


@dataclass(frozen=True, slots=True)
class Member:
    """Comparisons ignore `reason`, `since` and `load`, which may differ between registries."""

    id: str
    addr: str
    weight: int
    state: MemberState
    health: Health
    in_ring: bool  # it can own keys
    hash_key: str | None = None  # the string that the placement hashes; None: the id
    meta: Mapping[str, str] = field(default_factory=dict, hash=False)
    source: Source = Source.GOSSIP
    reason: Reason = field(default=Reason.REGISTERED, compare=False)
    since: float = field(default=0.0, compare=False)  # Unix time of its state and health
    output: str | None = None  # of its failed check
    instance: int = 0  # of its lease
    ttl: int = 0  # of its lease, in seconds
    next_weight: int | None = None  # the weight that it has announced
    failure: Failure | None = None  # None: it is healthy
    load: int = field(default=0, compare=False)  # the cost that it serves per minute; 0: no report
    disabled_points: str | None = None  # taken off the ring to rebalance: a hexadecimal bitmap
    pins: tuple[int, ...] = ()  # the 64-bit hashes of the keys that an operator has pinned to it
    marked_weight: int | None = None  # as an operator has set it; `weight` follows it

    @property
    def is_running(self) -> bool:
        """Whether it has neither left nor failed. A running member need not be in the ring."""
        return self.state not in (MemberState.LEFT, MemberState.FAILED)


@dataclass(frozen=True, slots=True)
class MemberList:
    """The members of a group, sorted by id. Members that left or failed are included."""

    version: int
    digest: int  # equal on all registries that agree
    members: tuple[Member, ...]
    placement: str = "v2"  # the algorithm that maps keys to members
    panic: bool = False  # panic mode: the ring has unhealthy members
    fencing_token: int | None = None  # as in Owner

    def __len__(self) -> int:
        return len(self.members)

    def __iter__(self) -> Iterator[Member]:
        return iter(self.members)


@dataclass(frozen=True, slots=True)
class Group:
    name: str
    members_count: int  # including left and failed members
    in_ring_count: int  # members in the ring
    version: int
    digest: int
    placement: str
    panic: bool  # as in MemberList
    cluster_state: ClusterState = ClusterState.CURRENT
    fencing_token: int | None = None  # as in Owner


@dataclass(frozen=True, slots=True)
class GroupList:
    """All groups, sorted by name."""

    version: int  # of all groups together, counted by the registry that answered
    digest: int  # of all groups together: equal on all registries that agree
    groups: tuple[Group, ...]

    def __len__(self) -> int:
        return len(self.groups)

    def __iter__(self) -> Iterator[Group]:
        return iter(self.groups)


def entries_of(pointers: Any, count: int) -> list[Any]:
    """The structs of a list of the library, which are valid until the list is freed."""
    return [pointer.contents for pointer in pointers[:count]]


def owner_of(owner: _library.COwner) -> Owner:
    return Owner(text_of(owner.id), text_of(owner.addr), owner.version, owner.fencing_token or None)


class Owners(dict[tuple[bytes, bytes, int, int], Owner]):
    """The owners of one version of a group, by (id, addr, version, token). Two registries may
    count the same version for different contents, so the version alone identifies nothing."""

    version = 0

    def __missing__(self, key: tuple[bytes, bytes, int, int]) -> Owner:
        if key[2] != self.version:
            self.clear()
            self.version = key[2]
        owner = self[key] = Owner(text_of(key[0]), text_of(key[1]), key[2], key[3] or None)
        return owner


def member_of(m: _library.CMember) -> Member:
    pins = m.pins or b""
    return Member(
        id=text_of(m.id),
        addr=text_of(m.addr),
        weight=m.weight,
        state=MemberState._of(m.state),
        health=Health._of(m.health),
        in_ring=bool(m.in_ring),
        hash_key=text_of(m.hash_key) if m.hash_key else None,
        meta={text_of(pair.key): text_of(pair.value) for pair in m.meta[: m.meta_count]},
        source=Source._of(m.source),
        reason=Reason._of(m.reason),
        since=m.since_ms / 1000,
        output=text_of(m.output) if m.output else None,
        instance=m.instance,
        ttl=m.ttl_s,
        next_weight=None if m.next_weight < 0 else m.next_weight,
        failure=Failure._of(m.failure) if m.health else None,
        load=m.load,
        disabled_points=text_of(m.disabled_points) if m.disabled_points else None,
        pins=tuple(int(pins[at : at + 16], 16) for at in range(0, len(pins), 16)),
        marked_weight=m.marked_weight or None,
    )


def member_list_of(c_list: "ctypes._Pointer[_library.CMemberList]") -> MemberList:  # noqa: UP037
    read = c_list.contents
    members = tuple(map(member_of, entries_of(read.members, read.count)))
    return MemberList(
        read.version,
        read.digest,
        members,
        text_of(read.placement),
        bool(read.panic),
        read.fencing_token or None,
    )


# Both are cached, because they cost more than a local lookup.
@functools.lru_cache(maxsize=4096)
def choice_of(id: bytes, addr: bytes, zone: bytes, is_owner: int) -> Choice:
    return Choice(text_of(id), text_of(addr), text_of(zone), bool(is_owner))


@functools.lru_cache(maxsize=256)
def match_options_of(zone: str | None, spread: bool, cost: int | None) -> "ctypes._Pointer[_library.CMatchOptions]":  # noqa: UP037
    name = b"" if zone is None else bytes_of(zone, "zone")
    if len(name) >= _library.NAME_SIZE:
        raise ValueError(f"zone {zone!r}: expected at most 255 bytes")
    if re.search("[\0-\x1f\x7f-\x9f\ud800-\udfff]", zone or ""):
        raise ValueError(f"zone {zone!r}: expected UTF-8 without control characters")
    if cost is not None and not spread:
        raise ValueError(f"cost {cost!r}: needs spread=True")
    if cost is not None and not 1 <= cost <= 65535:
        raise ValueError(f"cost {cost!r}: expected 1 to 65535")
    return ctypes.pointer(_library.CMatchOptions(ctypes.sizeof(_library.CMatchOptions), name, bool(spread), cost or 0))


def owners_of_count(count: int) -> ctypes.Array[_library.COwner]:
    """An array for `count` owners. The library rejects a `count` that is out of range."""
    return (_library.COwner * min(max(count, 1), _library.OWNERS_MAX))()


def c_keys_of(keys: Sequence[bytes | str]) -> ctypes.Array[_library.CKey]:
    """The array also keeps the keys' bytes alive."""
    if isinstance(keys, str):
        raise TypeError("expected several keys, and this is one: a str")
    pairs: list[Any] = [(data, len(data)) for data in map(key_of, keys)]
    return (_library.CKey * len(keys))(*pairs)
