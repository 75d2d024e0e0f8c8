# SPDX-License-Identifier: MIT
"""The Helm chart, installed in a real API server. Written with Kubernetes 1.34.3 and Helm 4.2.

The pods run as processes on hosts of the test. tests/packaging/test_kubernetes.py runs the image under a kubelet.
"""

import base64
import json
import re

import pytest
from control_plane import ControlPlane
from harness import TOP, need, run, until

pytestmark = pytest.mark.full

CHART = TOP / "tools/packaging/chart"
IMAGE_VARIABLES = dict(re.findall(r'"(REGFAST_\w+)=(.*?)"', (TOP / "tools/packaging/container/pack").read_text()))
ACCOUNT_DIR = "/var/run/secrets/kubernetes.io/serviceaccount"
VARIANTS = [
    "replicas=1,kubernetes.enabled=false,networkPolicy.enabled=false",
    "kubernetes.allNamespaces=true,networkPolicy.clients=null,networkPolicy.gossipPeers[0].ipBlock.cidr=10.0.0.0/8",
    "kubernetes.namespaces={default,kube-public},extraArgs={-log-level=debug},podAnnotations.a=b,nodeSelector.a=b,"
    "tolerations[0].operator=Exists,priorityClassName=high,image.pullSecrets[0].name=a,image.tag=a,"
    "podSecurityContext.seccompProfile.type=Localhost,podSecurityContext.seccompProfile.localhostProfile=regfast.json",
]


@pytest.fixture(scope="module")
def plane(module_cluster):
    need("helm")
    return ControlPlane(module_cluster)


def helm(plane, *arguments, **options):
    __tracebackhide__ = True
    return plane.host.run("helm", *arguments, env=plane.variables, **options)


def restricted_namespace(plane, name):
    plane.kubectl(f"create namespace {name}")
    plane.kubectl(
        f"label namespace {name} pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted"
    )
    return name


def install(plane, namespace, *options):
    """Returns the three pods that the StatefulSet's controller creates."""
    helm(plane, "install", "regfast", CHART, "-n", restricted_namespace(plane, namespace), *options)
    path = f"/api/v1/namespaces/{namespace}/pods"
    until(lambda: len(plane.call("GET", path)["items"]) == 3, "the pods are admitted")
    return plane.call("GET", path)["items"]


def test_lint_and_validation(plane):
    namespace = restricted_namespace(plane, "validation")
    for values in ("replicas=3", "podMonitor.enabled=true,podMonitor.labels.a=b", *VARIANTS):
        helm(plane, "lint", "--strict", CHART, "--set", values)
    for name, values in (("regfast", "replicas=3"), *zip(("a", "b" * 53, "my-regfast"), VARIANTS)):
        plane.kubectl(
            "apply --dry-run=server --validate=strict --warnings-as-errors -f -",
            input=helm(plane, "template", name, CHART, "-n", namespace, "--set", values).stdout,
        )
    assert "honorLabels: true" in helm(plane, "template", CHART, "--set", "podMonitor.enabled=true").stdout
    for values, text in (
        ("replica=5", "replica"),
        ("kubernetes.allNamespaces=true,kubernetes.namespaces={a}", "exclude each other"),
    ):
        assert text in helm(plane, "template", CHART, "--set", values, code=1).stderr


@pytest.mark.parametrize("place", ["commonLabels", "commonAnnotations", "podLabels", "podAnnotations"])
def test_a_number_that_helm_would_rewrite_is_refused(cluster, plane, place):
    values = cluster.dir / "values.yaml"
    for value in "123456789012", "1000000", "1.10", "{a: b}":
        values.write_text(f"{place}:\n  account: {value}\n")
        assert re.search(
            "account is not a string.*in quotes", helm(plane, "template", CHART, "-f", values, code=1).stderr
        )
    values.write_text(f'{place}:\n  account: "1.10"\n  port: 65535\n')
    output = helm(plane, "template", CHART, "-f", values, "--set", f"{place}.long=123456789012").stdout
    assert all(pair in output for pair in ('"account": "1.10"', '"port": "65535"', '"long": "123456789012"'))


def test_hosts_are_probed_only_with_a_port(plane):
    assert "host-probe-port" not in helm(plane, "template", CHART).stdout
    assert "- -host-probe-port=9\n" in helm(plane, "template", CHART, "--set", "hostProbePort=9").stdout


def test_the_seed_of_a_single_registry_needs_no_dns(plane):
    for replicas, seeds in (1, "regfast-0"), (2, "regfast-0.regfast-gossip,regfast-1.regfast-gossip"):
        manifests = helm(plane, "template", "regfast", CHART, "--set", f"replicas={replicas}").stdout
        assert f"- -registries={seeds}\n" in manifests


def test_separate_nodes_are_required_unless_a_value_allows_shared_ones(plane):
    """The value is absent after an upgrade from 0.6.0 with --reuse-values."""
    for value, is_required in ("false", True), ("null", True), ("true", False):
        manifests = helm(plane, "template", CHART, "--set", f"allowSharedNodes={value}").stdout
        assert ("whenUnsatisfiable: DoNotSchedule" in manifests) == is_required


def test_the_registries_need_up_to_three_nodes(plane):
    for replicas, nodes_count in (1, 1), (2, 2), (3, 3), (5, 3):
        manifests = helm(plane, "template", CHART, "--set", f"replicas={replicas}").stdout
        assert f"minDomains: {nodes_count}\n" in manifests


def test_the_guide_restarts_no_registry_while_one_is_not_ready(plane):
    guide = (TOP / "docs/operations/kubernetes.md").read_text()
    words = "rollout restart", "image.tag", "helm rollback", "seccompProfile.type"
    [check] = {line.partition(" && ")[0] for line in guide.splitlines() if any(word in line for word in words)}
    install(plane, "unready")
    command = check.removeprefix("kubectl ").replace("=1m", "=1s")
    assert "pods to be ready" in plane.kubectl(f"-n unready {command}", code=1)


def test_the_values_of_common_charts_reach_the_objects(cluster, plane):
    """https://github.com/goharbor/harbor-helm/issues/874"""
    values = {
        "fullnameOverride": "ring",
        "priorityClassName": "system-cluster-critical",
        "commonLabels": {"team": "a"},
        "commonAnnotations": {"note": "b"},
        "podLabels": {"inject": False, "app.kubernetes.io/name": "other"},
        "podAnnotations": {"port": 9800},
        "service": {"type": "NodePort", "labels": {"c": "d"}, "annotations": {"e": "f"}},
        "serviceAccount": {"annotations": {"g": "h"}},
        "podSecurityContext": {"runAsUser": 1000, "runAsGroup": None},
        "securityContext": {"readOnlyRootFilesystem": False},
        "extraEnv": [{"name": "REGFAST_MAX_BUFFER_MEMORY", "value": "256MiB"}],
        "extraEnvFrom": [{"configMapRef": {"name": "more"}}],
        "extraVolumes": [{"name": "more", "emptyDir": {}}],
        "extraVolumeMounts": [{"name": "more", "mountPath": "/more"}],
        "affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "rack"}]}},
        "topologySpreadConstraints": [{"topologyKey": "rack", "maxSkew": 2, "whenUnsatisfiable": "DoNotSchedule"}],
    }
    (cluster.dir / "values.json").write_text(json.dumps(values))
    pod = install(plane, "values", "-f", cluster.dir / "values.json")[0]
    spec, [container] = pod["spec"], pod["spec"]["containers"]
    assert pod["metadata"]["labels"].items() >= {"inject": "false", "app.kubernetes.io/name": "regfast"}.items()
    assert pod["metadata"]["annotations"]["port"] == "9800"
    assert all(spec[name] == values[name] for name in ("priorityClassName", "affinity", "topologySpreadConstraints"))
    assert spec["securityContext"]["runAsUser"] == 1000 and "runAsGroup" not in spec["securityContext"]
    assert not container["securityContext"]["readOnlyRootFilesystem"]
    assert (container["env"][2:], container["envFrom"]) == (values["extraEnv"], values["extraEnvFrom"])
    assert values["extraVolumes"][0] in spec["volumes"] and values["extraVolumeMounts"][0] in container["volumeMounts"]
    items = json.loads(
        plane.kubectl("get -o json -f -", input=helm(plane, "get", "manifest", "regfast", "-n", "values").stdout)
    )["items"]
    objects = {(item.get("kind"), item["metadata"]["name"]): item["metadata"] for item in (pod, *items)}
    assert all((each["labels"]["team"], each["annotations"]["note"]) == ("a", "b") for each in objects.values())
    service, account = objects["Service", "ring"], objects["ServiceAccount", "ring"]
    assert (service["labels"]["c"], service["annotations"]["e"], account["annotations"]["g"]) == ("d", "f", "h")


def test_the_certificate_of_the_notes_and_of_the_guide_has_the_names_of_the_service(cluster, plane):
    notes = helm(plane, "install", "a", CHART, "-n", "shop", "--dry-run=client").stdout
    for text, name, namespace in (
        (notes, "a-regfast", "shop"),
        ((TOP / "docs/operations/kubernetes.md").read_text(), "regfast", "default"),
    ):
        cluster.regfast(
            "secure", "init", cluster.dir / name, *re.search(r"regfast secure init cluster(.*)", text)[1].split()
        )
        for host in (name, f"{name}.{namespace}", f"{name}.{namespace}.svc", f"{name}.{namespace}.svc.cluster.local"):
            run(
                "openssl",
                "verify",
                "-CAfile",
                cluster.dir / name / "ca.pem",
                "-verify_hostname",
                host,
                cluster.dir / name / "registry/cert.pem",
            )


def test_the_account_can_only_list_and_watch_services_and_slices(plane):
    def rules(account, namespace):
        return set(
            re.sub(
                " +", " ", plane.kubectl(f"auth can-i --list -n {namespace} --as=system:serviceaccount:{account}")
            ).splitlines()
        )

    install(plane, "least", "--set", "kubernetes.namespaces={kube-public}")
    for namespace, expected in (
        ("kube-public", {"endpointslices.discovery.k8s.io [] [] [list watch]", "services [] [] [list watch]"}),
        ("least", set()),
    ):
        assert rules("least:regfast", namespace) - rules("least:default", namespace) == expected


def test_registries_that_are_not_ready_can_be_evicted(plane):
    """By default, a disruption budget answers 429 while all its pods are unready."""
    for pod in install(plane, "eviction"):
        path = f"/api/v1/namespaces/eviction/pods/{pod['metadata']['name']}"
        plane.call(
            "PATCH",
            f"{path}/status",
            {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}},
        )
    until(lambda: plane.kubectl("-n eviction get pdb regfast -o jsonpath={.status.expectedPods}") == "3")
    plane.call(
        "POST",
        f"{path}/eviction",
        {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod["metadata"]["name"]}},
    )


def run_pod(cluster, plane, pod, host, ips):
    """Does what a kubelet would: mounts the volumes, expands the variables, and starts the command."""

    def write(path, text, mode):
        host.run("install", "-D", "-m", mode, "/dev/stdin", path, input=text)

    name, namespace, spec = pod["metadata"]["name"], pod["metadata"]["namespace"], pod["spec"]
    [container], volumes = spec["containers"], {volume["name"]: volume for volume in spec["volumes"]}
    for directory in ("/run", "/var/lib"):
        host.run("mount", "-t", "tmpfs", "none", directory)
    for mount in container["volumeMounts"]:
        volume, path = volumes[mount["name"]], mount["mountPath"]
        host.run("mkdir", "-p", path)
        if "secret" in volume:
            for key, value in plane.call(
                "GET", f"/api/v1/namespaces/{namespace}/secrets/{volume['secret']['secretName']}"
            )["data"].items():
                write(f"{path}/{key}", base64.b64decode(value).decode(), "400")
        elif path == ACCOUNT_DIR:
            write(f"{path}/token", plane.token(spec["serviceAccountName"], namespace), "400")
            write(f"{path}/ca.crt", plane.ca.read_text(), "444")
    write("/run/hosts", "".join(f"{ip} {other}.{spec['subdomain']}\n" for other, ip in ips.items()), "444")
    host.run("mount", "--bind", "/run/hosts", "/etc/hosts")
    fields = {"metadata.name": name, "status.podIP": ips[name]}
    variables = {
        item["name"]: item.get("value") or fields[item["valueFrom"]["fieldRef"]["fieldPath"]]
        for item in container["env"]
    }
    variables |= {
        "KUBERNETES_SERVICE_HOST": plane.ip6 if ":" in ips[name] else plane.host.ip,
        "KUBERNETES_SERVICE_PORT": 6443,
    }
    arguments = [re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], argument) for argument in container["args"]]
    return cluster.start(cluster.build.registry, *arguments, host=host, env=IMAGE_VARIABLES | variables)


@pytest.mark.parametrize(
    ("family", "address", "values"),
    [("IPv4", "10.201.0.7", "replicas=3"), ("IPv6", "fd00::7", "kubernetes.allNamespaces=true")],
)
def test_its_pods_form_a_cluster_and_read_their_groups(cluster, plane, family, address, values):
    namespace, secure = family.lower(), cluster.secure()
    pods = install(plane, namespace, "--set", values)
    plane.kubectl(f"-n {namespace} create secret generic regfast-secure --from-file={secure.registry_dir}")
    plane.call(
        "POST",
        f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices",
        {
            "metadata": {"name": "web", "labels": {"regfast/group": "web"}},
            "addressType": family,
            "ports": [{"port": 80}],
            "endpoints": [{"addresses": [address]}],
        },
    )
    hosts = {pod["metadata"]["name"]: plane.cluster.host() for pod in pods}
    ips = {name: host.ip if family == "IPv4" else "fd77::" + host.ip.rpartition(".")[2] for name, host in hosts.items()}
    for name, host in hosts.items() if family == "IPv6" else ():
        host.run("ip", "-batch", "-", input=f"address flush dev eth0\naddress add {ips[name]}/64 dev eth0 nodad\n")
    registries = [run_pod(cluster, plane, pod, hosts[pod["metadata"]["name"]], ips) for pod in pods]

    def with_port(ip, port):
        return f"[{ip}]:{port}" if family == "IPv6" else f"{ip}:{port}"

    def ask(name, *arguments, code=None):
        return cluster.regfast(
            "-s", with_port(ips[name], 9800), *arguments, host=plane.host, env=secure.variables(), code=code
        )

    for name in ips:
        for probe in ("readinessProbe", "livenessProbe"):
            url = f"http://{with_port(ips[name], 9800)}{pods[0]['spec']['containers'][0][probe]['httpGet']['path']}"
            until(lambda: plane.host.run("curl", "-fsg", "--noproxy", "*", url, code=None).returncode == 0, url)
        until(lambda: all(with_port(ip, 9800) in ask(name, "members", "registry-group").stdout for ip in ips.values()))
        assert (
            ask(name, "match", f"web.{namespace}", "key", code=0).stdout
            == f"key\t{with_port(address, 80)}\t{with_port(address, 80)}\n"
        )
    until(lambda: ask("regfast-0", "doctor", "-agreement").returncode == 0)
    for registry in registries:
        assert "source_failed" not in registry.log()
        registry.stop()
