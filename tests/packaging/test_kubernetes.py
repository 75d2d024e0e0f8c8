# SPDX-License-Identifier: MIT
"""The guide, the chart and the image, in a real Kubernetes of one node.

There is no kube-proxy, so the address of a Service leads nowhere, except that of the API server, which the node has.
dnsmasq stands in for CoreDNS, and the image web for that of the guide's example.
"""
import json
import os
import re
import textwrap
import time
from pathlib import Path

import pytest
from harness import TOP, need, until

pytestmark = pytest.mark.packages

NODE_IP, API_IP = "10.200.0.1", "10.202.0.1"
IMAGE = re.search(r"repository: (\S+)", (TOP / "tools/packaging/chart/values.yaml").read_text())[1]
SEEDS = "regfast-gossip.default.svc.cluster.local"
CNI = {"cniVersion": "0.4.0", "name": "pods", "plugins": [
    {"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.201.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
CONTAINERD = """version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
containerd = {snapshotter = "native"}
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/run/cni"}
"""
KUBELET = {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "clusterDNS": [NODE_IP],
           "clusterDomain": "cluster.local", "resolvConf": "/dev/null", "volumePluginDir": "/run/volumes", "failSwapOn": False,
           "cgroupsPerQOS": False, "enforceNodeAllocatable": [], "makeIPTablesUtilChains": False,
           # For kubectl exec and port-forward: the API server has no client certificate.
           "authentication": {"anonymous": {"enabled": True}}, "authorization": {"mode": "AlwaysAllow"}}
KERNEL_SETTINGS = ("vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops",
                   "kernel/keys/root_maxkeys", "kernel/keys/root_maxbytes")
KUBECTL = "kubectl --kubeconfig=kubeconfig --cache-dir=cache"
# Serves the addresses that Kubernetes has published for the service regfast-gossip.
SERVE_NAMES = f"""
dnsmasq --conf-file=/dev/null --pid-file=/run/dnsmasq.pid --no-resolv --no-hosts --local=/#/ --addn-hosts=/run/names
while sleep 2; do
    {KUBECTL} get endpointslices -l kubernetes.io/service-name=regfast-gossip -o "jsonpath=$1" >/run/names &&
        kill -HUP $(cat /run/dnsmasq.pid)
done"""
READY_ENDPOINTS = ("{range .items[*].endpoints[?(@.conditions.ready==true)]}"
                   "{.addresses[0]} " + SEEDS + " {.hostname}." + SEEDS + "{'\\n'}{end}")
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

    def start(self, words):
        self.cluster.start(*words.split(), host=self.sandbox)

    def write(self, path, text):
        self.sandbox.run("install", "-D", "-m", "644", "/dev/stdin", path, input=text)

    def start_control_plane(self):
        self.sandbox.run("openssl", "genrsa", "-out", "accounts.key", 2048)
        self.write("tokens", "test-token,admin,admin,system:masters\n")
        for words in ("set-cluster test --server=https://127.0.0.1:443 --insecure-skip-tls-verify",
                      "set-credentials admin --token=test-token", "set-context test --cluster=test --user=admin", "use-context test"):
            self.kubectl(f"config {words}")
        self.start("etcd --data-dir /run/etcd")
        self.start("kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certificates --token-auth-file=tokens "
                   "--secure-port=443 --authorization-mode=RBAC --kubelet-preferred-address-types=InternalIP "
                   f"--advertise-address={NODE_IP} --service-cluster-ip-range=10.202.0.0/24 --service-account-issuer=test "
                   "--service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key")
        eventually(lambda: self.kubectl("get --raw /readyz", code=None) == "ok")
        self.start("kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --flex-volume-plugin-dir=/run/volumes "
                   "--root-ca-file=certificates/apiserver.crt")
        self.start("kube-scheduler --kubeconfig=kubeconfig --leader-elect=false")

    def start_containerd(self):
        self.write("/run/cni/pods.conflist", json.dumps(CNI))
        self.write("containerd.toml", CONTAINERD)
        self.start("containerd --config containerd.toml")
        self.sandbox.podman("build", "-t", "pause", "-f", "-", "web", input='FROM web\nENTRYPOINT ["/busybox", "sleep", "1000000"]\n')
        eventually(lambda: self.sandbox.run("ctr", "version", code=None).returncode == 0)
        tagged = f"{IMAGE}:{self.cluster.build.cache['CMAKE_PROJECT_VERSION']}"
        for number, image in enumerate((tagged, "web", "pause")):
            self.sandbox.podman("save", "-o", f"{number}.tar", image)
            self.sandbox.run("ctr", "-n", "k8s.io", "images", "import", "--snapshotter", "native", f"{number}.tar")

    def start_kubelet(self):
        for setting in KERNEL_SETTINGS:  # kubelet would change them for the whole machine: it gets ordinary files
            self.write(f"/run/{setting}", "0\n")
            self.sandbox.run("mount", "--bind", f"/run/{setting}", f"/proc/sys/{setting}")
        (self.cluster.dir / "logs").mkdir()
        self.sandbox.run("mount", "--bind", "logs", "/var/log")
        self.write("kubelet.json", json.dumps(KUBELET))
        self.start(f"kubelet --config=kubelet.json --kubeconfig=kubeconfig --node-ip={NODE_IP}")


@pytest.fixture(autouse=True)
def programs():
    need("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kubectl", "helm", "containerd", "dnsmasq")
    if not Path("/usr/lib/cni/ptp").exists():
        pytest.skip("containernetworking-plugins is not installed")


def test_the_guide_a_rolling_update_and_loss_of_all_registries(cluster, sandbox, archive, packages):
    def shell(script):
        return sandbox.run("bash", "-ec", f"trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n{script}", env=variables).stdout

    def guide_command(text):
        [command] = [line for line in guide.splitlines() if text in line]
        return shell(command)

    def ask(*arguments, code=None):
        ip = node.kubectl("get pod regfast-0 -o jsonpath={.status.podIP}", code=code)
        return sandbox.run(archive / "bin/regfast", "-s", ip, *arguments, code=code,
                           env={"REGFAST_CA": "cluster/ca.pem", "REGFAST_TOKEN_FILE": "cluster/shop.token"})

    def await_all_healthy():
        node.kubectl("rollout status --timeout=5m statefulset/regfast statefulset/cache")
        for group in ("registry-group", "cache.default"):
            eventually(lambda: ask("members", group).stdout.count("\talive\thealthy\tyes\t") == 3)
        eventually(lambda: ask("doctor", "-agreement").returncode == 0)
        assert set(node.kubectl("get pods -o jsonpath={..restartCount}").split()) == {"0"}

    def owners():
        return ask("match", "cache.default", *(f"key-{number}" for number in range(1000)), code=0).stdout

    node = Node(cluster, sandbox)
    node.kubectl("label namespace default pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted")
    guide = (archive / "docs/operations/kubernetes.md").read_text()
    example, member = re.findall(r"(?s)```yaml\n(.*?)```", guide)
    variables = {"PATH": f"{archive}/bin:{os.environ['PATH']}", "KUBECONFIG": cluster.dir / "kubeconfig", "HOME": cluster.dir,
                 "IMAGE": IMAGE}
    [chart] = packages("*-chart.tgz")
    (cluster.dir / chart.name).symlink_to(chart)
    node.write("cache.yaml", re.sub(r"( +)image: .*", r"\1image: localhost/web\n\1imagePullPolicy: Never\n"
                                    r"\1command: [/busybox, httpd, -f, -p, '11211']", example)
               .replace("      containers:", "      terminationGracePeriodSeconds: 1\n      containers:"))
    assert re.search(r"alice\tcache-1\t10\.201\.0\.\d+:11211\n$", shell("".join(re.findall(r"(?s)```sh\n(.*?)```", guide))))
    await_all_healthy()

    before = owners()
    node.write("/var/lib/kubelet/seccomp/regfast.json", (archive / "seccomp.json").read_text())
    shell("regfast secure token cluster web register:web")
    guide_command("kubectl replace")
    guide_command("seccompProfile.type")
    await_all_healthy()
    assert json.loads(ask("info", "-json").stdout)["engine"] == "uring"
    assert any("member_left name='regfast-0'" in log.read_text()
               for log in cluster.dir.glob("logs/pods/default_regfast-2_*/registry/0.log"))
    assert owners() == before
    guide_command("kubectl exec")

    node.kubectl("create secret generic web --from-file=cluster/ca.pem --from-file=cluster/web.token")
    node.kubectl("apply -f -", input=LEASED_POD + textwrap.indent(member.replace("regfast.default", SEEDS), " " * 6)
                 + "        - {name: REGFAST_CA, value: /secret/ca.pem}\n        - {name: REGFAST_TOKEN_FILE, value: /secret/web.token}\n")
    eventually(lambda: "\talive\t" in ask("members", "web").stdout)

    node.kubectl("delete pod regfast-0 regfast-1 regfast-2")
    await_all_healthy()
    assert owners() == before
    eventually(lambda: "\talive\t" in ask("members", "web").stdout)
    node.kubectl("delete pod web cache-1")
    eventually(lambda: "left" in ask("members", "web").stdout)
    await_all_healthy()
    assert re.findall(r"\tcache-\d", owners()) == re.findall(r"\tcache-\d", before)
