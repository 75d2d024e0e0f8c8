# SPDX-License-Identifier: MIT
"""Members that keep texts in the library's map, in the group "counters".

A member takes the arguments ID HOST:PORT REGISTRIES. On SIGTERM it leaves with a drain delay of 0.1 s, and exits with 0
unless it has lost state. In both cases it first prints "remaining KEY MARK VALUE" for each value that remains, where MARK is
"certain" or "doubtful". It reads these variables:

    HANDOVER_SECRET, TTL_SECONDS, TIMEOUT_SECONDS
    TASKS         It runs a task for so many keys, from "key-0" on. Each prints "task KEY", and waits for its cancellation.
    OLD_FORMAT    If this is set, its decoder fails for the value "new".
    TIMER_MILLIS  If this is set, each timer waits for one of ten connections, and uses it for so long.

The value "due MILLIS" is due at that time since 1970. Its timer prints "fired KEY NOW_MILLIS", and stores "fired". Each
line of output is flushed at once. A member serves these requests, each with the status 200 after a success:

    GET /KEY      returns the value, or an empty body. The library's middleware admits all requests with a key.
    PUT /KEY      stores the body.
    POST /KEY     appends the body to the value.
    DELETE /KEY   deletes the value, by an update.
    PUT /         stores the lines "KEY VALUE" of its body, and skips the keys of other members.
    GET /         lists the map's keys, one on each line.
    GET /ready    fails with 503 unless the member is ready.

The member in Go also prints "message" for each message of the handover that it receives.
"""

import collections
import contextlib
import http.client
import re
import sys
from pathlib import Path

from harness import until
from harness.counters import connect
from harness.go import go
from harness.java import java_program

LANGUAGES = "go", "python", "java"

Remaining = collections.namedtuple("Remaining", "key value in_doubt")


def member_command(language, directory):
    if language == "python":
        return [sys.executable, Path(__file__).parent / "servers/rooms.py"]
    if language == "java":
        return java_program("regfast.programs.Rooms")
    go("build", "-o", directory / "rooms", "./internal/testprog/rooms")
    return [directory / "rooms"]


def begin_request(member, method, key="", body=None):
    """Returns a connection for end_request."""
    connection = http.client.HTTPConnection(member.addr)
    connection.sock = connect(member)
    connection.request(method, f"/{key}", body)
    return connection


def end_request(connection):
    """Returns the body of the response, or None if the request was refused."""
    with contextlib.closing(connection):
        response = connection.getresponse()
        text = response.read().decode()
    assert response.status in (200, 421), text
    return text if response.status == 200 else None


def request(member, method, key="", body=None):
    """Repeats a request until the member admits it. Returns the body of the response."""

    def attempt():
        text = end_request(begin_request(member, method, key, body))
        return text is not None and [text]

    return until(attempt, f"{member.name} serves {key}")[0]


def store(members, values):
    for member in members:
        request(member, "PUT", body="\n".join(f"{key} {value}" for key, value in values.items()))


def listed_keys(*members):
    return sorted(key for member in members for key in request(member, "GET").split())


def remaining(*members):
    """The entries that members have printed after leaving."""
    return [
        Remaining(key, value, mark == "doubtful")
        for member in members
        for key, mark, value in re.findall(r"remaining (\S+) (certain|doubtful) (.*)\n", member.output())
    ]
