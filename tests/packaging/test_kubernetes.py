# SPDX-License-Identifier: MIT
"""The guide, the chart and the image, in a real Kubernetes of one node.

There is no kube-proxy, so the address of a Service leads nowhere, except that of the API server, which the node has.
dnsmasq stands in for CoreDNS, and the image web for that of the guide's example.
"""

import json
import os
import platform
import re
import shlex
import shutil
import subprocess
import sys
import textwrap
import time
from pathlib import Path

import pytest
from harness import TOP, need, until
from harness.go import MODULE, go

pytestmark = pytest.mark.packages

NODE_IP, API_IP = "10.200.0.1", "10.202.0.1"
IMAGE = re.search(r"repository: (\S+)", (TOP / "tools/packaging/chart/values.yaml").read_text())[1]
SEEDS = "regfast-gossip.default.svc.cluster.local"
CNI = {
    "cniVersion": "0.4.0",
    "name": "pods",
    "plugins": [
        {"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.201.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}
    ],
}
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
    "clusterDNS": [NODE_IP],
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
KUBECTL = "kubectl --kubeconfig=kubeconfig --cache-dir=cache"
# Serves the addresses that Kubernetes has published for the service regfast-gossip, also under the name of the service regfast.
SERVE_NAMES = f"""
dnsmasq --conf-file=/dev/null --pid-file=/run/dnsmasq.pid --no-resolv --no-hosts --local=/#/ --addn-hosts=/run/names
while sleep 2; do
    {KUBECTL} get endpointslices -l kubernetes.io/service-name=regfast-gossip -o "jsonpath=$1" >/run/names &&
        kill -HUP $(cat /run/dnsmasq.pid)
done"""
READY_ENDPOINTS = (
    "{range .items[*].endpoints[?(@.conditions.ready==true)]}"
    "{.addresses[0]} regfast.default.svc.cluster.local " + SEEDS + " {.hostname}." + SEEDS + "{'\\n'}{end}"
)
# The guide has the rest of the container.
LEASED_POD = """apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  volumes: [{name: secret, secret: {secretName: web, defaultMode: 0440}}]
  containers:
    - name: web
      image: localhost/web
      imagePullPolicy: Never
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: secret, mountPath: /secret}]
"""


def eventually(condition):
    until(lambda: condition() or time.sleep(1), seconds=180)


class Node:
    def __init__(self, cluster, sandbox):
        self.cluster, self.sandbox = cluster, sandbox
        for ip in (NODE_IP, API_IP):
            sandbox.run("ip", "address", "add", f"{ip}/32", "dev", "lo")
        self.start_control_plane()
        self.start_containerd()
        self.start_kubelet()
        cluster.start("sh", "-c", SERVE_NAMES, "sh", READY_ENDPOINTS, name="names", host=sandbox)
        eventually(lambda: " Ready" in self.kubectl("get nodes"))

    def kubectl(self, words, **options):
        __tracebackhide__ = True
        return self.sandbox.run(*f"{KUBECTL} {words}".split(), **options).stdout

    def pods(self, app):
        return set(self.kubectl(f"get pods -l app={app} -o jsonpath={{.items[*].metadata.name}}").split())

    def await_rollout(self, app, replicas=3):
        """Returns the pods of a Deployment when its old pods have ended."""
        self.kubectl(f"rollout status --timeout=5m deployment/{app}")
        eventually(lambda: len(self.pods(app)) == replicas)
        return self.pods(app)

    def start(self, words):
        self.cluster.start(*words.split(), host=self.sandbox)

    def write(self, path, text):
        self.sandbox.run("install", "-D", "-m", "644", "/dev/stdin", path, input=text)

    def start_control_plane(self):
        self.sandbox.run("openssl", "genrsa", "-out", "accounts.key", 2048)
        self.write("tokens", "test-token,admin,admin,system:masters\n")
        for words in (
            "set-cluster test --server=https://127.0.0.1:443 --insecure-skip-tls-verify",
            "set-credentials admin --token=test-token",
            "set-context test --cluster=test --user=admin",
            "use-context test",
        ):
            self.kubectl(f"config {words}")
        self.start("etcd --data-dir /run/etcd")
        self.start(
            "kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certificates --token-auth-file=tokens "
            "--secure-port=443 --authorization-mode=RBAC --kubelet-preferred-address-types=InternalIP "
            f"--advertise-address={NODE_IP} --service-cluster-ip-range=10.202.0.0/24 --service-account-issuer=test "
            "--service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key"
        )
        eventually(lambda: self.kubectl("get --raw /readyz", code=None) == "ok")
        self.start(
            "kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --flex-volume-plugin-dir=/run/volumes "
            "--root-ca-file=certificates/apiserver.crt"
        )
        self.start("kube-scheduler --kubeconfig=kubeconfig --leader-elect=false")

    def start_containerd(self):
        self.write("/run/cni/pods.conflist", json.dumps(CNI))
        self.write("containerd.toml", CONTAINERD)
        self.start("containerd --config containerd.toml")
        self.sandbox.podman(
            "build", "-t", "pause", "-f", "-", "web", input='FROM web\nENTRYPOINT ["/busybox", "sleep", "1000000"]\n'
        )
        eventually(lambda: self.sandbox.run("ctr", "version", code=None).returncode == 0)
        tagged = f"{IMAGE}:{self.cluster.build.cache['CMAKE_PROJECT_VERSION']}"
        for image in tagged, "web", "pause":
            self.import_image(image)

    def import_image(self, image):
        """Copies an image from Podman to containerd."""
        self.sandbox.podman("save", "-o", "image.tar", image)
        self.sandbox.run("ctr", "-n", "k8s.io", "images", "import", "--snapshotter", "native", "image.tar")
        (self.cluster.dir / "image.tar").unlink()

    def start_kubelet(self):
        for setting in KERNEL_SETTINGS:  # kubelet would change them for the whole machine: it gets ordinary files
            self.write(f"/run/{setting}", "0\n")
            self.sandbox.run("mount", "--bind", f"/run/{setting}", f"/proc/sys/{setting}")
        (self.cluster.dir / "logs").mkdir()
        self.sandbox.run("mount", "--bind", "logs", "/var/log")
        self.write("kubelet.json", json.dumps(KUBELET))
        self.start(f"kubelet --config=kubelet.json --kubeconfig=kubeconfig --node-ip={NODE_IP}")


class Operator:
    """Has the guide and the programs of the archive."""

    def __init__(self, node, archive):
        self.node, self.archive = node, archive
        self.guide = (archive / "docs/operations/kubernetes.md").read_text()

    def shell(self, script):
        home = self.node.cluster.dir
        variables = {
            "PATH": f"{self.archive}/bin:{os.environ['PATH']}",
            "KUBECONFIG": home / "kubeconfig",
            "HOME": home,
            "IMAGE": IMAGE,
        }
        return self.node.sandbox.run(
            "bash", "-ec", f"trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n{script}", env=variables
        ).stdout

    def guide_blocks(self, language):
        return re.findall(rf"(?s)```{language}\n(.*?)```", self.guide)

    def guide_command(self, text):
        [command] = [line for line in self.guide.splitlines() if text in line]
        return self.shell(command)

    def update_credentials(self):
        for command in "kubectl replace", "rollout restart", "rollout status statefulset/regfast":
            self.guide_command(command)

    def ask(self, *arguments, code=None):
        ip = self.node.kubectl("get pod regfast-0 -o jsonpath={.status.podIP}", code=code)
        return self.node.sandbox.run(
            self.archive / "bin/regfast",
            "-s",
            ip,
            *arguments,
            code=code,
            env={"REGFAST_CA": "cluster/ca.pem", "REGFAST_TOKEN_FILE": "cluster/shop.token"},
        )


@pytest.fixture(autouse=True)
def programs():
    need(
        "etcd",
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
        "kubelet",
        "kubectl",
        "helm",
        "containerd",
        "dnsmasq",
    )
    if not Path("/usr/lib/cni/ptp").exists():
        pytest.skip("containernetworking-plugins is not installed")


@pytest.fixture
def node(cluster, sandbox, archive):
    node = Node(cluster, sandbox)
    node.kubectl(
        "label namespace default pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted"
    )
    return node


@pytest.fixture
def operator(cluster, node, archive, packages):
    [chart] = packages("*-chart.tgz")
    (cluster.dir / chart.name).symlink_to(chart)
    return Operator(node, archive)


def test_the_guide_a_rolling_update_and_loss_of_all_registries(cluster, archive, node, operator):
    def await_all_healthy():
        node.kubectl("rollout status --timeout=5m statefulset/regfast statefulset/cache")
        for group in ("registry-group", "cache.default"):
            eventually(lambda: operator.ask("members", group).stdout.count("\talive\thealthy\tyes\t") == 3)
        eventually(lambda: operator.ask("doctor", "-agreement").returncode == 0)
        assert set(node.kubectl("get pods -o jsonpath={..restartCount}").split()) == {"0"}

    def owners():
        return operator.ask("match", "cache.default", *(f"key-{number}" for number in range(1000)), code=0).stdout

    example, member = operator.guide_blocks("yaml")
    node.write(
        "cache.yaml",
        re.sub(
            r"( +)image: .*",
            r"\1image: localhost/web\n\1imagePullPolicy: Never\n"
            r"\1command: [/busybox, httpd, -f, -p, '11211']",
            example,
        ).replace("      containers:", "      terminationGracePeriodSeconds: 1\n      containers:"),
    )
    assert re.search(r"alice\tcache-1\t10\.201\.0\.\d+:11211\n$", operator.shell("".join(operator.guide_blocks("sh"))))
    await_all_healthy()

    before = owners()
    node.write("/var/lib/kubelet/seccomp/regfast.json", (archive / "seccomp.json").read_text())
    operator.shell("regfast secure token cluster web register:web")
    operator.guide_command("kubectl replace")
    operator.guide_command("seccompProfile.type")
    await_all_healthy()
    assert json.loads(operator.ask("info", "-json").stdout)["engine"] == "uring"
    assert any(
        "member_left name='regfast-0'" in log.read_text()
        for log in cluster.dir.glob("logs/pods/default_regfast-2_*/registry/0.log")
    )
    assert owners() == before
    operator.guide_command("kubectl exec")

    node.kubectl("create secret generic web --from-file=cluster/ca.pem --from-file=cluster/web.token")
    node.kubectl(
        "apply -f -",
        input=LEASED_POD
        + textwrap.indent(member, " " * 6)
        + "        - {name: REGFAST_CA, value: /secret/ca.pem}\n        - {name: REGFAST_TOKEN_FILE, value: /secret/web.token}\n",
    )
    eventually(lambda: "\talive\t" in operator.ask("members", "web").stdout)

    node.kubectl("delete pod regfast-0 regfast-1 regfast-2")
    await_all_healthy()
    assert owners() == before
    eventually(lambda: "\talive\t" in operator.ask("members", "web").stdout)
    node.kubectl("delete pod web cache-1")
    eventually(lambda: "left" in operator.ask("members", "web").stdout)
    await_all_healthy()
    assert re.findall(r"\tcache-\d", owners()) == re.findall(r"\tcache-\d", before)


def start_writes(node, service):
    """Returns a client that has written each key once, and continues until its standard input is closed."""
    command = sys.executable, "-B", Path(__file__).with_name("writes.py"), "test-token", service
    client = node.cluster.start(*command, name="writes", host=node.sandbox, stdin=subprocess.PIPE)
    client.wait_for("key-999 ", seconds=180)
    return client


def serving_pods(client):
    """The pod of each write so far."""
    return re.findall(r"(\S+) \d+\n", client.output())


def assert_each_write_counts(client):
    client.popen.stdin.close()
    assert client.wait(180) == 0, client.log()
    print(f"{len(serving_pods(client))} writes, of which none failed or was lost")


def deploy_workers(node, operator):
    """Follows "Run the worker in Kubernetes" in docs/guides/state.md."""
    go("build", "-o", node.cluster.dir / "worker/worker", "./examples/worker", env={"CGO_ENABLED": 0})
    node.sandbox.podman(
        "build", "-t", "worker:1", "-f", "-", "worker", input='FROM scratch\nCOPY worker /\nENTRYPOINT ["/worker"]\n'
    )
    node.import_image("worker:1")
    operator.shell("regfast secure token cluster workers register:workers read:workers")
    operator.update_credentials()
    node.kubectl(
        "create secret generic workers --from-file=cluster/ca.pem --from-file=token=cluster/workers.token "
        "--from-literal=handover-secret=the-secret-of-the-workers"
    )
    manifest = (MODULE / "examples/worker/kubernetes.yaml").read_text()
    node.kubectl("apply -f -", input=manifest.replace("WORKER_IMAGE", "localhost/worker:1"))


def test_a_rollout_of_the_worker_loses_no_write_and_one_with_a_wrong_secret_stalls(node, operator):
    def ready_pods():
        return set(
            node.kubectl(
                "get endpointslices -l kubernetes.io/service-name=workers "
                "-o jsonpath={.items[*].endpoints[?(@.conditions.ready==true)].targetRef.name}"
            ).split()
        )

    operator.shell(operator.guide_blocks("sh")[0])
    deploy_workers(node, operator)
    first = node.await_rollout("workers")
    client = start_writes(node, "workers")

    node.kubectl("rollout restart deployment/workers")
    second = node.await_rollout("workers")
    assert client.running(), client.log()
    assert not first & second and set(serving_pods(client)) == first | second

    writes_before = len(serving_pods(client))
    node.kubectl("set env deployment/workers HANDOVER_SECRET=not-the-secret-of-the-workers")
    eventually(lambda: "does not accept this member's secret" in operator.ask("members", "workers").stdout)
    node.kubectl("rollout status --timeout=1m deployment/workers", code=1)  # outlasts every time limit of the handover
    assert len(node.pods("workers")) == 4 and ready_pods() == second
    assert set(serving_pods(client)[writes_before:]) == second
    assert set(node.kubectl("get pods -o jsonpath={..restartCount}").split()) == {"0"}

    node.kubectl("rollout undo deployment/workers")
    assert node.await_rollout("workers") == second
    assert_each_write_counts(client)


def deploy_rooms(node, operator, packages):
    """Runs the commands of "Shard an existing server" in the guide, with Podman in place of Docker."""
    section = operator.guide.split("## Shard an existing server")[1].split("\n## ")[0]
    prepare, apply = section.split("```")[1::2]
    [image_file] = packages(f"regfast-proxy-*-{platform.machine()}-image.tar")
    proxy_image = node.sandbox.podman("load", "-i", image_file).split()[-1]
    rooms_image = "localhost/rooms:1"
    variables = f"PROXY_IMAGE={proxy_image} ROOMS_IMAGE={rooms_image}\n"
    shutil.copytree(TOP / "client/examples/rooms", node.cluster.dir / "rooms")
    operator.shell(variables + prepare.replace("docker", shlex.join(node.sandbox.podman_command)))
    node.import_image(proxy_image)
    node.import_image(rooms_image)
    operator.update_credentials()
    operator.shell(variables + apply)


def test_a_rollout_of_sidecars_and_routers_loses_no_write(node, operator, packages):
    need("go")
    operator.shell(operator.guide_blocks("sh")[0])
    deploy_rooms(node, operator, packages)
    first = node.await_rollout("rooms")
    first_routers = node.await_rollout("rooms-router", replicas=2)
    client = start_writes(node, "rooms")

    node.kubectl("rollout restart deployment/rooms deployment/rooms-router")
    second = node.await_rollout("rooms")
    second_routers = node.await_rollout("rooms-router", replicas=2)
    assert_each_write_counts(client)
    assert not first & second and not first_routers & second_routers
    assert set(serving_pods(client)) == first | second
    assert set(node.kubectl("get pods -o jsonpath={..restartCount}").split()) == {"0"}
    eventually(lambda: node.kubectl("get pdb rooms rooms-router -o jsonpath={..disruptionsAllowed}") == "1 1")
