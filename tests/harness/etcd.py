# SPDX-License-Identifier: MIT
"""A real etcd cluster, and a client for its JSON gateway."""

import base64
import contextlib
import http.client
import json
import shutil
import socket
import subprocess
import tempfile
from pathlib import Path

from .process import need, run, until


def newest(program):
    """The path of a program that tools/test --full builds from tests/system/etcd/newest."""
    path = str(Path(__file__).parents[2] / "build/etcd" / program)
    need(path)
    return path


def encode(text):
    """For a key or value in a request. A dict is written as JSON."""
    text = json.dumps(text) if isinstance(text, dict) else text
    return base64.b64encode(text if isinstance(text, bytes) else text.encode()).decode()


def key_range(key, prefix):
    return {"key": encode(key)} | ({"range_end": encode(key[:-1] + chr(ord(key[-1]) + 1))} if prefix else {})


class Node:
    """One etcd process. `url` is for clients, and `process` is a Process."""

    def __init__(self, etcd, name, host):
        self.etcd, self.name, self.host, self.process = etcd, name, host, None
        self.ip = host.ip if host else etcd.cluster.ip
        self.port, peer_port = (2379, 2380) if host else (etcd.cluster.reserve_port() for _ in range(2))
        self.url = f"{'https' if etcd.tls else 'http'}://{self.ip}:{self.port}"
        self.peer_url = f"http://{self.ip}:{peer_port}"
        self.dir = etcd.dir / name

    def identity(self):
        return (
            "--name",
            self.name,
            "--data-dir",
            self.dir,
            "--initial-advertise-peer-urls",
            self.peer_url,
            "--initial-cluster",
            ",".join(f"{node.name}={node.peer_url}" for node in self.etcd.nodes),
        )

    def start(self):
        """Starts it with the data that it has. Does not wait."""
        self.process = self.etcd.cluster.start(
            self.etcd.program,
            *self.identity(),
            "--listen-peer-urls",
            self.peer_url,
            "--listen-client-urls",
            self.url,
            "--advertise-client-urls",
            self.url,
            "--logger",
            "zap",
            "--log-level",
            "error",
            *self.etcd.options,
            host=self.host,
        )

    def kill(self):
        self.process.kill()

    def connect(self):
        """An http.client.HTTPConnection to the gateway."""
        connection = http.client.HTTPConnection(self.ip, self.port)
        with contextlib.ExitStack() as on_failure:
            connection.sock = on_failure.enter_context(self.host.socket() if self.host else socket.socket())
            connection.sock.settimeout(10)
            connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.sock.connect((self.ip, self.port))
            on_failure.pop_all()
        return connection

    def call(self, path, body):
        """POSTs to /v3/PATH. Returns the reply, or None after any failure."""
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(self.connect()) as connection:
            connection.request("POST", "/v3/" + path, json.dumps(body), {"Grpc-Metadata-Hasleader": "true"})
            response = connection.getresponse()
            return json.load(response) if response.status == 200 else None
        return None

    def ctl(self, *arguments, **options):
        """Runs etcdctl against this node, as harness.run does."""
        need("etcdctl")
        command = (
            "etcdctl",
            "--endpoints",
            self.url,
            "--command-timeout",
            "30s",
            "--dial-timeout",
            "30s",
            *self.etcd.ctl_options,
            *arguments,
        )
        return (self.host.run if self.host else run)(*command, **options)


class Etcd:
    """Cluster.etcd makes one. Pass `urls` to a registry's -etcd. `options` are for each node's next start.

    With `hosts`, each of the `nodes` has a network namespace. `tls` is (CA, certificate, key), as paths; only `ctl`
    works then, and after authentication is enabled. `ctl_options` are what etcdctl needs in addition. `is_newest` selects
    the release of tests/system/etcd/newest instead of the system's.
    """

    def __init__(self, cluster, count, options, hosts=False, tls=None, ctl_options=(), fsync=False, is_newest=False):
        self.program, self.restorer = (newest("server"), newest("etcdutl")) if is_newest else ("etcd", "etcdctl")
        need(self.program)
        self.cluster, self.tls = cluster, tls
        self.dir = Path(tempfile.mkdtemp(prefix="etcd-", dir=cluster.dir))
        cluster.defer(shutil.rmtree, self.dir)  # each node reserves 128 MB
        self.options = [*options, *(() if fsync else ("--unsafe-no-fsync",))]
        self.ctl_options = list(ctl_options)
        if tls:
            self.options += ["--cert-file", tls[1], "--key-file", tls[2]]
            self.ctl_options += ["--cacert", tls[0]]
        self.nodes = [Node(self, f"etcd-{number + 1}", cluster.host() if hosts else None) for number in range(count)]
        self.urls = ",".join(node.url for node in self.nodes)
        self.start()

    def start(self):
        """Starts the nodes that do not run, and waits until all serve."""
        for node in self.nodes:
            if not node.process or not node.process.running():
                node.start()
        for node in self.nodes:

            def serves(node=node):
                assert node.process.running(), node.process.log()
                if self.tls or self.ctl_options:
                    return node.ctl("endpoint", "health", code=None).returncode == 0
                return node.call("kv/range", key_range("-", False))

            until(serves, f"{node.name} serves")

    def kill(self):
        for node in self.nodes:
            node.kill()

    def ctl(self, *arguments, **options):
        """As Node.ctl, on the first node."""
        return self.nodes[0].ctl(*arguments, **options)

    def call(self, path, body, nodes=None):
        """As Node.call, repeated until one of `nodes` answers. So a write can take effect twice."""
        return until(
            lambda: next(filter(None, (node.call(path, body) for node in nodes or self.nodes)), None), f"etcd: {path}"
        )

    def put(self, key, value, lease=0, nodes=None):
        """Returns the revision."""
        return int(
            self.call("kv/put", {"key": encode(key), "value": encode(value), "lease": lease}, nodes)["header"][
                "revision"
            ]
        )

    def delete(self, key, prefix=False, nodes=None):
        """Returns the revision."""
        return int(self.call("kv/deleterange", key_range(key, prefix), nodes)["header"]["revision"])

    def put_all(self, pairs):
        """Puts {key: value} in one revision; up to 128 keys. None deletes a key."""
        self.call(
            "kv/txn",
            {
                "success": [
                    {"request_delete_range": key_range(key, False)}
                    if value is None
                    else {"request_put": {"key": encode(key), "value": encode(value)}}
                    for key, value in pairs.items()
                ]
            },
        )

    def get(self, prefix):
        """{key: value} of the keys that start with `prefix`, as text."""
        return {
            base64.b64decode(pair["key"]).decode(): base64.b64decode(pair.get("value", "")).decode()
            for pair in self.call("kv/range", key_range(prefix, True)).get("kvs", [])
        }

    def revision(self):
        return int(self.call("kv/range", key_range("-", False))["header"]["revision"])

    def compact(self, revision=None):
        self.call("kv/compaction", {"revision": revision or self.revision()})

    def leader(self):
        """The node that leads."""

        def leads(node):
            status = node.call("maintenance/status", {})
            return status and status.get("leader") == status["header"]["member_id"]

        return until(lambda: next(filter(leads, self.nodes), None), "etcd has a leader")

    def save(self, name="snapshot"):
        """Returns the path of a snapshot."""
        self.ctl("snapshot", "save", self.dir / name)
        return self.dir / name

    def restore(self, snapshot):
        """Kills all nodes, and starts them from a snapshot."""
        self.kill()
        for node in self.nodes:
            shutil.rmtree(node.dir)
            run(self.restorer, "snapshot", "restore", snapshot, *node.identity(), stderr=subprocess.STDOUT)
        self.start()
