# SPDX-License-Identifier: MIT
"""A real Kubernetes on one machine, with containerd, kube-proxy and CoreDNS. Written with Kubernetes 1.34.3.

The test's sandbox has the control plane, the clients, and a bridge. Each node is a sandbox of its own on that bridge.
Node N has the address 10.200.0.N, and its pods are in 10.201.N.0/24. Packets to a pod that has ended get no reply.
"""

import collections
import json
import shutil
import time
from pathlib import Path

import pytest
from harness import need, run, until
from harness.sandbox import Sandbox

CONTROL_PLANE_IP, DNS_IP = "10.200.0.254", "10.202.0.10"
PODS, SERVICES = "10.201.0.0/16", "10.202.0.0/24"
CONTAINERD = """version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
containerd = {snapshotter = "native"}
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/run/cni"}
"""
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "clusterDNS": [DNS_IP],
    "clusterDomain": "cluster.local",
    "resolvConf": "/dev/null",
    "volumePluginDir": "/run/volumes",
    "failSwapOn": False,
    "cgroupsPerQOS": False,
    "enforceNodeAllocatable": [],
    "makeIPTablesUtilChains": False,
    # For kubectl exec and port-forward: the API server has no client certificate.
    "authentication": {"anonymous": {"enabled": True}},
    "authorization": {"mode": "AlwaysAllow"},
}
KERNEL_SETTINGS = (
    "vm/overcommit_memory",
    "vm/panic_on_oom",
    "kernel/panic",
    "kernel/panic_on_oops",
    "kernel/keys/root_maxkeys",
    "kernel/keys/root_maxbytes",
)
# As in a cluster of kubeadm, CoreDNS caches both answers and refusals for 30 seconds. Drains leave a DaemonSet in place.
COREDNS = f"""
apiVersion: v1
kind: ConfigMap
metadata: {{name: dns}}
data:
  Corefile: |
    . {{
        ready
        kubernetes cluster.local {{
            ttl 30
        }}
        cache 30
    }}
---
apiVersion: v1
kind: Service
metadata: {{name: dns}}
spec:
  clusterIP: {DNS_IP}
  selector: {{app: dns}}
  ports: [{{name: udp, port: 53, protocol: UDP}}, {{name: tcp, port: 53}}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {{name: dns}}
spec:
  selector: {{matchLabels: {{app: dns}}}}
  template:
    metadata: {{labels: {{app: dns}}}}
    spec:
      volumes: [{{name: config, configMap: {{name: dns}}}}]
      containers:
        - name: dns
          image: localhost/coredns
          imagePullPolicy: Never
          args: [-conf, /config/Corefile]
          readinessProbe: {{httpGet: {{path: /ready, port: 8181}}, periodSeconds: 2}}
          volumeMounts: [{{name: config, mountPath: /config}}]
"""

Pod = collections.namedtuple("Pod", "name node ip is_ready")


def eventually(condition):
    """As `until`, but slower and with more time, because each attempt runs a program."""
    __tracebackhide__ = True
    return until(lambda: condition() or time.sleep(1), condition, seconds=180)


class Node:
    """`sandbox` is the running machine, or None. The logs of the pods are in the test's directory, in NAME/pods."""

    def __init__(self, kubernetes, number):
        self.kubernetes, self.sandbox = kubernetes, None
        self.number, self.name = number, f"node-{number}"
        self.ip, self.pod_network = f"10.200.0.{number}", f"10.201.{number}.0/24"
        self._boots = 0
        (kubernetes.cluster.dir / self.name).mkdir()

    def boot(self):
        """Starts the machine with an empty disk, so its new pods get the addresses of earlier ones."""
        self._boots += 1
        self.sandbox = Sandbox(self.kubernetes.cluster, f"{self.name}-{self._boots}")
        self.sandbox.run("mount", "--bind", self.name, "/var/log")
        self._connect()
        self._start("containerd --config containerd.toml")
        eventually(lambda: self.sandbox.run("ctr", "version", code=None).returncode == 0)
        for file in self.kubernetes.image_files:
            self.import_image(file)
        for setting in KERNEL_SETTINGS:  # kubelet would change them for the whole machine, so it gets ordinary files
            self.sandbox.write(f"/run/{setting}", "0\n")
            self.sandbox.run("mount", "--bind", f"/run/{setting}", f"/proc/sys/{setting}")
        identity = f"--kubeconfig=kubeconfig --hostname-override={self.name}"
        self._start(f"kubelet {identity} --config=kubelet.json --node-ip={self.ip} --housekeeping-interval=1m")
        # The zeros keep it from changing the connection tracking of the whole machine.
        self._start(
            f"kube-proxy {identity} --proxy-mode=nftables --cluster-cidr={PODS} --oom-score-adj=0 "
            "--conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0"
        )

    def power_off(self):
        """The link goes first, so that no connection is closed or reset."""
        self.kubernetes.sandbox.run("ip", "link", "delete", self.name)
        self.sandbox.kill()
        self.sandbox = None
        self.kubernetes.route_services()

    def import_image(self, file):
        self.sandbox.run("ctr", "-n", "k8s.io", "images", "import", "--snapshotter", "native", file)

    def _start(self, words):
        program, *arguments = words.split()
        self.kubernetes.cluster.start(program, *arguments, name=f"{self.name}-{program}", host=self.sandbox)

    def _connect(self):
        bridge_side = self.kubernetes.sandbox
        peer = f"peer name eth0 address 02:00:00:00:00:{self.number:02} netns {self.sandbox.pid}"
        run(*f"ip link add {self.name} netns {bridge_side.pid} type veth {peer}".split())
        bridge_side.run("ip", "link", "set", self.name, "master", "nodes", "up")
        bridge_side.run("ip", "route", "replace", self.pod_network, "via", self.ip)
        commands = (
            "link set eth0 up",
            f"address add {self.ip}/24 dev eth0",
            f"route add default via {CONTROL_PLANE_IP}",
            f"route add blackhole {self.pod_network}",
            *(f"route add {node.pod_network} via {node.ip}" for node in self.kubernetes.nodes if node is not self),
        )
        self.sandbox.run("ip", "-batch", "-", input="\n".join(commands) + "\n")
        self.sandbox.run("tee", "/proc/sys/net/ipv4/ip_forward", input="1\n")
        addresses = {"type": "host-local", "subnet": self.pod_network, "routes": [{"dst": "0.0.0.0/0"}]}
        network = {"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": addresses}]}
        self.sandbox.write("/run/cni/pods.conflist", json.dumps(network))


class Kubernetes:
    """Programs in `sandbox` reach the addresses of pods and Services. Its Podman must have the image web."""

    def __init__(self, cluster, sandbox, nodes_count):
        need("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "helm")
        need("kubelet", "containerd", "kube-proxy", "nft", "coredns")
        if not Path("/usr/lib/cni/ptp").exists():
            pytest.skip("containernetworking-plugins is not installed")
        self.cluster, self.sandbox = cluster, sandbox
        self.nodes = [Node(self, number + 1) for number in range(nodes_count)]
        self.image_files = []
        self._make_bridge()
        self._start_control_plane()
        sandbox.write("containerd.toml", CONTAINERD)
        sandbox.write("kubelet.json", json.dumps(KUBELET))
        self._build_images()
        for node in self.nodes:
            node.boot()
        self.route_services()
        eventually(lambda: self.kubectl("get nodes").count(" Ready") == nodes_count)
        self.kubectl("create clusterrolebinding dns --clusterrole=view --serviceaccount=kube-system:default")
        self.kubectl("-n kube-system apply -f -", input=COREDNS)
        self.kubectl("-n kube-system rollout status --timeout=5m daemonset/dns")

    def kubectl(self, words, **options):
        __tracebackhide__ = True
        return self.sandbox.run(
            "kubectl", "--kubeconfig=kubeconfig", "--cache-dir=cache", *words.split(), **options
        ).stdout

    def service_ip(self, name):
        return self.kubectl(f"get service {name} -o jsonpath={{.spec.clusterIP}}")

    def pods(self, app=None):
        """The pods of an application, or all. One that terminates is not ready."""
        pods = []
        for item in json.loads(self.kubectl("get pods -o json"))["items"]:
            metadata, status = item["metadata"], item["status"]
            conditions = {condition["type"]: condition["status"] for condition in status.get("conditions", ())}
            is_ready = conditions.get("Ready") == "True" and "deletionTimestamp" not in metadata
            labels = metadata.get("labels", {})
            if app is None or app in (labels.get("app"), labels.get("app.kubernetes.io/name")):
                pods.append(Pod(metadata["name"], item["spec"].get("nodeName"), status.get("podIP"), is_ready))
        return pods

    def pod_names(self, app):
        return {pod.name for pod in self.pods(app)}

    def await_all_ready(self):
        eventually(lambda: all(pod.is_ready for pod in self.pods()))

    def await_rollout(self, app, replicas=3):
        """Returns the names of a Deployment's pods when its old pods have ended."""
        self.kubectl(f"rollout status --timeout=5m deployment/{app}")
        eventually(lambda: len(self.pods(app)) == replicas)
        return self.pod_names(app)

    def import_image(self, image):
        """Copies an image from Podman to the running nodes, and keeps it for those that boot later."""
        file = f"image-{len(self.image_files)}.tar"
        self.sandbox.podman("save", "-o", file, image)
        self.cluster.defer((self.cluster.dir / file).unlink)
        self.image_files.append(file)
        for node in self._running_nodes():
            node.import_image(file)

    def route_services(self):
        """The clients reach Services through the kube-proxy of a running node."""
        self.sandbox.run("ip", "route", "replace", SERVICES, "via", self._running_nodes()[0].ip)

    def _running_nodes(self):
        return [node for node in self.nodes if node.sandbox]

    def _start(self, words):
        self.cluster.start(*words.split(), host=self.sandbox)

    def _make_bridge(self):
        # Without an address of its own, a bridge takes that of a port, and changes it when the port goes.
        self.sandbox.run("ip", "link", "add", "nodes", "address", "02:00:00:00:00:fe", "up", "type", "bridge")
        self.sandbox.run("ip", "address", "add", f"{CONTROL_PLANE_IP}/24", "dev", "nodes")

    def _start_control_plane(self):
        self.sandbox.run("openssl", "genrsa", "-out", "accounts.key", 2048)
        self.sandbox.write("tokens", "test-token,admin,admin,system:masters\n")
        for words in (
            f"set-cluster test --server=https://{CONTROL_PLANE_IP}:6443 --insecure-skip-tls-verify",
            "set-credentials admin --token=test-token",
            "set-context test --cluster=test --user=admin",
            "use-context test",
        ):
            self.kubectl(f"config {words}")
        self._start("etcd --data-dir /run/etcd")
        self._start(
            "kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certificates --token-auth-file=tokens "
            "--authorization-mode=RBAC --kubelet-preferred-address-types=InternalIP "
            f"--advertise-address={CONTROL_PLANE_IP} --service-cluster-ip-range={SERVICES} --service-account-issuer=test "
            "--service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key"
        )
        eventually(lambda: self.kubectl("get --raw /readyz", code=None) == "ok")
        self._start(
            "kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --flex-volume-plugin-dir=/run/volumes "
            "--root-ca-file=certificates/apiserver.crt"
        )
        self._start("kube-scheduler --kubeconfig=kubeconfig --leader-elect=false")

    def _build_images(self):
        context = self.cluster.dir / "coredns"
        context.mkdir()
        shutil.copy(shutil.which("coredns"), context)
        for image, recipe in (
            ("pause", 'FROM web\nENTRYPOINT ["/busybox", "sleep", "1000000"]\n'),
            ("coredns", 'FROM scratch\nCOPY coredns /\nENTRYPOINT ["/coredns"]\n'),
        ):
            self.sandbox.podman("build", "-t", image, "-f", "-", context, input=recipe)
            self.import_image(image)
