# SPDX-License-Identifier: MIT
"""The exclusive handover: regfast_acquire(3)."""

import asyncio
import ctypes
import errno
import http.client
import inspect
import logging
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, fields
from typing import Any, Self

from . import _library
from ._client import Client
from ._guard import ClosedError, Guard
from ._library import error_of, key_of, lib, local, secret_of, text_of
from ._load import Meter

PATH = "/.regfast/handover"
SLICE_S = 0.5  # maximum time in one blocking call, so that Python can handle signals
logger = logging.getLogger("regfast")


class Keys:
    """A set of keys: test `key in keys`. It is valid until the callback that has received it ends.
    `share` is the part of the ring that it is taken from, 0..1."""

    def __init__(self, handle: int) -> None:
        self._handle: int | None = handle
        self._lock = threading.Lock()  # the callback may pass it to other threads
        self.share: float = local.regfast_keys_share(handle)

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
        """Whether the key is to move. Its transfer then waits for the end of the block."""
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
    """Takes in one message from another member. Exclusive.receiver creates it. Its methods may call
    `drop` and `install`, and wait for those of other messages."""

    def __init__(self, exclusive: "Exclusive") -> None:
        self._exclusive = exclusive
        self._lock = threading.Lock()
        self._handle = ctypes.c_void_p()
        self._reply = 503, b"retry"

    def write(self, data: bytes) -> bool:
        """Passes the next bytes of the request's body. Returns False if the rest need not be read."""
        with self._lock:
            return bool(self._handle) and lib.regfast_receiver_write(self._handle, bytes(data), len(data)) == 0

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
    bytes, up to 16 MiB. `install(key, value)` stores one entry, and gets both as bytes. `drop(keys)`
    deletes entries. `reset(keys, reason)` learns that keys start empty: see regfast_acquire(3).

    These are plain functions that run on other threads, beside requests for other keys. So iterate
    over a copy of a dict. They must not use the registration. After an exception in `pack` or
    `install`, the transfer is repeated. Lost state is also a warning of the logger "regfast".

    All members of the group share `secret`, of at least 16 ASCII characters. It may be None only
    without a token and TLS toward the registries. `second_secret` is accepted too, for a change of
    the secret. With `tls`, transfers are sent by HTTPS. With `first_copy`, a member that starts or
    stops has the entries copied ahead, so that keys pause only for what has changed since.
    """

    def __init__(
        self,
        *,
        pack: Callable[[Keys], Iterable[tuple[bytes | str, bytes]]],
        install: Callable[[bytes, bytes], object],
        drop: Callable[[Keys], object],
        reset: Callable[[Keys, str], object] | None = None,
        secret: str | None = None,
        second_secret: str | None = None,
        tls: ssl.SSLContext | None = None,
        first_copy: bool = False,
    ) -> None:
        for name, function in {"pack": pack, "install": install, "drop": drop, "reset": reset or drop}.items():
            if not callable(function) or inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
                raise TypeError(f"{name} {function!r}: expected a plain function, which runs on another thread")
        self._pack, self._install, self._drop, self._reset, self._tls = pack, install, drop, reset, tls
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
        self._receiving = ThreadPoolExecutor(4, "regfast-receiver")  # for the middleware; its threads end with this object
        self._thread = threading.local()
        self._options = _library.ExclusiveOptions(
            size=ctypes.sizeof(_library.ExclusiveOptions),
            pack=_library.Pack(self._callback("pack", self._pack_all)),
            install=_library.Install(self._callback("install", self._install_one)),
            drop=_library.Drop(self._callback("drop", self._drop_all)),
            reset=_library.Reset(self._callback("reset", self._reset_all)),
            send=_library.Send(self._callback("send", self._send)),
            on_change=_library.OnChange(self._callback("on_change", self._notify)),
            log=_library.Log(self._callback("log", lambda line: logger.warning("%s", text_of(line)))),
            secret=secret_of(secret, "secret"),
            second_secret=secret_of(second_secret, "second_secret"),
            first_copy=bool(first_copy),
        )

    def acquire(self, key: bytes | str, timeout: float | None = None) -> Permit:
        """Admits a request, for programs without ASGIMiddleware: `with state.acquire(key): ...`.
        Read and change the key's state only in that block. If the key is on its way here, entering
        waits for `timeout` seconds, by default a little more than `handover_timeout`."""
        return Permit(self, key_of(key), 1.2 * self._limit if timeout is None else timeout)

    def receiver(self) -> Receiver:
        """Begins to receive the body of a request POST /.regfast/handover, for programs without
        ASGIMiddleware. Always call its `finish`."""
        receiver = Receiver(self)

        def begin() -> None:
            if lib.regfast_receiver_new(self._registration, ctypes.byref(receiver._handle)) == 0:
                self._receivers.add(receiver)

        with suppress(ClosedError):
            self._guard.run(begin)
        return receiver

    @property
    def status(self) -> ExclusiveStatus:
        """The counters, for the application's metrics. All are 0 without a registration."""
        if self._is_in_callback():  # the library holds the lock that this needs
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

    def _callback(self, name: str, function: Callable[..., int | None]) -> Callable[..., int | None]:
        def call(_context: int | None, *arguments: object) -> int | None:
            was_inside, self._thread.is_inside = self._is_in_callback(), True
            try:
                return function(*arguments)
            except BaseException:  # none can pass through the library
                logger.exception("`%s` of the exclusive handover has failed", name)
                return -errno.EIO
            finally:
                self._thread.is_inside = was_inside

        return call

    def _is_in_callback(self) -> bool:
        return getattr(self._thread, "is_inside", False)

    def _pack_all(self, handle: int, message: Any) -> int:
        with closing(Keys(handle)) as keys:
            for key, value in self._pack(keys):
                data, value = key_of(key), bytes(memoryview(value))
                if (code := lib.regfast_message_add(message, data, len(data), value, len(value))) < 0:
                    return int(code)
        return 0

    def _install_one(self, key: int, key_size: int, value: int, value_size: int) -> int:
        self._install(ctypes.string_at(key, key_size), ctypes.string_at(value, value_size))
        return 0

    def _drop_all(self, handle: int) -> None:
        with closing(Keys(handle)) as keys:
            self._drop(keys)

    def _reset_all(self, handle: int, reason: bytes) -> None:
        with closing(Keys(handle)) as keys:
            if self._reset is not None:
                self._reset(keys, text_of(reason))

    def _send(self, message: Any) -> None:
        addr, timeout = text_of(message.contents.addr), message.contents.timeout_ms / 1000
        try:
            if self._tls is None:
                connection = http.client.HTTPConnection(addr, timeout=timeout)
            else:
                connection = http.client.HTTPSConnection(addr, timeout=timeout, context=self._tls)
            with closing(connection):
                reply = post(connection, message)
        except (OSError, http.client.HTTPException) as error:
            reply = f"{addr}: {error}".encode(errors="replace")
        message.contents.reply = reply[: _library.ERROR_SIZE - 1]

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


def post(connection: http.client.HTTPConnection, message: Any) -> bytes:
    """Sends a message in chunks. Returns the reply, or the reason why there is none."""

    def write(_context: int | None, data: int, size: int) -> int:
        try:
            connection.send(b"%x\r\n%b\r\n" % (size, ctypes.string_at(data, size)))
            return 0
        except BaseException as error:  # none can pass through the library
            return -(getattr(error, "errno", None) or errno.EIO)

    connection.putrequest("POST", PATH)
    connection.putheader("Content-Type", "application/octet-stream")
    connection.putheader("Transfer-Encoding", "chunked")
    connection.endheaders()
    code = lib.regfast_message_write(message, _library.Write(write), None)
    with suppress(OSError):  # the receiver may have replied early
        connection.send(b"0\r\n\r\n")
    response = connection.getresponse()
    body = response.read(_library.ERROR_SIZE)
    if code < 0 and body != b"denied":
        return bytes(lib.regfast_strerror(code))
    return body if body.isalpha() else b"HTTP status %d from a server that takes no transfers" % response.status
