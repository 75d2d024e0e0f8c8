# SPDX-License-Identifier: MIT
"""A TLS client whose records the test sends itself."""

import contextlib
import io
import ssl

from .secure import SERVER_NAME


def context_of(ca, *alpn):
    context = ssl.create_default_context(cafile=ca)
    if alpn:
        context.set_alpn_protocols(alpn)
    return context


class Tls(io.RawIOBase):
    """Enough of a socket for raw.Connection. `hello` is not sent yet. An end without close_notify raises SSLError."""

    def __init__(self, tcp, context):
        self.tcp, self._input, self._output = tcp, ssl.MemoryBIO(), ssl.MemoryBIO()
        self.session = context.wrap_bio(self._input, self._output, server_hostname=SERVER_NAME)
        with contextlib.suppress(ssl.SSLWantReadError):
            self.session.do_handshake()
        self.hello = self._output.read()

    def _retry(self, function, send):
        while True:
            try:
                return function()
            except ssl.SSLWantReadError:
                if self._output.pending:
                    send(self._output.read())
                if data := self.tcp.recv(65536):
                    self._input.write(data)
                else:
                    self._input.write_eof()

    def finished(self, send=None):
        """Reads the answer to `hello`, and returns the client's last records, unsent."""
        self._retry(self.session.do_handshake, send or self.tcp.sendall)
        return self._output.read()

    def handshake(self):
        self.tcp.sendall(self.hello)
        self.tcp.sendall(self.finished())
        return self

    def records(self, *parts):
        """Each part in records of its own."""
        for part in parts:
            self.session.write(part)
        return self._output.read()

    def close_notify(self):
        with contextlib.suppress(ssl.SSLWantReadError):
            self.session.unwrap()
        return self._output.read()

    def sendall(self, data):
        self.tcp.sendall(self.records(data))

    def readable(self):
        return True

    def readinto(self, buffer):
        try:
            return self._retry(lambda: self.session.read(len(buffer), buffer), self.tcp.sendall)
        except ssl.SSLZeroReturnError:
            return 0

    def makefile(self, _):
        return io.BufferedReader(self)

    def close(self):
        self.tcp.close()
        super().close()
