# SPDX-License-Identifier: MIT
"""A real API server and controller manager, on a host of their own. There are no containers: a thread acts as kubelet."""

import base64
import collections
import contextlib
import http.client
import itertools
import json
import queue
import socket
import ssl
import threading
import time

from harness import TIMEOUT_S, need, run, until

PODS = "/api/v1/namespaces/default/pods"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
CONTROLLERS = (
    "endpointslice,endpointslicemirroring,deployment,replicaset,statefulset,serviceaccount,garbagecollector,disruption"
)


class Stream(threading.Thread):
    """Passes each line of a response to `take`, until the response ends or `close` is called."""

    def __init__(self, connection, path, headers, take):
        super().__init__(daemon=True)
        connection.request("GET", path, headers=headers)
        self._socket, self._take = connection.sock, take
        self._response = connection.getresponse()
        assert self._response.status == 200
        self._socket.settimeout(None)
        self.start()

    def run(self):
        with contextlib.suppress(OSError, http.client.HTTPException):
            for line in self._response:
                if line.endswith(b"\n"):
                    self._take(line)

    def close(self):
        with contextlib.suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)
        self.join()


class ControlPlane:
    """`host` has the API server at `url`, and at the IPv6 address `ip6`. `ca` verifies it."""

    def __init__(self, cluster, *controller_options):
        need("etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "openssl")
        self.cluster, self.host, self.ip6 = cluster, cluster.host(), "fd77::1"
        self.host.run("ip", "address", "add", f"{self.ip6}/64", "dev", "eth0", "nodad")
        self._addresses = itertools.count(1)
        self.url = f"https://{self.host.ip}:6443"
        self._secure = cluster.secure(self.host.ip, self.ip6, name="kubernetes")
        self.ca, self._key = self._secure.ca, cluster.dir / "accounts.key"
        self._context = ssl.create_default_context(cafile=self.ca)
        self._headers = {"Authorization": "Bearer test-token"}
        run("openssl", "genrsa", "-out", self._key, 2048)
        (cluster.dir / "admin.csv").write_text("test-token,admin,admin,system:masters\n")
        self.variables = {"KUBECONFIG": cluster.dir / "kubeconfig", "HOME": cluster.dir}
        self.variables["KUBECONFIG"].touch(0o600)
        for words in (
            f"set-cluster test --server={self.url} --certificate-authority={self.ca}",
            "set-credentials admin --token=test-token",
            "set-context test --cluster=test --user=admin",
            "use-context test",
        ):
            self.kubectl(f"config {words}")
        self.etcd = cluster.start("etcd", "--data-dir", cluster.dir / "etcd", host=self.host)
        self.start_api_server()
        cluster.start(
            "kube-controller-manager",
            f"--kubeconfig={self.variables['KUBECONFIG']}",
            "--leader-elect=false",
            f"--controllers={CONTROLLERS}",
            "--secure-port=0",
            *controller_options,
            host=self.host,
        )
        self.call(
            "POST", "/api/v1/nodes", {"metadata": {"name": "node-1", "labels": {"topology.kubernetes.io/zone": "a"}}}
        )
        until(lambda: self.call("GET", "/api/v1/namespaces/default/serviceaccounts")["items"], "the controllers run")
        self.version = self.call("GET", "/version")["gitVersion"]

    def start_api_server(self):
        files = self._secure.registry_dir
        self.api_server = self.cluster.start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=::",
            f"--advertise-address={self.host.ip}",
            f"--tls-cert-file={files}/cert.pem",
            f"--tls-private-key-file={files}/key.pem",
            "--authorization-mode=RBAC",
            f"--token-auth-file={self.cluster.dir}/admin.csv",
            "--service-cluster-ip-range=10.202.0.0/24",
            "--service-account-issuer=test",
            f"--service-account-key-file={self._key}",
            f"--service-account-signing-key-file={self._key}",
            host=self.host,
        )
        until(
            lambda: self.kubectl("get --raw /readyz", code=None) == "ok" or time.sleep(0.5),
            "the API server is ready",
            180,
        )

    def kubectl(self, words, **options):
        __tracebackhide__ = True
        return self.host.run("kubectl", *words.split(), env=self.variables, **options).stdout

    def _connect(self):
        plain = self.host.socket()
        plain.settimeout(TIMEOUT_S)
        plain.connect((self.host.ip, 6443))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = http.client.HTTPConnection(self.host.ip)
        connection.sock = self._context.wrap_socket(plain, server_hostname=self.host.ip)
        return connection

    def call(self, method, path, body=None, connection=None, allowed=()):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with contextlib.nullcontext(connection) if connection else contextlib.closing(self._connect()) as connection:
            connection.request(method, path, body and json.dumps(body), self._headers | {"Content-Type": kind})
            response = connection.getresponse()
            answer = json.loads(response.read())
        assert response.status < 300 or response.status in allowed, answer
        return answer

    def watch(self, path, take):
        """Calls take(TYPE, OBJECT, time.monotonic()) for the existing objects, and then for each event. Close the result."""

        def take_line(line):
            now, event = time.monotonic(), json.loads(line)
            if event["type"] != "ERROR":  # the stream then ends
                take(event["type"], event["object"], now)

        return Stream(self._connect(), f"{path}?watch=true&resourceVersion=0", self._headers, take_line)

    def start_kubelet(self):
        """Makes each pod ready at once, and ends a deleted one after half a second."""

        def act():
            while not ended.is_set():  # the server ends a watch whose client is slow
                with contextlib.suppress(OSError, http.client.HTTPException, AssertionError):
                    self._run_pods(ended)
                ended.wait(0.5)

        ended, thread = threading.Event(), threading.Thread(target=act)
        thread.start()
        self.cluster.defer(thread.join)
        self.cluster.defer(ended.set)

    def _run_pods(self, ended):
        events, deletions = queue.SimpleQueue(), collections.deque()
        with (
            contextlib.closing(self._connect()) as connection,
            contextlib.closing(self.watch(PODS, lambda *event: events.put(event))) as stream,
        ):
            while stream.is_alive() and not ended.is_set():
                if deletions and deletions[0][0] < time.monotonic():
                    self.call("DELETE", deletions.popleft()[1], {"gracePeriodSeconds": 0}, connection, allowed=(404,))
                    continue
                with contextlib.suppress(queue.Empty):
                    kind, pod, now = events.get(timeout=0.05)
                    path = f"{PODS}/{pod['metadata']['name']}"
                    if kind == "ADDED" and "podIP" not in pod["status"]:
                        status = {
                            "phase": "Running",
                            "podIP": "10.201.{}.{}".format(*divmod(next(self._addresses), 256)),
                            "conditions": [{"type": "Ready", "status": "True"}],
                        }
                        self.call("PATCH", f"{path}/status", {"status": status}, connection, allowed=(404,))
                    if kind != "DELETED" and pod["metadata"].get("deletionGracePeriodSeconds"):
                        deletions.append((now + 0.5, path))

    def create_group(self, name, replicas):
        """A Deployment, and a labelled Service with the port http."""
        labels = {"app": name}
        self.call(
            "POST",
            "/api/v1/namespaces/default/services",
            {
                "metadata": {"name": name, "labels": {"regfast/group": name, "regfast/port": "http"}},
                "spec": {"selector": labels, "ports": [{"name": "http", "port": 8080}]},
            },
        )
        self.call(
            "POST",
            "/apis/apps/v1/namespaces/default/deployments",
            {
                "metadata": {"name": name},
                "spec": {
                    "replicas": replicas,
                    "selector": {"matchLabels": labels},
                    "template": {
                        "metadata": {"labels": labels},
                        "spec": {"nodeName": "node-1", "containers": [{"name": "main", "image": "first"}]},
                    },
                },
            },
        )

    def token(self, account, namespace="default", expires_in_s=None):
        """A token of a service account. The server issues none for under ten minutes, so a shorter one is signed here."""

        def encode(data):
            return base64.urlsafe_b64encode(data).rstrip(b"=").decode()

        token = self.kubectl(f"-n {namespace} create token {account}").strip()
        if expires_in_s is None:
            return token
        header, claims, _ = token.split(".")
        end = int(time.time()) + expires_in_s
        claims = json.loads(base64.urlsafe_b64decode(claims + "==")) | {"exp": end, "iat": end - 600, "nbf": end - 600}
        signed = f"{header}.{encode(json.dumps(claims).encode())}"
        return f"{signed}.{encode(run('openssl', 'dgst', '-sha256', '-sign', self._key, input=signed.encode(), text=False).stdout)}"
