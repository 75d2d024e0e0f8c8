# SPDX-License-Identifier: MIT
"""notes.py PORT - a server for regfast-proxy that keeps a text for each key, and fails on request.

POST /notes appends to the key's text, and returns it. PUT /fault?WHAT=HOW makes `list`, `GET`, `PUT`, `DELETE` or `health`
fail by `error`, `garbage` or `hang`. With `late`, they succeed once the fault is removed, and so does POST /slow-notes with
`write=late`. GET also fails by `missing` and `huge`. With `pace=SECONDS`, a state takes that long to send or to receive, and is
sent without a length. With `key=PREFIX`, the faults of the state's hooks apply only to those keys. With `save=SECONDS`, the
server needs that long to exit.

Other paths are in `Handler.serve`.
"""

import contextlib
import hashlib
import json
import os
import signal
import socket
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

notes, faults, listeners = {}, {}, []


def listen(host):
    """Opens the server's port at a further address."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    return socket.create_server((host, int(sys.argv[1])), family=family)


def paced_pieces(size, seconds, count=100):
    for number in range(count if size else 0):
        time.sleep(seconds / count)
        yield size * number // count, size * (number + 1) // count


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def reply(self, status, text=""):
        self.send_response(status)
        self.send_header("Content-Length", len(text.encode()))
        self.end_headers()
        self.wfile.write(text.encode())

    def fails(self, what):
        fault = faults.get(what)
        if fault == "late":
            print(f"server: {what} is waiting", flush=True)
        while faults.get(what) in ("hang", "late"):
            time.sleep(0.1)
        if fault == "late":
            return False
        if fault == "huge":
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % (2 << 30))
        elif fault:
            self.reply(*{"garbage": (200, "Welcome"), "missing": (404, "")}.get(fault, (500, "[]")))
        return fault

    def send_slowly(self, state, seconds):
        self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n")
        for start, end in paced_pieces(len(state), seconds):
            self.wfile.write(state[start:end])
        self.close_connection = True

    def stream(self, piece, pause):
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
        while True:
            self.wfile.write(piece)
            time.sleep(pause)

    def echo(self):
        self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        for line in self.rfile:
            if line == b"close\n":
                break
            self.wfile.write(line)
        else:
            time.sleep(0.1)
            self.wfile.write(b"last message\n")
        self.close_connection = True

    def serve(self):
        url = urlsplit(self.path)
        query, key = dict(parse_qsl(url.query)), unquote(self.headers.get("Regfast-Proxy-Key", ""))
        is_affected = query.get("key", "").startswith(faults.get("key", ""))
        pace = float(faults["pace"]) if is_affected and "pace" in faults and url.path == "/.regfast/state" else None
        size = int(self.headers.get("Content-Length", 0))
        if pace:
            body = b"".join(self.rfile.read(end - start) for start, end in paced_pieces(size, pace))
        else:
            body = self.rfile.read(size)
        fault_names = {
            "/.regfast/keys": "list",
            "/.regfast/state": self.command,
            "/health": "health",
            "/slow-notes": "write",
        }
        if is_affected and self.fails(fault_names.get(url.path)):
            return
        match self.command, url.path:
            case "POST", "/notes" | "/slow-notes":
                notes[key] = notes.get(key, "") + body.decode()
                self.reply(200, notes[key])
            case "GET", "/write":
                notes[key] = query["text"]
                self.reply(200)
            case "GET", "/notes":
                self.reply(200 if key in notes else 404, notes.get(key, ""))
            case "GET", "/.regfast/keys":
                self.reply(200, json.dumps(list(notes)))
            case "GET", "/.regfast/state" if pace is not None:
                self.send_slowly(notes[query["key"]].encode(), pace)
            case "GET", "/.regfast/state":
                self.reply(200 if query["key"] in notes else 404, notes.get(query["key"], ""))
            case "PUT", "/.regfast/state":
                notes[query["key"]] = body.decode()
                self.reply(204)
            case "DELETE", "/.regfast/state":
                notes.pop(query["key"], None)
                self.reply(204)
            case "PUT", "/fault":
                faults.clear()
                faults.update(query)
                self.reply(204)
            case "PUT", "/fill":
                notes.update(json.loads(body))
                self.reply(204)
            case "PUT", "/listen":
                listeners.append(listen(query["host"]))
                self.reply(204)
            case _, "/events":
                self.stream(b"data: tick\n\n", float(query.get("sleep", 0.1)))
            case _, "/flood":
                self.stream(bytes(65536), 0)
            case "GET", "/socket":
                self.echo()
            case _:
                time.sleep(float(query.get("sleep", 0)))
                self.reply(
                    200,
                    json.dumps(
                        {
                            "pid": os.getpid(),
                            "notes": dict(notes),
                            "target": self.path,
                            "headers": dict(self.headers),
                            "digest": hashlib.sha256(body).hexdigest(),
                        }
                    ),
                )

    do_GET = do_POST = do_PUT = do_DELETE = serve


def stop(number, _):
    print(f"server: {signal.Signals(number).name} with {len(notes)} keys", flush=True)
    if "save" in faults:
        time.sleep(float(faults["save"]))
        print("server: saved", flush=True)
    os._exit(0)


for stop_signal in signal.SIGTERM, signal.SIGUSR1:
    signal.signal(stop_signal, stop)
ThreadingHTTPServer.request_queue_size = 512
ThreadingHTTPServer((os.environ.get("NOTES_HOST", "127.0.0.1"), int(sys.argv[1])), Handler).serve_forever()
