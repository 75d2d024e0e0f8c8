# SPDX-License-Identifier: MIT
"""Calls through real gRPC clients: grpc-go from Debian, grpcio from PyPI, and grpc-js and connect-node from npm.

Each channel is a process that runs a program in clients/. Its only argument is a JSON object:

    addrs          the registries; connect-node uses the first
    policy         pick_first or round_robin
    tls            true to connect with TLS
    ca_file, name  the CA and the name to verify, instead of `tls`; not for connect-node
    token_file     its token goes with each call; not for connect-node
    window         makes grpc-go keep this flow-control window of a stream, in bytes
    connect, http  makes connect-node use the Connect protocol: "json" or "proto", over HTTP "1.1" or "2"

Each line of input starts a call, and calls run concurrently. Messages are protobuf in base64.

    in   {"id":1,"method":"/R/Match","requests":["CgN3ZWI="],"stream":false,"timeout_ms":5000}
    out  {"id":1,"reply":"CgV3ZWItMQ=="}               for each reply
    out  {"id":1,"code":0,"text":"","stale":false}     at the end

The Go program also accepts `group` and `keys`. It then matches each key with the code generated from r.proto, and
prints `owners`.

The fixture `clients` compiles the Go program and installs package-lock.json, once per build. To change a version, edit
package.json and run `npm install --package-lock-only --omit-lockfile-registry-resolved`.
"""

import fcntl
import hashlib
import itertools
import json
import queue
import shutil
import subprocess
import sys
import threading
import time
from base64 import b64decode, b64encode
from pathlib import Path
from typing import NamedTuple

import pytest
from harness import TIMEOUT_S, TOP, need, run

SOURCES = Path(__file__).resolve().parent / "clients"
CLIENTS = "grpc-go", "grpcio", "grpc-js", "connect-node"
CODES = """OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED
    RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS
    UNAUTHENTICATED""".split()
V1 = "/regfast.v1.Registry/"
HEALTH = "/grpc.health.v1.Health/"
TIMEOUT_MS = 600_000  # of a call that must not time out


class Status(NamedTuple):
    code: str
    text: str = ""


def build_clients(built):
    """Compiles and installs the clients, unless their sources are unchanged. Processes may call it concurrently."""
    protos = TOP / "net/api/grpc"
    sources = sorted(path for pattern in ("*.go", "*.json", "*.mjs", "*.proto") for path in SOURCES.glob(pattern))
    digest = hashlib.sha256(
        b"".join(path.read_bytes() for path in [*sources, protos / "regfast.proto", Path(__file__)])
    )
    stamp = built / "built"
    built.mkdir(exist_ok=True)
    with (built / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if stamp.exists() and stamp.read_text() == digest.hexdigest():
            return
        stamp.unlink(missing_ok=True)
        for path in sources:
            shutil.copy(path, built)
        options = {"cwd": built, "timeout": 600}
        run(
            "protoc",
            "-I.",
            f"-I{protos}",
            "-I/usr/share/grpc-proto",
            "--descriptor_set_out=services.desc",
            "r.proto",
            "regfast.proto",
            "grpc/health/v1/health.proto",
            "grpc/reflection/v1/reflection.proto",
            "grpc/reflection/v1alpha/reflection.proto",
            **options,
        )
        run(
            "protoc",
            "--plugin=/usr/bin/protoc-gen-go",
            "--go_out=plugins=grpc,import_path=main:.",
            "r.proto",
            **options,
        )
        run(
            "go",
            "build",
            "-ldflags=-s -w",
            "-o",
            "grpc_go",
            "grpc_go.go",
            "r.pb.go",
            **options,
            env={"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOFLAGS": ""},
        )
        run(
            "npm",
            "ci",
            "--ignore-scripts",
            "--no-audit",
            "--no-fund",
            "--no-update-notifier",
            "--prefer-offline",
            **options,
        )
        stamp.write_text(digest.hexdigest())


class Clients:
    """The fixture `clients`. `files` are the descriptors of all services."""

    def __init__(self, build):
        need("protoc", "protoc-gen-go", "go", "node", "npm")
        pytest.importorskip("grpc")
        descriptor_pb2 = pytest.importorskip("google.protobuf.descriptor_pb2")
        message_factory = pytest.importorskip("google.protobuf.message_factory")
        self.json_format = pytest.importorskip("google.protobuf.json_format")
        built = build.dir / "grpc-clients"
        build_clients(built)
        self.commands = {
            "grpc-go": [built / "grpc_go"],
            "grpcio": [sys.executable, SOURCES / "grpcio.py"],
            "grpc-js": ["node", built / "grpc_js.mjs"],
            "connect-node": ["node", built / "connect_node.mjs"],
        }
        self.files = descriptor_pb2.FileDescriptorSet.FromString((built / "services.desc").read_bytes()).file
        self.messages = message_factory.GetMessages(self.files)
        self.methods = {
            "/" + f"{file.package}.{service.name}/{method.name}".lstrip("."): method
            for file in self.files
            for service in file.service
            for method in service.method
        }

    def describe(self, path):
        """A method that does not exist gets the messages of /R/Match."""
        return self.methods.get(path, self.methods["/R/Match"])

    def encode(self, path, request):
        """`request` is a dictionary of fields, or bytes to send as they are."""
        if isinstance(request, bytes):
            return request
        return self.messages[self.describe(path).input_type[1:]](**request).SerializeToString()

    def decode(self, path, data):
        """A reply, as a dictionary without its empty fields."""
        reply = self.messages[self.describe(path).output_type[1:]].FromString(data)
        return self.json_format.MessageToDict(reply, preserving_proto_field_name=True)

    def channel(self, cluster, client, *addrs, **settings):
        """`client` is one of CLIENTS. The channel ends with the cluster."""
        return Channel(self, cluster, client, addrs, settings)

    def all_channels(self, cluster, addr):
        return [self.channel(cluster, client, addr) for client in CLIENTS]


class Call:
    def __init__(self, clients, path, lines):
        self.clients, self.path, self.lines = clients, path, lines
        self.stale = None  # known at the end

    def next(self):
        """The next reply other than a heartbeat, decoded. After the last one: the Status."""
        deadline = time.monotonic() + TIMEOUT_S
        while (item := self.next_message()) == {"heartbeat": True}:
            assert time.monotonic() < deadline, f"{self.path}: only heartbeats for {TIMEOUT_S} s"
        return item

    def next_message(self):
        line = self.lines.get(timeout=TIMEOUT_S)
        if "reply" in line:
            return self.clients.decode(self.path, b64decode(line["reply"]))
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

    def __init__(self, clients, cluster, client, addrs, settings):
        self.clients, self.client = clients, client
        self.name = " ".join([client, *(f"{name}={value}" for name, value in settings.items())])
        argument = json.dumps({"addrs": addrs, "policy": "pick_first", **settings})
        self.process = cluster.start(
            *clients.commands[client], argument, name=client, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        cluster.defer(self.process.popen.stdin.close)
        self.ids = itertools.count()
        self.queues = {}
        self.lock = threading.Lock()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        with self.process.popen.stdout as output:
            for text in output:
                if text.endswith(b"\n"):  # killing the client may cut the last line
                    line = json.loads(text)
                    self.queues[line["id"]].put(line)

    def send(self, **fields):
        """Writes one line to the client. Returns the queue that gets the lines of its answer."""
        with self.lock:
            number = next(self.ids)
            self.queues[number] = queue.SimpleQueue()
            self.process.popen.stdin.write(json.dumps({"id": number, **fields}).encode() + b"\n")
            self.process.popen.stdin.flush()
        return self.queues[number]

    def start(self, path, *requests, timeout_ms=TIMEOUT_MS):
        encoded = [b64encode(self.clients.encode(path, request)).decode() for request in requests]
        return Call(
            self.clients,
            path,
            self.send(
                method=path,
                stream=self.clients.describe(path).server_streaming,
                timeout_ms=timeout_ms,
                requests=encoded,
            ),
        )

    def ask(self, path, request, **options):
        return self.start(path, request, **options).result()
