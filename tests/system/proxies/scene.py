# SPDX-License-Identifier: MIT
"""Members behind a shipped configuration that record their requests, and reply as a test tells them."""

import http.server
import threading
from urllib.parse import quote

from harness import until
from harness.rooms import Site, path_of

HEADER = "Regfast-Misdirected"
REFUSAL = 421, {HEADER: "1"}
HANG_UP = None, {}
ATTEMPTS = {"nginx": 3, "nginx-newest": 3, "envoy": 9}  # the other proxies make one


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        member = self.server
        member.requests.append((self.path, self.rfile.read(int(self.headers["Content-Length"] or 0))))
        member.names.append(self.headers.get_all("Regfast-Member"))
        status, headers = member.replies.pop(0) if member.replies else (200, {})
        if status is None:
            return
        self.protocol_version = "HTTP/1.1"
        self.send_response(status)
        for name, value in (
            headers | {"Member": quote(member.name), "Content-Length": 0, "Connection": "close"}
        ).items():
            self.send_header(name, value)
        self.end_headers()

    do_GET = do_PUT = do_POST

    def log_message(self, *_):
        pass


class Member(http.server.ThreadingHTTPServer):
    """Records its `requests`, and the `names` in them. It answers with its `replies`, and then with 200."""

    def __init__(self, site, name, group="rooms"):
        super().__init__(None, Handler, bind_and_activate=False)
        self.name, self.requests, self.names, self.replies = name, [], [], []
        self.socket.close()
        self.socket = site.cluster.enter(site.host.socket())
        self.socket.bind((site.host.ip, 0))
        self.server_activate()
        threading.Thread(target=self.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()
        site.cluster.defer(self.shutdown)
        site.put(name, f"{site.host.ip}:{self.socket.getsockname()[1]}", group)


class Scene:
    """Two members behind a proxy. The member `a` owns the key in `path`."""

    def __init__(self, cluster, kind, *enabled):
        self.site = Site(cluster)
        self.a, self.b = Member(self.site, "a"), Member(self.site, "b")
        self.path = path_of(next(room for room, owner in self.site.owners().items() if owner == "a"))
        self.site.start_proxy(kind, *enabled)
        until(lambda: self.post()[0].member == "a", "the proxy reaches the member")

    def post(self, *replies, path=None, method="POST"):
        """Returns the visitor's response, and how often the request has reached `a`."""
        self.a.requests, self.a.replies = [], list(replies)
        return self.site.request(path or self.path, method, b"body"), len(self.a.requests)
