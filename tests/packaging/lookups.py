# SPDX-License-Identifier: MIT
"""lookups.py COMMAND... - looks up a key without a pause while the command runs. Fails if a lookup is lost.

With REGFAST_CA and REGFAST_TOKEN_FILE it uses TLS and the token.
"""

import collections
import json
import os
import ssl
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import regfast

TLS = ssl.create_default_context(cafile=os.environ["REGFAST_CA"]) if "REGFAST_CA" in os.environ else None
HEADERS = {"Authorization": "Bearer " + Path(os.environ["REGFAST_TOKEN_FILE"]).read_text().strip()} if TLS else {}


def by_http():
    """A new connection each time, and no second try."""
    request = urllib.request.Request(
        f"{'https' if TLS else 'http'}://127.0.0.1:9800/v1/match/web/alice", headers=HEADERS
    )
    with urllib.request.urlopen(request, timeout=30, context=TLS) as reply:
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
