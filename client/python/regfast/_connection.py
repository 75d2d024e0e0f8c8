# SPDX-License-Identifier: MIT
"""Sends a message of the exclusive handover by HTTP: regfast_message_write(3)."""

import ctypes
import errno
import http.client
import socket
import ssl
from contextlib import suppress
from typing import Any

from . import _library
from ._library import lib, text_of

PATH = "/.regfast/handover"


class Connection:
    """Carries one message. Only connecting has a timeout, because a slow receiver may block a write for
    long. The library knows whether the message makes progress, and otherwise has `abort` called."""

    def __init__(self, message: Any, tls: ssl.SSLContext | None) -> None:
        self._message, self._tls = message, tls
        self._http = http.client.HTTPConnection(text_of(message.contents.addr))
        self._sockets: list[socket.socket] = []  # one for each address that was tried
        self._is_aborted = False

    def post(self) -> bytes:
        """Sends the message in chunks. Returns the reply, or the reason why there is none."""
        try:
            self._open()
            return self._exchange()
        except (OSError, http.client.HTTPException) as error:
            return b"no reply in time" if self._is_aborted else str(error).encode(errors="replace")

    def abort(self) -> None:
        """Makes `post` return. Any thread may call it before `close`."""
        self._is_aborted = True
        for each in self._sockets:
            with suppress(OSError):  # it is not connected
                each.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._http.close()
        for each in self._sockets:
            each.close()

    def _open(self) -> None:
        self._http.sock = self._connect().dup()  # http.client may close its descriptor during `abort`
        if self._tls is not None:
            self._http.sock = self._tls.wrap_socket(self._http.sock, server_hostname=self._http.host)
        self._http.sock.settimeout(None)

    def _connect(self) -> socket.socket:
        *others, last = socket.getaddrinfo(self._http.host, self._http.port, type=socket.SOCK_STREAM)
        for family, *_, address in others:
            with suppress(OSError):
                return self._connect_to(family, address)
        family, *_, address = last
        return self._connect_to(family, address)

    def _connect_to(self, family: int, address: Any) -> socket.socket:
        attempt = socket.socket(family)
        self._sockets.append(attempt)
        if self._is_aborted:
            raise ConnectionAbortedError
        attempt.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        attempt.settimeout(self._message.contents.timeout_ms / 1000)
        attempt.connect(address)
        return attempt

    def _exchange(self) -> bytes:
        self._http.putrequest("POST", PATH)
        self._http.putheader("Content-Type", "application/octet-stream")
        self._http.putheader("Transfer-Encoding", "chunked")
        self._http.endheaders()
        code = lib.regfast_message_write(self._message, _library.Write(self._write_chunk), None)
        with suppress(OSError):  # the receiver may have replied early
            self._http.send(b"0\r\n\r\n")
        with self._http.getresponse() as response:
            body = response.read(_library.ERROR_SIZE)
        if code < 0 and body not in (b"denied", b"invalid"):
            return bytes(lib.regfast_strerror(code))
        if body.isalpha() and body.islower():
            return body
        return (
            b"HTTP status %d from a server that takes no transfers; add the regfast middleware, and let %b bypass its login"
            % (
                response.status,
                PATH.encode(),
            )
        )

    def _write_chunk(self, _context: int | None, data: int, size: int) -> int:
        try:
            self._http.send(b"%x\r\n%b\r\n" % (size, ctypes.string_at(data, size)))
            return 0
        except BaseException as error:  # none can pass through the library
            return -(getattr(error, "errno", None) or errno.EIO)
