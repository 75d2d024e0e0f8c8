# SPDX-License-Identifier: MIT
"""Keys in a real etcd become sealed groups."""


def test_a_key_becomes_a_member(cluster):
    etcd = cluster.etcd()
    registry = cluster.registry("-etcd", etcd.urls)
    etcd.ctl("put", "regfast/members/web/a", '{"Addr":"10.0.0.1:80"}')
    registry.await_alive("a", group="web")
    assert "regfast/seals/web" in etcd.get("regfast/")
    etcd.ctl("del", "regfast/members/web/a")
    registry.await_state("web", "a", "left")
