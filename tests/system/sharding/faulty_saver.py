# SPDX-License-Identifier: MIT
"""Runs a program that uses client/examples/saving.py, with the faults that its environment selects:

KILL_AT=STEP:N   It is killed before the Nth call of a step. It first prints "lost KEY VALUE" for each unsaved value.
HOLD_AT=STEP:N   It prints "holding" before that call, and waits until the file $RESUME exists.
TTL=SECONDS      It registers with this TTL.
GRACE=SECONDS    It stays listed for this time after a kill.
MESSAGES=N       Each value of reminders.py is stored with this many short messages.
BAD_KEY=1        The value of reminders.py with the due time 1e12 cannot be decoded once it is stored.
NO_INSTALL=FILE  It refuses arriving values while the file exists.
QUIET=1          It does not configure logging.

It prints each call of the steps `fsync` and `rename`.
"""

import base64
import collections
import fcntl
import functools
import json
import logging
import os
import runpy
import signal
import sys
import time
from pathlib import Path

import regfast

sys.argv.pop(0)
sys.path[0] = str(Path(sys.argv[0]).parent)
calls = collections.Counter()
maps = []


def say(*words):
    os.write(1, f"{' '.join(words)}\n".encode())


def die():
    for values in maps:
        text = "".join(file.read_text() for file in Path(sys.argv[-1]).glob("saved/*"))
        saved = {json.loads(line)["key"] for line in text.split("\n") if line.endswith("}")}
        for key in values._store.keys():
            if key.decode() not in saved:
                say("lost", key.decode(), values._store.get(key).decode())
    os.kill(os.getpid(), signal.SIGKILL)


def intercept(owner, name, step):
    function = getattr(owner, name)

    def call(*arguments, **options):
        calls[step] += 1
        if os.environ.get("KILL_AT") == f"{step}:{calls[step]}":
            die()
        if os.environ.get("HOLD_AT") == f"{step}:{calls[step]}":
            say("holding")
            while not os.path.exists(os.environ["RESUME"]):
                time.sleep(0.05)
        if step == "fsync":
            say(step, os.readlink(f"/proc/self/fd/{arguments[0]}"))
        elif step == "rename":
            say(step, str(arguments[1]))
        return function(*arguments, **options)

    setattr(owner, name, call)


class Map(regfast.Map):
    def __init__(self, encode, decode, **options):
        lines = [{"from": "alice", "text": "hello"}] * int(os.environ.get("MESSAGES", 0))
        super().__init__(
            (lambda value: encode(value | {"lines": lines})) if lines else encode,
            (lambda data: decode(data.replace(b"1000000000000.0", b"?"))) if "BAD_KEY" in os.environ else decode,
            **options,
        )
        maps.append(self)

    def _install(self, key, value):
        if os.path.exists(os.environ.get("NO_INSTALL", "")):
            raise ValueError("the test refuses this value")
        super()._install(key, value)


regfast.Map = Map
regfast.register = functools.partial(
    regfast.register, ttl=int(os.environ.get("TTL", 30)), close_grace=int(os.environ.get("GRACE", 0))
)
if "QUIET" in os.environ:
    logging.basicConfig = lambda **_: None
intercept(Map, "__init__", "import")
intercept(fcntl, "lockf", "lock")
intercept(os, "fsync", "fsync")
intercept(os, "rename", "rename")
intercept(base64, "b64encode", "save")
intercept(Map, "update", "restore")
intercept(regfast, "register", "register")
runpy.run_path(sys.argv[0], run_name="__main__")
