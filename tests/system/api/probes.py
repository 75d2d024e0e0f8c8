# SPDX-License-Identifier: MIT
"""Members and requests that an overloaded registry must still serve."""

import contextlib
import json

from protocols import Client, proto

META = {"note": "x" * 4000}  # with it, a registration no longer fits the smallest buffer


def renew_on_new_connections(registry, ttl):
    """Renews the members "http1", "http2" and "grpc", looks one up, and probes the registry."""
    client = Client(registry.connect, registry.secure and registry.secure.token())
    body = {"addr": "10.0.0.1:80", "ttl": ttl, "meta": META}
    assert registry.request("PUT", "/v1/groups/web/members/http1", body).status == 200
    with contextlib.closing(
        client.start_http2("PUT", "/v1/groups/web/members/http2", json.dumps(body).encode())
    ) as connection:
        assert connection.next() == "200"
    assert client.grpc("/regfast.v1.Registry/Register", proto("web", "grpc", "10.0.0.1:80")).code == "ok"
    registry.regfast("match", "web", "alice")
    assert registry.request("GET", "/readyz").status == 200
    assert client.grpc("/grpc.health.v1.Health/Check", b"").code == "ok"


def start_member(cluster, registry, name, ttl):
    member = cluster.leased_service(
        [registry],
        "web",
        name,
        "10.0.0.1:80",
        "-ttl",
        f"{ttl}s",
        env=registry.secure.variables() if registry.secure else {},
    )
    member.wait_for("joined group")
    return member
