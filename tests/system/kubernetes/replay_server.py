# SPDX-License-Identifier: MIT
"""An API server for EndpointSlices that a test controls, for answers that a real one does not give on request."""

import contextlib
import http.server
import json
import queue
import socket
import ssl
import threading
from urllib.parse import parse_qsl, urlsplit

from harness import until


def endpoint_slice(group, *pods, namespace="default", name=None, labels=None, **conditions):
    return {
        "metadata": {
            "name": name or f"{group}-1",
            "namespace": namespace,
            "labels": {"regfast/group": group} | (labels or {}),
        },
        "addressType": "IPv4",
        "ports": [{"name": "http", "port": 8080}],
        "endpoints": [
            {
                "addresses": [f"10.0.{number // 250}.{number % 250 + 1}"],
                "targetRef": {"name": pod},
                "zone": "a",
                "nodeName": "node-1",
                "conditions": {"serving": True} | conditions,
            }
            for number, pod in enumerate(pods)
        ],
    }


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def do_GET(self):
        server, url = self.server, urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        namespace = url.path.partition("/namespaces/")[2].partition("/")[0]
        is_services = url.path.endswith("/services")
        is_empty = is_services or query.get("labelSelector", "").startswith("!")
        if not is_empty:
            server.requests.append(query | {"path": url.path, "token": self.headers["Authorization"]})
        answer = server.answers.get(namespace)
        if server.token and self.headers["Authorization"] != f"Bearer {server.token}":
            answer = 401
        self.close_connection = True
        if answer == "silence":
            self.rfile.read(1)
        elif answer is not None:
            self.reply(*((answer, b"{}") if isinstance(answer, int) else (200, answer)))
        elif is_empty and "watch" in query:
            server.closed.wait(int(query["timeoutSeconds"]) / 2)
            self.reply(200, b"")
        elif is_empty:
            self.reply(
                200,
                json.dumps(
                    {
                        "kind": "ServiceList" if is_services else "EndpointSliceList",
                        "metadata": {"resourceVersion": str(server.version)},
                        "items": [],
                    }
                ).encode(),
            )
        elif "watch" in query:
            self.watch(namespace, int(query["resourceVersion"]))
        else:
            self.reply(200, server.page(namespace, int(query.get("continue", 0)), int(query["limit"])))

    def reply(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Location", "/elsewhere")
        self.end_headers()
        self.wfile.write(body)

    def watch(self, namespace, version):
        server, lines = self.server, queue.SimpleQueue()
        with server.lock:
            for line in (line for after, its, line in server.history if after > version and namespace in ("", its)):
                lines.put(line)
            server.watches.append((namespace, lines))
        self.send_response(200)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        while line := lines.get():
            self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
        self.wfile.write(b"0\r\n\r\n")


class ReplayServer(http.server.ThreadingHTTPServer):
    """`answers[NAMESPACE]`, with "" for all, replaces the answers to new requests: a status, a body, or "silence".

    With a `token` it refuses others. With a Secure it has that certificate. `options` are for a registry.
    It has only labelled slices, and `requests` has only the requests for those.
    """

    def __init__(self, cluster, secure=None, ip="127.0.0.1"):
        self.address_family = socket.AF_INET6 if ":" in ip else socket.AF_INET
        super().__init__((ip, 0), Handler)
        self.lock, self.closed = threading.Lock(), threading.Event()
        self.slices, self.history, self.version = {}, [], 1
        self.answers, self.token, self.requests, self.watches = {}, None, [], []
        if secure:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(secure.registry_dir / "cert.pem", secure.registry_dir / "key.pem")
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.port = self.server_address[1]
        self.url = f"{'https' if secure else 'http'}://{f'[{ip}]' if ':' in ip else ip}:{self.port}"
        self.options = ("-kubernetes", self.url, *(("-kubernetes-ca-file", secure.ca) if secure else ()))
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        for step in (self.server_close, self.end_watches, self.closed.set, self.shutdown):
            cluster.defer(step)

    def handle_error(self, *_):
        """The registry closes connections at any time."""

    def page(self, namespace, start, limit):
        with self.lock:
            items = [item for (its, _), item in sorted(self.slices.items()) if namespace in ("", its)]
            more = {"continue": str(start + limit)} if start + limit < len(items) else {}
            return json.dumps(
                {
                    "kind": "EndpointSliceList",
                    "metadata": {"resourceVersion": str(self.version)} | more,
                    "items": items[start : start + limit],
                }
            ).encode()

    def put(self, item, kind="MODIFIED", is_announced=True):
        with self.lock:
            self.version += 1
            metadata = item["metadata"]
            metadata["resourceVersion"] = str(self.version)
            key = metadata["namespace"], metadata["name"]
            self.slices[key] = item
            if kind == "DELETED":
                del self.slices[key]
            if is_announced:
                line = json.dumps({"type": kind, "object": item}).encode() + b"\n"
                self.history.append((self.version, key[0], line))
                for lines in (lines for namespace, lines in self.watches if namespace in ("", key[0])):
                    lines.put(line)

    def end_watches(self, last=b""):
        """Ends the open watches cleanly, after sending `last`."""
        with self.lock:
            for _, lines in self.watches:
                lines.put(last)
                lines.put(b"")
            self.watches = []

    def await_watches(self, count=1):
        until(lambda: len(self.watches) >= count, "the registry watches")

    @contextlib.contextmanager
    def answering(self, answer, namespace=""):
        self.answers[namespace] = answer
        self.end_watches()
        yield
        del self.answers[namespace]
