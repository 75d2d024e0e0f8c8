# SPDX-License-Identifier: MIT
"""stateless.py PORT - answers each POST with its port and the SHA-256 of the body.

The reply to /slow waits for SIGUSR1. SIGTERM ends the server at once, without finishing any request.
"""

import hashlib
import os
import signal
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PORT = int(sys.argv[1])
may_reply = threading.Event()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    replied_at = None

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/slow":
            self.log_message("a request waits")
            may_reply.wait()
        reply = f"{PORT} {hashlib.sha256(body).hexdigest()}".encode()
        self.send_response(200)
        self.send_header("Content-Length", len(reply))
        self.end_headers()
        self.wfile.write(reply)
        self.replied_at = time.monotonic()

    def finish(self):
        super().finish()
        if self.replied_at:
            self.log_message("closed after %.3f idle seconds", time.monotonic() - self.replied_at)


signal.signal(signal.SIGUSR1, lambda *_: may_reply.set())
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
