# SPDX-License-Identifier: MIT
"""What an operator does to the group web: drains, marks, and questions about its owners and its history."""

import datetime
import json
import time

KEYS = [f"key-{i}" for i in range(200)]


def put(registry, name, group="web", **fields):
    """Returns the status of a single attempt."""
    return registry.try_put(group, name, **{"addr": f"{name}.test:80", "ttl": 3600} | fields).status


def drain(registry, name, body=None, method="PUT", headers=None):
    response = registry.request(method, f"/v1/groups/web/members/{name}/drain", body, headers)
    return response.status, json.loads(response.body).get("message")


def mark(registry, path, body=None, method="PUT", group="web"):
    response = registry.request(method, f"/v1/groups/{group}/{path}", body)
    return response.status, json.loads(response.body).get("message")


def marks(registry, *fields, query=""):
    return [tuple(mark.get(field) for field in fields) for mark in registry.get(f"/v1/marks{query}")["marks"]]


def owners(registry):
    return dict(
        zip(
            KEYS,
            (
                owner["id"]
                for owner in json.loads(registry.request("POST", "/v1/match/web", {"keys": KEYS}).body)["owners"]
            ),
        )
    )


def instant():
    """A time at which no change happens."""
    time.sleep(0.003)
    now = datetime.datetime.now(datetime.UTC)
    time.sleep(0.003)
    return now


def text(moment):
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def explain(registry, key, moment, **options):
    return registry.regfast(
        "explain", "web", key, "-at", moment if isinstance(moment, str) else text(moment), **options
    )
