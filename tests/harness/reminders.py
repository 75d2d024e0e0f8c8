# SPDX-License-Identifier: MIT
"""A group of client/examples/reminders.py with its directory, for the tests of regfast.saving."""

import contextlib
import http.client
import importlib
import json
import os
import signal
import sys

from .cluster import TOP
from .handover import SECRET
from .process import TIMEOUT_S, run, until

EXAMPLES = TOP / "client/examples"
FAULTY = TOP / "tests/system/sharding/faulty_saver.py"
LONG_S = 300
DAY_S = 86400
OLD, NEW = {"due": None, "version": 1}, {"due": None, "version": 2}
VALUES = {f"key-{number}": OLD for number in range(30)}
STOPPED = 0, -signal.SIGTERM  # Newer versions of uvicorn raise the signal again.


class Group:
    """The members a to d of reminders.py."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.format = importlib.import_module("regfast.saving._format")
        self.registry = cluster.registry(
            "-allow-leases", "-workers", 1, "-busy-poll", 0, "-data-dir", cluster.dir / "registry", warm=True
        )
        self.addrs = {name: f"{cluster.ip}:{cluster.reserve_port()}" for name in "abcd"}
        self.directory = cluster.dir / "shared"
        self.directory.mkdir()
        (self.directory / "lock").touch()

    def start(self, name, directory=None, example="reminders.py", wrapper=(), **faults):
        """faulty_saver.py describes the faults."""
        program = [FAULTY, EXAMPLES / example] if faults else [EXAMPLES / example]
        arguments = name, self.addrs[name], self.registry.addr, directory or self.directory
        env = {"HANDOVER_SECRET": SECRET, "RESUME": self.cluster.dir / "resume"} | faults
        member = self.cluster.start(*wrapper, sys.executable, "-B", *program, *arguments, name=name, env=env)
        member.addr = self.addrs[name]
        return member

    def start_together(self, names="abc"):
        return [ready(member) for member in [self.start(name) for name in names]]

    def resume(self):
        (self.cluster.dir / "resume").touch()

    def delete(self, name):
        instance = self.registry.members("reminders")[name]["instance"]
        assert self.registry.write("DELETE", f"/v1/groups/reminders/members/{name}?instance={instance}").status == 200

    def write(self, name, values, in_doubt=False):
        """Adds values to a file. A key is text or bytes."""
        file = self.directory / "saved" / name
        file.parent.mkdir(exist_ok=True)
        entries = list(self.format.read_entries(file)) if file.exists() else []
        entries += [(os.fsencode(key), json.dumps(value).encode(), in_doubt) for key, value in values.items()]
        parts = ([(key, value) for key, value, mark in entries if mark == part] for part in (False, True))
        with file.open("wb") as output:
            self.format.write_values(output, *parts)
        return file

    def saved(self, in_doubt=False):
        entries = [entry for file in self.directory.glob("saved/*.map") for entry in self.format.read_entries(file)]
        pairs = [(os.fsdecode(key), json.loads(value)) for key, value, mark in entries if mark == in_doubt]
        assert len(pairs) == len(dict(pairs)), "a key is repeated"
        return dict(pairs)

    def contents(self):
        return {path: path.is_file() and path.read_bytes() for path in self.directory.rglob("*")}

    def command(self, *arguments, code=0, **faults):
        program = FAULTY if faults else "-m"
        return run(sys.executable, "-B", program, "regfast.saving", self.directory, *arguments, code=code, env=faults)

    def refused_start(self, **options):
        """Returns the last line of a member that does not start."""
        member = self.start("a", **options)
        assert member.wait() == 1 and "Traceback" not in member.log(), member.log()
        return member.log().splitlines()[-1]

    def assert_blocked(self, reason, **options):
        error = self.refused_start(**options)
        assert reason in error and f"{sys.executable} -m regfast.saving {self.directory} list" in error, error


def exchange(addr, method, path):
    """Returns the status and the body. The status is 0 for a closed port, and None for a broken connection."""
    with contextlib.closing(http.client.HTTPConnection(addr, timeout=TIMEOUT_S)) as connection:
        try:
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read()
        except ConnectionRefusedError:
            return 0, None
        except ConnectionError, http.client.HTTPException:
            return None, None


def request(member, method, path):
    """Returns the body of a successful response, or None."""
    status, body = exchange(member.addr, method, path)
    return body if status == 200 else None


def at_owner(members, method, path):
    return until(lambda: next(filter(None, (request(member, method, path) for member in members)), None))


def put(members, keys):
    return {key: json.loads(at_owner(members, "PUT", f"/{key}?{DAY_S}")) for key in keys}


def served(members, keys):
    """Has the first successful answer for each key."""
    return {key: json.loads(at_owner(members, "GET", f"/{key}")) for key in keys}


def ready(member, path="/"):
    until(lambda: request(member, "GET", path) or not member.running(), "the member is ready", LONG_S)
    assert member.running(), member.log()
    return member


def stop(*members):
    for member in members:
        member.terminate()
    for member in members:
        assert member.wait(LONG_S) in STOPPED


def stop_in_turn(*members):
    for member in members:
        stop(member)
