# SPDX-License-Identifier: MIT
"""The exclusive handover: regfast_acquire(3)."""

import asyncio
import ctypes
import errno
import inspect
import logging
import ssl
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, fields
from functools import partial
from typing import Any, Self

from . import _library
from ._client import Client
from ._connection import Connection
from ._guard import ClosedError, Guard
from ._library import error_of, key_of, lib, local, secret_of, text_of
from ._load import Meter

SLICE_S = 0.5  # maximum time in one blocking call, so that Python can handle signals
TRACEBACK_INTERVAL_S = 10.0  # for each callback, since `install` may fail for every entry
logger = logging.getLogger("regfast")


class Keys:
    """A set of keys: test `key in keys`. It is valid until the callback that has received it ends.
    `share` is the part of the ring that it is taken from, 0..1. `is_copy` is true if `pack` is called
    for a first copy or for the trial of a new member. Requests for the keys then go on."""

    def __init__(self, handle: int) -> None:
        self._handle: int | None = handle
        self._lock = threading.Lock()  # the callback may pass it to other threads
        self.share: float = local.regfast_keys_share(handle)
        self.is_copy = bool(local.regfast_keys_is_copy(handle))

    def __contains__(self, key: bytes | str) -> bool:
        data = key_of(key)
        with self._lock:
            if self._handle is None:
                raise ValueError("the callback that has received these keys has ended")
            return bool(local.regfast_keys_include(self._handle, data, len(data)))

    def close(self) -> None:
        with self._lock:
            self._handle = None


@dataclass(frozen=True)
class ExclusiveStatus:
    """The counters of an exclusive member, as in struct regfast_exclusive_status."""

    held_share: float
    pending_share: float
    transfers_sent: int
    transfers_received: int
    transfers_failed: int
    messages_failed: int
    resets: int
    messages_refused: int = 0
    conflicts: int = 0


class Permit:
    """Keeps a key at this member during a `with` or `async with` block. Exclusive.acquire creates it.

    Entering raises MisdirectedError if another member should serve the key, and UnavailableError if
    the key has not arrived in time. It raises ValueError for a key above 65264 bytes.
    """

    def __init__(self, exclusive: "Exclusive", key: bytes, timeout: float) -> None:
        self._exclusive, self._key, self._timeout = exclusive, key, timeout
        self._handle = ctypes.c_void_p()

    @property
    def is_stopped(self) -> bool:
        """Whether the key is to move. It is then unavailable until the end of the block."""
        with self._exclusive._lock:
            return not self._handle or bool(lib.regfast_permit_is_stopped(self._handle))

    def _try(self, deadline: float, wait: float) -> bool:
        code = self._exclusive._acquire(self, int(min(wait, max(0, deadline - time.monotonic())) * 1000))
        if code == -errno.EINVAL:
            raise ValueError(f"a key of {len(self._key)} bytes is too long")
        if code == -errno.ETIMEDOUT and time.monotonic() >= deadline:
            raise error_of(code, f"the key has not arrived at this member within {self._timeout:g} s; see its log")
        if code < 0 and code != -errno.ETIMEDOUT:
            raise error_of(code, text_of(lib.regfast_strerror(code)))
        return code == 0

    def __enter__(self) -> Self:
        deadline = time.monotonic() + self._timeout
        while not self._try(deadline, SLICE_S):
            pass
        return self

    async def __aenter__(self) -> Self:
        deadline = time.monotonic() + self._timeout
        if self._try(deadline, 0):
            return self
        has_changed = asyncio.Event()
        with self._exclusive._listening(has_changed.set):
            while not self._try(deadline, 0):
                with suppress(TimeoutError):
                    await asyncio.wait_for(has_changed.wait(), deadline - time.monotonic())
                has_changed.clear()
        return self

    def __exit__(self, *_: object) -> None:
        self._exclusive._release(self)

    async def __aexit__(self, *_: object) -> None:
        self._exclusive._release(self)


class Receiver:
    """Takes in one message from another member. Exclusive.receiver creates it. Its `write` may call
    `install`, and wait for the other functions of the application."""

    def __init__(self, exclusive: "Exclusive") -> None:
        self._exclusive = exclusive
        self._lock = threading.Lock()
        self._handle = ctypes.c_void_p()
        self._reply = 503, b"retry"
        self._on_abort = _library.OnAbort(0)  # it must live as long as the handle

    def write(self, data: bytes) -> bool:
        """Passes the next bytes of the request's body. Returns False if the rest need not be read."""
        with self._lock:
            return bool(self._handle) and lib.regfast_receiver_write(self._handle, bytes(data), len(data)) == 0

    def _nonblocking_size(self) -> int:
        """How many bytes `write` can take without waiting for the application. It refuses any after `finish`."""
        with self._lock:
            return int(lib.regfast_receiver_nonblocking_size(self._handle)) if self._handle else sys.maxsize

    def finish(self) -> tuple[int, bytes]:
        """Ends the message, also one that has broken off. Returns the status and the body of the response."""
        with self._lock:
            if self._handle:
                word = ctypes.c_char_p()
                self._reply = lib.regfast_receiver_finish(self._handle, ctypes.byref(word)), word.value or b""
                self._handle.value = None
        self._exclusive._receivers.discard(self)
        return self._reply


class Exclusive:
    """State that moves with its keys, without losing a write. Pass it to regfast.register and to
    ASGIMiddleware, which then admits requests and receives transfers. It serves one registration.

    `pack(keys)` returns or yields the pairs of key and value of the entries in `keys`. A value is
    bytes, up to 16 MiB; a key with a larger one stays at this member. `install(key, value)` stores
    one entry, and gets both as bytes. A new member installs and drops a few entries as a trial. Omit
    both functions if there are no entries to move, as in a cache of a database. `drop(keys)` deletes
    entries.

    `reset(keys, reason)` learns that keys start empty: see regfast_acquire(3). `conflict(keys, reason)`
    learns that the entries of keys were kept, but may lack acknowledged writes. A member that has
    `reset` but not `conflict` gets `drop` and `reset` for those keys instead.

    These are plain functions that run on other threads, beside requests for other keys. So iterate
    over a copy of a dict. They must not use the registration. After an exception in `pack` or
    `install`, the keys stay with their sender, which tries again. After one in another function, its
    keys wait until a repetition succeeds. The logger "regfast" gets exceptions, a warning for lost
    state or stuck keys, and each transfer at the level INFO.

    All members of the group share `secret`, of at least 16 ASCII characters. It may be None only
    without a token and TLS toward the registries. `second_secret` is accepted too, for a change of
    the secret. With `tls`, transfers are sent by HTTPS. With `first_copy`, a member that starts or
    stops has the entries copied ahead, so that keys pause only for what has changed since.

    With `refuse_version_1`, no keys are exchanged with members of regfast 0.2, whose protocol does not
    authenticate receivers. Set it once the group has no such member.
    """

    def __init__(
        self,
        *,
        pack: Callable[[Keys], Iterable[tuple[bytes | str, bytes]]] | None = None,
        install: Callable[[bytes, bytes], object] | None = None,
        drop: Callable[[Keys], object],
        reset: Callable[[Keys, str], object] | None = None,
        conflict: Callable[[Keys, str], object] | None = None,
        secret: str | None = None,
        second_secret: str | None = None,
        tls: ssl.SSLContext | None = None,
        first_copy: bool = False,
        refuse_version_1: bool = False,
    ) -> None:
        check_plain("drop", drop)
        for name, function in {"pack": pack, "install": install, "reset": reset, "conflict": conflict}.items():
            if function is not None:
                check_plain(name, function)
        if pack is not None and install is None:
            raise TypeError("pack needs install: pass both, or neither if there are no entries to move")
        self._tls = tls
        self._limit = 10.0
        self._client: Client | None = None
        self._registration: int | None = None
        self._meter: Meter | None = None
        self._guard = Guard("the registration", is_exclusive=False)
        self._is_started = threading.Event()
        self._lock = threading.RLock()  # guards the handles of the permits
        self._permits: set[Permit] = set()
        self._listeners: dict[Callable[[], object], asyncio.AbstractEventLoop] = {}
        self._notified: set[asyncio.AbstractEventLoop] = set()  # these have yet to call their listeners
        self._receivers: set[Receiver] = set()
        self._quiet_until: dict[str, float] = {}  # when the exceptions of each callback are logged again
        self._thread = threading.local()
        self._options = _library.ExclusiveOptions(
            size=ctypes.sizeof(_library.ExclusiveOptions),
            drop=_library.Drop(self._callback("drop", partial(call_with_keys, drop))),
            send=_library.Send(self._callback("send", self._send)),
            on_change=_library.OnChange(self._callback("on_change", self._notify)),
            log=_library.Log(self._callback("log", lambda line: logger.warning("%s", text_of(line)))),
            log_info=_library.Log(self._callback("log", lambda line: logger.info("%s", text_of(line)))),
            secret=secret_of(secret, "secret"),
            second_secret=secret_of(second_secret, "second_secret"),
            first_copy=bool(first_copy),
            refuse_version_1=bool(refuse_version_1),
            no_leave_deadline=True,
        )
        # The library's rules depend on which of these are NULL.
        if pack is not None:
            self._options.pack = _library.Pack(self._callback("pack", partial(pack_all, pack)))
        if install is not None:
            self._options.install = _library.Install(self._callback("install", partial(install_one, install)))
        if reset is not None:
            self._options.reset = _library.Reset(self._callback("reset", partial(call_with_keys, reset)))
        if conflict is not None:
            self._options.conflict = _library.Reset(self._callback("conflict", partial(call_with_keys, conflict)))

    def acquire(self, key: bytes | str, timeout: float | None = None) -> Permit:
        """Admits a request, for programs without ASGIMiddleware: `with state.acquire(key): ...`.
        Read and change the key's state only in that block. If the key is on its way here, entering
        waits for `timeout` seconds, by default twice `handover_timeout`."""
        return Permit(self, key_of(key), 2 * self._limit if timeout is None else timeout)

    def receiver(self, on_abort: Callable[[], object] | None = None) -> Receiver:
        """Begins to receive the body of a request POST /.regfast/handover, for programs without
        ASGIMiddleware. Always call its `finish`. The server must take in several messages at once, also
        while requests wait in `acquire`.

        `on_abort` is called if the message stalls for `handover_timeout`, or is the oldest of too many
        that have not proved the secret. It should end the server's read, for example by
        `connection.shutdown(socket.SHUT_RD)`. It runs on any thread before `finish` returns, and must
        neither block nor use this module. Without it, give each read a timeout.
        """
        receiver = Receiver(self)
        if on_abort is not None:
            receiver._on_abort = _library.OnAbort(self._callback("on_abort", on_abort))

        def begin() -> None:
            if lib.regfast_receiver_new(self._registration, ctypes.byref(receiver._handle)) == 0:
                self._receivers.add(receiver)
                lib.regfast_receiver_on_abort(receiver._handle, receiver._on_abort, None)

        with suppress(ClosedError):
            self._guard.run(begin)
        return receiver

    def check_ready(self) -> None:
        """Succeeds if the member has founded its group or has received its keys, and from then on until
        it has left, also while no registry is reachable. Otherwise it raises Error with the name
        "REGFAST_ENOTREADY" and the reason. It never waits.

        Use it for a readiness probe, so that a broken deployment stops. Never pass its result to
        `set_healthy`, because an unhealthy member gets no keys.
        """
        if self._is_in_callback():  # the library may hold the lock that this needs
            raise RuntimeError("a callback cannot check the readiness")
        if not self._is_started.is_set():
            raise error_of(_library.ENOTREADY, "the member has not registered yet")
        try:
            self._guard.run(_library.call, "regfast_exclusive_ready", self._registration)
        except ClosedError:
            raise error_of(_library.ENOTREADY, "the member has left") from None

    @property
    def status(self) -> ExclusiveStatus:
        """The counters, for the application's metrics. All are 0 without a registration."""
        if self._is_in_callback():  # the library may hold the lock that this needs
            raise RuntimeError("a callback cannot read the status")
        status = _library.CExclusiveStatus(size=ctypes.sizeof(_library.CExclusiveStatus))
        with suppress(ClosedError):
            self._guard.run(lib.regfast_exclusive_status, self._registration, status)
        return ExclusiveStatus(*(getattr(status, field.name) for field in fields(ExclusiveStatus)))

    # ---- permits ----

    def _acquire(self, permit: Permit, timeout_ms: int) -> int:
        def call() -> int:
            key = permit._key
            code: int = lib.regfast_acquire(self._registration, key, len(key), timeout_ms, ctypes.byref(permit._handle))
            if code == 0:
                self._permits.add(permit)
            return code

        if permit._handle:
            raise RuntimeError("the permit is in use: call acquire again")
        if not self._is_started.is_set() and not self._is_started.wait(timeout_ms / 1000):
            return -errno.ETIMEDOUT
        try:
            return self._guard.run(call)
        except ClosedError:
            return _library.EMISDIRECTED

    def _release(self, permit: Permit) -> None:
        with self._lock:
            lib.regfast_release(permit._handle)
            permit._handle.value = None
        self._permits.discard(permit)

    @contextmanager
    def _listening(self, listener: Callable[[], object]) -> Iterator[None]:
        """During the block, the running event loop calls `listener` when keys have stopped or arrived."""
        self._listeners[listener] = asyncio.get_running_loop()
        try:
            yield
        finally:
            del self._listeners[listener]

    def _notify(self) -> None:
        """Wakes each loop once. Signals reach a loop through the same socket, and are lost while it is full."""
        for loop in set(self._listeners.copy().values()) - self._notified:
            self._notified.add(loop)
            with suppress(RuntimeError):  # it is closed
                loop.call_soon_threadsafe(self._call_listeners, loop)

    def _call_listeners(self, loop: asyncio.AbstractEventLoop) -> None:
        self._notified.discard(loop)
        for listener, its_loop in self._listeners.copy().items():
            if its_loop is loop:
                listener()

    # ---- callbacks of the library ----

    def _callback(self, name: str, function: Callable[..., object]) -> Callable[..., object]:
        def call(_context: int | None, *arguments: object) -> object:
            was_inside, self._thread.is_inside = self._is_in_callback(), True
            try:
                return function(*arguments)
            except BaseException:  # none can pass through the library
                self._log_exception(name)
                return -errno.EIO
            finally:
                self._thread.is_inside = was_inside

        return call

    def _is_in_callback(self) -> bool:
        return getattr(self._thread, "is_inside", False)

    def _log_exception(self, name: str) -> None:
        now = time.monotonic()
        if now >= self._quiet_until.get(name, now):
            self._quiet_until[name] = now + TRACEBACK_INTERVAL_S
            logger.exception("`%s` of the exclusive handover has failed", name)

    def _send(self, message: Any) -> None:
        with closing(Connection(message, self._tls)) as connection:
            on_abort = _library.OnAbort(self._callback("on_abort", connection.abort))
            lib.regfast_message_on_abort(message, on_abort, None)
            try:
                message.contents.reply = connection.post()[: _library.ERROR_SIZE - 1]
            finally:
                lib.regfast_message_on_abort(message, _library.OnAbort(0), None)

    # ---- for the registration ----

    def _attach(self, options: _library.RegisterOptions, client: Client) -> None:
        if self._client is not None:
            raise ValueError("exclusive: it has been used for a registration; create another one")
        self._client = client
        self._watch = client.watch(text_of(options.group))
        self._limit = options.handover_timeout_ms / 1000 or self._limit
        options.handover_watch = self._watch._handle
        options.exclusive.contents = self._options

    def _start(self, registration: int | None, meter: Meter | None) -> None:
        self._registration, self._meter = registration, meter
        self._is_started.set()
        self._notify()

    def _stop(self) -> None:
        """Call after the member has left, and before its registration is freed."""
        self._guard.close(self._is_started.set)
        for permit in self._permits.copy():
            self._release(permit)
        for receiver in self._receivers.copy():
            receiver.finish()
        self._notify()

    def _close(self) -> None:
        if self._client is not None:
            self._client.close()


def check_plain(name: str, function: object) -> None:
    if not callable(function) or inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"{name} {function!r}: expected a plain function, which runs on another thread")


def pack_all(pack: Callable[[Keys], Iterable[tuple[bytes | str, bytes]]], handle: int, message: Any) -> int:
    with closing(Keys(handle)) as keys:
        for key, value in pack(keys):
            data = key_of(key)
            if not isinstance(value, bytes):
                value = bytes(memoryview(value))
            if (code := lib.regfast_message_add(message, data, len(data), value, len(value))) < 0:
                return int(code)
    return 0


def install_one(install: Callable[[bytes, bytes], object], key: int, key_size: int, value: int, value_size: int) -> int:
    install(ctypes.string_at(key, key_size), ctypes.string_at(value, value_size))
    return 0


def call_with_keys(function: Callable[..., object], handle: int, *reason: bytes) -> None:
    """Calls `drop`, `reset` or `conflict`. After an exception, the library repeats the call."""
    try:
        with closing(Keys(handle)) as keys:
            function(keys, *map(text_of, reason))
    except BaseException:
        lib.regfast_keys_fail(handle)
        raise
