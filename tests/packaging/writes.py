# SPDX-License-Identifier: MIT
"""usage: writes.py API_TOKEN SERVICE

Counts keys at the ready pods of a Service, and prints each reply as "KEY POD COUNT". It ends with an error if a
request fails, or if a count is not the next one. Most keys get a request only at the start and after the end of standard input.
"""

import collections
import contextlib
import http.client
import json
import random
import select
import ssl
import sys

KEYS = [f"key-{number}" for number in range(1000)]
ACTIVE_KEYS = KEYS[:100]
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices?labelSelector=kubernetes.io/service-name="

counts = collections.Counter()
api = http.client.HTTPSConnection("127.0.0.1", context=ssl._create_unverified_context())


def choose_pod():
    """Stands in for kube-proxy."""
    api.request("GET", SLICES + sys.argv[2], headers={"Authorization": f"Bearer {sys.argv[1]}"})
    endpoints = [endpoint for item in json.load(api.getresponse())["items"] for endpoint in item["endpoints"] or ()]
    return random.choice([endpoint["addresses"][0] for endpoint in endpoints if endpoint["conditions"]["ready"]])


def count(key):
    with contextlib.closing(http.client.HTTPConnection(choose_pod(), 8080, timeout=60)) as connection:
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
    while not select.select([sys.stdin], [], [], 0.005)[0]:
        count(random.choice(ACTIVE_KEYS))
    for key in KEYS:
        count(key)


main()
