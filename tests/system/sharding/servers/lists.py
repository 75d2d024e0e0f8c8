# SPDX-License-Identifier: MIT
"""lists.py MODE PORT - a server for regfast-proxy whose handlers read a list, work for a while, and write it back.

POST /?room=KEY&item=ITEM&work=SECONDS appends an item, and returns the list. The mode delay keeps the lists in files,
carry keeps them in memory, and move saves and unloads them shortly after each write. Like most servers, this one
finishes a handler whose connection has been closed.
"""

import contextlib
import json
import os
import signal
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

MODE, PORT = sys.argv[1:]
memory = {}
key_locks = {}
store_lock = threading.Lock()


def save_all():
    with store_lock:
        for key in list(memory):
            Path(f"{key}.list").write_text(memory[key])
            del memory[key]


def load(key):
    path = Path(f"{key}.list")
    with store_lock:
        return memory.get(key) or (path.read_text() if path.exists() else "")


def append(key, item, seconds):
    deadline = time.monotonic() + seconds
    with key_locks.setdefault(key, threading.Lock()):
        items = f"{load(key)} {item}"
        time.sleep(max(deadline - time.monotonic(), 0))
        with store_lock:
            memory[key] = items
        if MODE == "delay":
            save_all()
        elif MODE == "move":
            threading.Timer(0.3, save_all).start()
    return items


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def reply(self, status, text=""):
        with contextlib.suppress(ConnectionError):
            self.send_response(status)
            self.end_headers()
            self.wfile.write(text.encode())

    def serve(self):
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        match self.command, url.path:
            case "POST", "/":
                self.reply(200, append(query["room"], query["item"], float(query["work"])))
            case "GET", "/.regfast/keys":
                self.reply(200, json.dumps(list(memory)))
            case "GET", "/.regfast/state":
                self.reply(200, memory[query["key"]])
            case "PUT", "/.regfast/state":
                memory[query["key"]] = self.rfile.read(int(self.headers["Content-Length"])).decode()
                self.reply(204)
            case "DELETE", "/.regfast/state":
                memory.pop(query["key"], None)
                self.reply(204)

    do_GET = do_POST = do_PUT = do_DELETE = serve


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
ThreadingHTTPServer.request_queue_size = 512
ThreadingHTTPServer(("127.0.0.1", int(PORT)), Handler).serve_forever()
