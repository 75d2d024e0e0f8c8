# SPDX-License-Identifier: MIT
"""A registry with one worker, the owners of sample keys, and the memory of its rings."""

import json

KEYS = [str(i) for i in range(300)]


def start(cluster, *options, placement="crc32", **arguments):
    return cluster.registry("-allow-leases", "-placement", placement, "-workers", "1", *options, **arguments)


def used(registry):
    return registry.metric('ring_memory_bytes{kind="used"}')


def lease(registry, group, member, **fields):
    return registry.try_put(group, member, **{"addr": f"{member}:80", "instance": 1} | fields)


def owners(registry, group, query=""):
    response = registry.request("POST", f"/v1/match/{group}{query}", json.dumps({"keys": KEYS}))
    return [owner["id"] for owner in json.loads(response.body)["owners"]] if response.status == 200 else response.status
