# SPDX-License-Identifier: MIT
"""Builds and starts the Spring Boot applications in client/java/examples."""

import collections
import contextlib
import fcntl
import functools
import hashlib
import http.client
import json
import os
import re
import shutil
import signal
import threading
import time
from pathlib import Path

import pytest
from harness import TOP, Process, until
from harness.java import JVM, ROOT, maven

START_S = 300  # several JVMs start at once on a busy machine

# A process that gets no CPU for longer than a drain delay, or than a refusal is repeated, does fail requests.
MARKS = [pytest.mark.full, pytest.mark.unsanitized, pytest.mark.timeout(3600)]


@functools.cache
def built(build):
    """Returns a copy of client/java in which Maven has run. Other tests are using the classes in the original."""
    copy = build.dir / "spring"
    files = sorted(path.relative_to(ROOT) for path in ROOT.rglob("*") if path.is_file())
    files = [path for path in files if not {"target", "test"} & set(path.parts)]
    digest = hashlib.sha256(b"".join(bytes(path) + (ROOT / path).read_bytes() for path in files)).hexdigest()
    with (build.dir / "spring.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        stamp = copy / "digest"
        if stamp.exists() and stamp.read_text() == digest:
            return copy
        stamp.unlink(missing_ok=True)
        for old in (*copy.glob("*/src"), *copy.glob("examples/*/src")):
            shutil.rmtree(old)
        for path in files:
            (copy / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / path, copy / path)
        maven("--quiet", "-Pexamples", "-Dmaven.test.skip", "package", cwd=copy)
        stamp.write_text(digest)
    return copy


def class_path(build, example):
    target = built(build) / f"examples/{example}/target"
    return [str(target / "classes"), *(target / "classpath.txt").read_text().split(os.pathsep)]


def properties(text):
    return dict(re.findall(r"(?m)^([^#=\n]+)=(.*)$", text))


def request(connection, method, path, key=None, body=None, headers=None):
    """Returns the http.client.HTTPResponse, with its body in `text`."""
    headers = {"Content-Type": "text/plain"} | ({"Regfast-Key": key} if key else {}) | (headers or {})
    connection.request(method, path, body, headers)
    response = connection.getresponse()
    response.text = response.read().decode()
    return response


class Application(Process):
    """`start` makes one. `port` is that of its web server, or else of its gRPC server."""

    def ready(self):
        """Waits until it serves."""
        self.wait_for("ReadinessState changed to ACCEPTING_TRAFFIC", START_S)
        ports = re.findall(r"started on port (\d+)", self.output()) or re.findall(
            r"Server started.*\]:(\d+)", self.output()
        )
        self.port = int(ports[0])
        return self

    def connect(self):
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)

    def request(self, *arguments, **options):
        with contextlib.closing(self.connect()) as connection:
            return request(connection, *arguments, **options)

    def get(self, path):
        return json.loads(self.request("GET", path).text)

    def metric(self, name, tag=None):
        return self.get(f"/actuator/metrics/{name}" + (f"?tag={tag}" if tag else ""))["measurements"][0]["value"]

    def stop(self, number=signal.SIGTERM):
        """A JVM that has run its shutdown hooks exits with 128 and the number of the signal."""
        self.send_signal(number)
        assert self.wait() == 128 + number


def start(cluster, example, settings, jars=lambda jars: jars, jvm=JVM, **options):
    """Starts an example on free ports, without waiting. `settings` are properties, and `jars` changes its class path."""
    defaults = {
        "server.port": 0,
        "spring.grpc.server.port": 0,
        "spring.main.banner-mode": "off",
        "logging.level.org.springframework.boot.availability": "debug",
    }
    path = os.pathsep.join(jars(class_path(cluster.build, example)))
    arguments = [f"--{name}={value}" for name, value in (defaults | settings).items()]
    return cluster.start(
        *jvm, "-cp", path, "example.Application", *arguments, name=example, kind=Application, **options
    )


def await_member(registry, group, name, application):
    """Waits until the registry has this very process in the ring."""
    application.ready()

    def is_listed():
        assert application.running()
        member = registry.members(group).get(name, {})
        return member.get("in_ring") and member["addr"].endswith(f":{application.port}")

    until(is_listed, f"{name} is in the ring")
    return application


def owner(registry, group, key):
    return registry.get(f"/v1/match/{group}/{key}")["id"]


def keys_of(registry, group, name, count=1):
    keys = (key for number in range(100_000) if owner(registry, group, key := f"user-{number}") == name)
    return [next(keys) for _ in range(count)]


class Load:
    """Sends POST requests, which no client repeats by itself, to `target`. `next_request(number)` gives path and key."""

    def __init__(self, target, next_request, per_second, threads=4):
        self.target, self._next_request, self._interval = target, next_request, threads / per_second
        self.replies, self.failures, self.slowest = [], [], 0
        self._ended = threading.Event()
        self._threads = [threading.Thread(target=self._send, args=(first, threads)) for first in range(threads)]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._ended.set()
        for thread in self._threads:
            thread.join()

    def _send(self, number, step):
        target = connection = None
        while not self._ended.is_set():
            began = time.monotonic()
            if target is not self.target:
                target = self.target
                connection = target.connect()
            path, key = self._next_request(number)
            try:
                reply = request(connection, "POST", path, key)
                if reply.status == 200:
                    self.replies.append((key, reply.text))
                else:
                    self.failures.append(f"{reply.status} {reply.text}")
            except (OSError, http.client.HTTPException) as error:
                self.failures.append(repr(error))
                connection.close()
            number += step
            self.slowest = max(self.slowest, time.monotonic() - began)
            self._ended.wait(began + self._interval - time.monotonic())

    def await_total(self, count):
        until(lambda: self.failures or len(self.replies) >= count, f"{count} requests have succeeded", seconds=900)
        assert not self.failures, collections.Counter(self.failures)

    def await_more(self, count):
        self.await_total(len(self.replies) + count)

    def await_reply_from(self, application):
        first = len(self.replies)
        until(
            lambda: self.failures or any(text.split()[0] == str(application.pid) for _, text in self.replies[first:]),
            f"{application.name} gets requests",
        )
        assert not self.failures, collections.Counter(self.failures)


def guide_blocks(language, section="Move from Eureka"):
    page = (TOP / "docs/guides/spring.md").read_text(encoding="utf-8").split(f"\n## {section}\n")[1].split("\n## ")[0]
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```", page)


def without(prefix):
    """A value of `jars` that leaves out the jars whose names begin so."""
    return lambda jars: [jar for jar in jars if not Path(jar).name.startswith(prefix)]
