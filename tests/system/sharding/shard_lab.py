# SPDX-License-Identifier: MIT
"""Runs client/examples/shard with a real Redis."""

import contextlib
import re
import secrets
import socket
import subprocess
import sys
import time

import pytest
from harness import TIMEOUT_S, TOP, need, run, until
from shard_history import Operation

SOURCES = TOP / "client/examples/shard"
FENCE = ("tonumber(token) < tonumber(highest or 0)", "claim ~= latest")


def program(cluster):
    """The command and the options of Cluster.start. Python needs a build without sanitizers."""
    pytest.importorskip("redis")
    env = {"PYTHONPATH": TOP / "client/python", "REGFAST_LIBRARY": cluster.build.dir / "client/libregfast.so"}
    return [sys.executable, "-B", SOURCES / "shard.py"], {"env": env}


def request_id(life_s=600):
    return f"{int(time.time()) + life_s}-{secrets.token_hex(8)}"


def ask(addr, request, host=None):
    """Sends a line to a worker, and returns its reply, or "" if there is none."""
    ip, port = addr.split(":")
    with host.socket() if host else socket.socket() as connection, contextlib.suppress(OSError):
        connection.settimeout(TIMEOUT_S)
        connection.connect((ip, int(port)))
        connection.sendall(request.encode() + b"\n")
        with connection.makefile() as file:
            return file.readline().rstrip("\n")
    return ""


class Store:
    def __init__(self, cluster, host=None):
        need("redis-server", "redis-cli")
        self.cluster, self.host = cluster, host
        self.ip, self.port = (host.ip, 6379) if host else (cluster.ip, cluster.reserve_port())
        self.addr = f"{self.ip}:{self.port}"
        self.start()
        self.load()

    def start(self, *options):
        self.process = self.cluster.start(
            "redis-server",
            "--bind",
            self.ip,
            "--port",
            self.port,
            "--protected-mode",
            "no",
            "--dir",
            self.cluster.dir,
            "--save",
            "",
            "--appendonly",
            "yes",
            "--appendfsync",
            "always",
            *options,
            host=self.host,
        )
        self.process.wait_for("Ready to accept connections")

    def cli(self, *arguments, **options):
        command = ("redis-cli", "-h", self.ip, "-p", self.port, *arguments)
        return (self.host.run if self.host else run)(*command, **options).stdout.strip()

    def load(self, without=()):
        """Loads shard.lua. The conditions in `without` never hold."""
        source = (SOURCES / "shard.lua").read_text()
        for condition in without:
            assert source.count(f"if {condition} then") == 1, condition
            source = source.replace(f"if {condition} then", "if false then")
        assert self.cli("-x", "function", "load", "replace", input=source) == "shard"

    def value(self, key):
        return int(self.cli("hget", f"counter:{key}", "value") or 0)


class Router:
    def __init__(self, cluster, registries, host=None):
        command, options = program(cluster)
        self.process = cluster.start(
            *command,
            registries,
            name="router",
            host=host,
            **options,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
        )
        self.host = host
        cluster.enter(self.process.popen.stdin)
        cluster.enter(self.process.popen.stdout)

    def send(self, line):
        self.process.popen.stdin.write(line.encode() + b"\n")

    def receive(self):
        return self.process.popen.stdout.readline().decode().rstrip("\n")

    def ask(self, line):
        self.send(line)
        return self.receive()

    def operate(self, key, amount):
        """Returns an Operation, also if the router dies."""
        began, reply = time.monotonic(), ""
        with contextlib.suppress(BrokenPipeError):
            reply = self.ask(key if amount is None else f"{key} {amount}")
        confirmed = re.fullmatch(rf"{key} (\d+) \S+", reply)
        assert confirmed or not reply or reply.startswith(f"{key} unknown ("), reply
        return Operation(key, amount, confirmed and int(confirmed[1]), began, time.monotonic())


def start_worker(cluster, registries, name, store, host=None):
    command, options = program(cluster)
    return cluster.start(
        *command, registries, name, host.ip if host else cluster.ip, store, name=name, host=host, **options
    )


def await_ring(registry, *names):
    """Waits until exactly these workers own keys, under a token."""
    __tracebackhide__ = True

    def has_settled():
        group = registry.get("/v1/groups/shard")
        return group.get("fencing_token") and {m["id"] for m in group["members"] if m.get("in_ring")} == set(names)

    until(has_settled, f"{registry.id} has a token for {names}")
