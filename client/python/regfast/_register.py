# SPDX-License-Identifier: MIT
"""Registration of this process as a member: regfast_register(3)."""

import atexit
import ctypes
import enum
import errno
import inspect
import logging
import os
import threading
import time
import weakref
from collections.abc import Callable, Mapping
from contextlib import suppress
from types import TracebackType
from typing import Self

from . import _library
from ._client import Client, milliseconds
from ._guard import Guard, T, renew_in_children
from ._handover import Sender, Transfer
from ._library import FilePath, bytes_of, call, credentials_of, error_of, lib, secret_of, text_of

SLICE_S = 0.5  # maximum time in one blocking call, so that Python can handle signals


class RegistrationState(enum.IntEnum):
    """The state of a registration."""

    JOINING = 0  # it has not reached a registry or another member yet, or no registry accepts its lease
    JOINED = 1  # this process is a member of its group
    WAITING = 2  # another member has this id; the library waits until that member is gone
    LEFT = 3  # it has left, or was rejected or deleted
    LOST = 4  # no registry has renewed its lease for a whole TTL; the library keeps trying


class StateReporter:
    """Logs a lost lease, and calls `on_state`. It holds no reference to its Registration."""

    def __init__(self, id: str, on_state: Callable[[RegistrationState], object] | None) -> None:
        self.thread: int | None = None  # while it is in the callback
        self._id, self._on_state = id, on_state
        self.callback = _library.OnState(self._call)

    def _call(self, _context: int | None, state: int) -> None:
        self.thread = threading.get_ident()
        try:
            if state == RegistrationState.LOST:
                logging.getLogger("regfast").warning(
                    "'%s' has lost its lease: no registry has renewed it within its TTL", self._id
                )
            if self._on_state is not None:
                self._on_state(RegistrationState(state))
        except Exception:
            logging.getLogger("regfast").exception("on_state of '%s' has failed", self._id)
        finally:
            self.thread = None


class Registration:
    """Registers this process as a member of a group, until it leaves.

    regfast.register wraps this in a block that waits for the join and drains at the end.

    `addr` is the address at which clients reach this process. `registries` lists client or
    gossip addresses of registries: "HOST:PORT,...". The default `weight` is usually 1000. The
    other options are those of regfast_register(3).

    With `lease` it registers by lease instead of gossip, at client addresses of registries with
    tokens or -allow-leases. `ttl` (default 30) and `close_grace` are whole seconds. A token without
    `encrypt` or `keyring_file` also selects a lease. `ca_file`, `server_name`, `token_file` and
    `token` are as in Client.

    `on_state` is called with each new RegistrationState, usually by a thread of the library. It must
    not block or use this registration. A lost lease is also a warning of the logger "regfast".

    `handover` turns on the steps of regfast_hand_over(3), each limited to `handover_timeout`
    seconds (default 10); `registries` must then be client addresses. A thread of the library calls
    it with a Transfer for each member that will get keys from this one. It sends their entries and
    an end mark, on which the receiver calls `handover_received`. If it raises an exception, that is
    logged, and it is called again. It must not use this registration.

    The registries need not be running yet: the library retries until one responds, and `wait`
    waits for that. At the end of a `with` block the process leaves the group.

    It is thread-safe, but cannot be used in a forked child.
    """

    def __init__(
        self,
        *,
        id: str,
        group: str,
        addr: str,
        registries: str,
        weight: int | None = None,
        placement: str | None = None,
        hash_key: str | None = None,
        meta: Mapping[str, str] | None = None,
        bind: str | None = None,
        bind_advertise: str | None = None,
        encrypt: str | None = None,
        keyring_file: str | None = None,
        gossip_encryption: str | None = None,
        label: str | None = None,
        profile: str | None = None,
        lease: bool = False,
        ttl: int | None = None,
        close_grace: int = 0,
        ca_file: FilePath | None = None,
        server_name: str | None = None,
        token_file: FilePath | None = None,
        token: str | None = None,
        handover: Callable[[Transfer], object] | None = None,
        handover_timeout: float | None = None,
        on_state: Callable[[RegistrationState], object] | None = None,
    ) -> None:
        self._handle = ctypes.c_void_p()
        self._guard = Guard("the registration", is_exclusive=True)
        self._code = 0  # of leaving
        self._sender: Sender | None = None
        self._reporter = StateReporter(id, on_state)
        # For handover_received, which must work while another thread hands over or drains.
        self._receiver_guard = Guard("the registration", is_exclusive=False)
        self._unfreed: int | None = None  # the handle, also while it leaves
        if handover is None and handover_timeout is not None:
            raise ValueError("handover_timeout needs handover")
        if handover is not None and (not callable(handover) or inspect.iscoroutinefunction(handover)):
            raise TypeError("handover: expected a plain function, which runs on a thread of the library")
        if weight is not None and not 1 <= weight <= 65535:
            raise ValueError(f"weight {weight}: allowed 1..65535")
        if ttl is not None and not 1 <= ttl <= 3600:
            raise ValueError(f"ttl {ttl} s: allowed 1..3600")
        if not 0 <= close_grace <= 3600:
            raise ValueError(f"close_grace {close_grace} s: allowed 0..3600")
        has_token = token is not None or token_file is not None or "REGFAST_TOKEN_FILE" in os.environ
        lease = lease or (has_token and encrypt is None and keyring_file is None)
        if not lease and (ttl is not None or close_grace):
            raise ValueError("ttl and close_grace need lease=True")
        texts = {
            "id": id,
            "group": group,
            "addr": addr,
            "registries": registries,
            "placement": placement,
            "hash_key": hash_key,
            "bind": bind,
            "bind_advertise": bind_advertise,
            "keyring_file": keyring_file,
            "gossip_encryption": gossip_encryption,
            "label": label,
            "profile": profile,
        }
        pairs = [(bytes_of(k, "meta key"), bytes_of(v, "meta")) for k, v in (meta or {}).items()]
        options = _library.RegisterOptions(
            size=ctypes.sizeof(_library.RegisterOptions),
            weight=weight or 0,
            lease=bool(lease),
            ttl_s=ttl or 0,
            close_grace_s=close_grace,
            meta=(_library.CMeta * len(pairs))(*pairs),
            meta_count=len(pairs),
            handover_timeout_ms=milliseconds(handover_timeout, "handover_timeout"),
            encrypt=secret_of(encrypt, "encrypt"),
            **credentials_of(ca_file, server_name, token_file, token),
            **{name: bytes_of(text, name) for name, text in texts.items() if text is not None},
        )
        renew_in_children(self)
        try:
            if handover is not None:
                client = Client(
                    registries,
                    background=True,
                    ca_file=ca_file,
                    server_name=server_name,
                    token_file=token_file,
                    token=token,
                )
                self._sender = Sender(handover, client, group)
                options.handover_send = self._sender.callback
                options.handover_watch = self._sender.watch._handle
                _with_callbacks.add(self)
            if lease or on_state is not None:
                options.on_state = self._reporter.callback
                _with_callbacks.add(self)
            call("regfast_register", options, ctypes.byref(self._handle))
            self._unfreed = self._handle.value
        except BaseException:
            self._end(0, 0)  # a traceback would keep it registered
            raise

    def _renew(self) -> None:
        self._handle = ctypes.c_void_p()  # the library's thread is in the parent
        self._unfreed = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._close(0, 12)

    def __del__(self) -> None:
        if not getattr(self, "_unfreed", None):
            return
        if self._is_in_callback():  # the library's thread cannot wait for itself
            threading.Thread(target=self._abandon).start()
        else:
            self._abandon()

    def _abandon(self) -> None:
        self._guard.close(lambda: self._end(0, 0))

    def _is_in_callback(self) -> bool:
        return threading.get_ident() in (self._reporter.thread, self._sender and self._sender.thread)

    def _close(self, drain: float, timeout: float) -> None:
        self._check_thread()
        self._guard.close(lambda: self._end(drain, timeout))

    def _check_thread(self) -> None:
        if self._is_in_callback():
            raise RuntimeError("a callback cannot use its registration")

    def _run(self, function: Callable[..., T], *arguments: object) -> T:
        def with_handle() -> T:
            if not self._handle:
                raise ValueError("the registration belongs to the parent process")
            return function(self._handle, *arguments)

        self._check_thread()
        return self._guard.run(with_handle)

    def _call(self, function: str, *arguments: object) -> int:
        return self._run(lambda handle: call(function, handle, *arguments))

    @property
    def addr(self) -> str:
        """The address at which clients reach this process."""
        return text_of(self._run(lib.regfast_registration_addr))

    @property
    def state(self) -> RegistrationState:
        """The current state, which can change at any time."""
        return RegistrationState(self._run(lib.regfast_registration_state))

    def wait(self, timeout: float = 10.0) -> None:
        """Waits until this process has joined.

        Raises UnavailableError, with the reason, if it has not joined after `timeout` seconds.
        Raises Error with the name "EEXIST" if another member still has the same id; the library
        keeps waiting for the id. Raises Error with the name "EPERM" if the weight is not allowed
        beside a Go registry, "EACCES" if no registry allows leases, and "EIDRM" if the leased member
        was deleted. Raises a RefusedError if no registry accepts the lease, as after a revocation; the
        library keeps trying.
        """
        deadline = time.monotonic() + timeout
        while True:
            left = max(0.0, deadline - time.monotonic())
            try:
                self._call("regfast_registration_wait", int(min(left, SLICE_S) * 1000))
                return
            except _library.Error as error:
                if error.code not in (-errno.ETIMEDOUT, -errno.EEXIST) or left <= SLICE_S:
                    raise

    def set_weight(self, weight: int) -> None:
        """Sets the weight, 0..65535. With 0 the member drains: it is removed from the ring."""
        self._call("regfast_set_weight", checked(weight))

    def set_next_weight(self, weight: int | None) -> None:
        """Only announces a weight, 0..65535. None withdraws the announcement, as set_weight does."""
        self._call("regfast_set_next_weight", -1 if weight is None else checked(weight))

    def hand_over(self, weight: int) -> int:
        """Announces a weight, waits for the transfers in both directions, and then sets it. Returns
        the number of transfers that were incomplete after `handover_timeout`, normally 0."""
        return self._call("regfast_hand_over", checked(weight))

    def handover_received(self, id: str) -> None:
        """Reports that a whole transfer from the member `id` has arrived. It is ignored unless this
        member waits for transfers."""
        name = bytes_of(id, "id")
        with suppress(ValueError):  # it has left
            self._receiver_guard.run(self._report, name)

    def _report(self, id: bytes) -> None:
        if self._unfreed is not None:
            lib.regfast_handover_received(self._unfreed, id)

    def set_healthy(self, is_healthy: bool, output: str = "") -> None:
        """Sets the health. An unhealthy member is removed from the ring, except in panic mode.
        Clients see the first 64 bytes of `output` as its reason."""
        if is_healthy:
            self._call("regfast_set_healthy", True)
        else:
            self._call("regfast_set_unhealthy", bytes_of(output, "output"))

    def leave(self, drain: float = 0.0, timeout: float = 12.0) -> None:
        """Leaves the group, after the handover and draining for `drain` seconds; 1.5 is a good value.

        Raises UnavailableError if some members may not have been notified within `timeout`
        seconds. The registration has ended in any case.
        """
        self._close(drain, timeout)
        if self._code < 0:
            raise error_of(self._code, "not all members know that this process has left")

    def _end(self, drain: float, timeout: float) -> None:
        drain_ms, timeout_ms = int(drain * 1000), int(timeout * 1000)
        try:
            if self._handle:
                self._unfreed, self._handle.value = self._handle.value, None  # no call, and so no exception
                if drain_ms > 0 or (self._sender is not None and timeout_ms > 0):
                    self._code = lib.regfast_drain(self._unfreed, drain_ms, timeout_ms)
                else:
                    self._code = lib.regfast_leave(self._unfreed, timeout_ms)
        finally:
            self._receiver_guard.close(self._free)

    def _free(self) -> None:
        handle, self._unfreed = self._unfreed, None
        lib.regfast_registration_free(handle)
        if self._sender is not None:
            self._sender.close()


def checked(weight: int) -> int:
    if not 0 <= weight <= 65535:
        raise ValueError(f"weight {weight}: allowed 0..65535")
    return weight


_with_callbacks: "weakref.WeakSet[Registration]" = weakref.WeakSet()


@atexit.register
def _end_callbacks() -> None:
    """The library's thread must not call into an interpreter that is shutting down."""
    for registration in list(_with_callbacks):
        registration._abandon()
