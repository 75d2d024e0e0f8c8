# SPDX-License-Identifier: MIT
"""lookups.py COMMAND... - looks up a key without a pause while the command runs. Fails if a lookup is lost."""
import collections
import json
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import regfast


def by_http():
    """A new connection each time, and no second try."""
    with urllib.request.urlopen("http://127.0.0.1:9800/v1/match/web/alice", timeout=30) as reply:
        return json.load(reply)["id"]


def by_library():
    return client.match("web", "alice").id


def repeat(lookup):
    answers, longest_s = collections.Counter(), 0
    while command.poll() is None:
        started_s = time.monotonic()
        try:
            answers[lookup()] += 1
        except Exception as error:
            answers[repr(error)] += 1
        longest_s = max(longest_s, time.monotonic() - started_s)
    print(f"{lookup.__name__} {dict(answers)}, longest {longest_s:.2f} s;", end=" ")
    return set(answers) == {"web-1"}


with regfast.Client("127.0.0.1") as client, subprocess.Popen(sys.argv[1:]) as command, ThreadPoolExecutor() as pool:
    is_whole = all(list(pool.map(repeat, [by_http, by_library])))
sys.exit(command.returncode or not is_whole)
