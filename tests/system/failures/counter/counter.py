# SPDX-License-Identifier: MIT
"""The stateful service of services.py in Python, written as the manual advises."""

import collections
import sys

import regfast

registries, name, addr, ttl = sys.argv[1:]
registration = regfast.register(
    "counters", id=name, addr=addr, registries=registries, lease=True, ttl=int(ttl), drain=0
)
watch = regfast.Client(registries).watch("counters")
tracker = watch.track(name)
counts = collections.Counter()

for key in map(str.strip, sys.stdin):
    ownership = watch.ownership(name, key)
    if moves := tracker.wait(0):
        for lost in list(filter(moves.lost_to, counts)):
            del counts[lost]
    if ownership.is_mine:
        counts[key] += 1
        print("count", counts[key], flush=True)
    else:
        print(f"owner {ownership.owner.id}" if ownership.owner else "error no owner", flush=True)
