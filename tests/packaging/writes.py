# SPDX-License-Identifier: MIT
"""usage: writes.py ADDRESS

Counts keys at a Service, and prints each reply as "KEY POD COUNT". It ends with an error if a request fails, or if a
count is not the next one. Most keys get a request only at the start and after the end of standard input.
"""

import collections
import contextlib
import http.client
import random
import select
import sys

KEYS = [f"key-{number}" for number in range(1000)]
ACTIVE_KEYS = KEYS[:100]

counts = collections.Counter()


def count(key):
    with contextlib.closing(http.client.HTTPConnection(sys.argv[1], timeout=60)) as connection:
        connection.request("POST", f"/{key}")
        response = connection.getresponse()
        reply = response.read().decode().strip()
    counts[key] += 1
    if response.status != 200 or not reply.endswith(f" {counts[key]}"):
        sys.exit(f"{key}: expected the count {counts[key]}, but got the status {response.status} and {reply!r}")
    print(key, reply, flush=True)


def main():
    for key in KEYS:
        count(key)
    while not select.select([sys.stdin], [], [], 0.02)[0]:
        count(random.choice(ACTIVE_KEYS))
    for key in KEYS:
        count(key)


main()
