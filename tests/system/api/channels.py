# SPDX-License-Identifier: MIT
"""Calls through real gRPC clients. Each channel is a process: see clients/README.md."""
import itertools
import json
import queue
import subprocess
import sys
import threading
from base64 import b64decode, b64encode
from pathlib import Path
from typing import NamedTuple

from google.protobuf import descriptor_pb2, json_format, message_factory

import cluster

SOURCES = Path(__file__).resolve().parent / "clients"
BUILT = cluster.BUILD / "grpc-clients"
CLIENTS = {
    "grpc-go": [BUILT / "grpc_go"],
    "grpcio": [sys.executable, SOURCES / "grpcio.py"],
    "grpc-js": ["node", BUILT / "grpc_js.mjs"],
    "connect-node": ["node", BUILT / "connect_node.mjs"],
}
CODES = """OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED
    RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS
    UNAUTHENTICATED""".split()
V1 = "/regfast.v1.Registry/"
HEALTH = "/grpc.health.v1.Health/"
PATIENCE_S = 60
TIMEOUT_MS = 600_000  # of a call that must not time out

subprocess.run([SOURCES / "build", BUILT], check=True)
FILES = descriptor_pb2.FileDescriptorSet.FromString((BUILT / "services.desc").read_bytes()).file
MESSAGES = message_factory.GetMessages(FILES)
METHODS = {"/" + f"{file.package}.{service.name}/{method.name}".lstrip("."): method
           for file in FILES for service in file.service for method in service.method}


class Status(NamedTuple):
    code: str
    text: str = ""


def describe(path):
    """A method that does not exist gets the messages of /R/Match."""
    return METHODS.get(path, METHODS["/R/Match"])


def encode(path, request):
    """`request` is a dictionary of fields, or bytes to send as they are."""
    if isinstance(request, bytes):
        return request
    return MESSAGES[describe(path).input_type[1:]](**request).SerializeToString()


class Call:
    def __init__(self, path, lines):
        self.reply_type = MESSAGES[describe(path).output_type[1:]]
        self.lines = lines
        self.stale = None  # known at the end

    def next(self):
        """The next reply, as a dictionary without its empty fields. After the last one: the Status."""
        line = self.lines.get(timeout=PATIENCE_S)
        if "reply" in line:
            reply = self.reply_type.FromString(b64decode(line["reply"]))
            return json_format.MessageToDict(reply, preserving_proto_field_name=True)
        self.stale = line["stale"]
        return Status(CODES[line["code"]], line["text"])

    def result(self):
        """The only reply, or the Status of a call that failed."""
        first = self.next()
        if isinstance(first, Status):
            return first
        status = self.next()
        return first if status == Status("OK") else status

    def end(self):
        """Skips the replies, and returns the Status."""
        while not isinstance(item := self.next(), Status):
            pass
        return item


class Channel:
    """Any thread may start calls."""

    def __init__(self, cleanup, client, *addrs, **settings):
        self.client = client
        self.name = " ".join([client, *(f"{name}={value}" for name, value in settings.items())])
        argument = json.dumps({"addrs": addrs, "policy": "pick_first", **settings})
        self.process = subprocess.Popen([*CLIENTS[client], argument], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.ids = itertools.count()
        self.queues = {}
        self.lock = threading.Lock()
        threading.Thread(target=self.read, daemon=True).start()
        cleanup(self.close)

    def read(self):
        with self.process.stdout as output:
            for text in output:
                if text.endswith(b"\n"):  # close() may cut the last line
                    line = json.loads(text)
                    self.queues[line["id"]].put(line)

    def close(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()

    def send(self, **fields):
        """Writes one line to the client. Returns the queue that gets the lines of its answer."""
        with self.lock:
            number = next(self.ids)
            self.queues[number] = queue.SimpleQueue()
            self.process.stdin.write(json.dumps({"id": number, **fields}).encode() + b"\n")
            self.process.stdin.flush()
        return self.queues[number]

    def start(self, path, *requests, timeout_ms=TIMEOUT_MS):
        return Call(path, self.send(method=path, stream=describe(path).server_streaming, timeout_ms=timeout_ms,
                                    requests=[b64encode(encode(path, request)).decode() for request in requests]))

    def ask(self, path, request, **options):
        return self.start(path, request, **options).result()


def all_clients(cleanup, addr, **settings):
    return [Channel(cleanup, client, addr, **settings) for client in CLIENTS]
