# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# node.sh - sourced by kubernetes.sh: start_node starts a Kubernetes of one node inside the test's namespaces.
#
# There is no kube-proxy, so the address of a service leads nowhere. dnsmasq stands in for CoreDNS.
hash etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kubectl

node_ip=10.200.0.1
export KUBECONFIG=$PWD/kubeconfig KUBECACHEDIR=$PWD/cache

start_control_plane()
{
    openssl genrsa -out accounts.key 2048
    echo "$key,admin,admin,system:masters" >tokens
    kubectl config set-cluster test --server=https://127.0.0.1:6443 --insecure-skip-tls-verify
    kubectl config set-credentials admin --token="$key"
    kubectl config set-context test --cluster=test --user=admin
    kubectl config use-context test
    etcd --data-dir /run/etcd &>etcd.log &
    kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certificates --token-auth-file=tokens \
        --advertise-address=$node_ip --service-cluster-ip-range=10.202.0.0/24 --service-account-issuer=test \
        --service-account-{,signing-}key-file=accounts.key &>apiserver.log &
    eventually kubectl get --raw /readyz
    kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --flex-volume-plugin-dir=/run/volumes \
        --root-ca-file=certificates/apiserver.crt &>controllers.log &
    kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false &>scheduler.log &
}

start_containerd()
{
    mkdir cni
    cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp",
 "ipam": {"type": "host-local", "subnet": "10.201.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
    cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
containerd = {snapshotter = "native"}
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni"}
END
    containerd --config containerd.toml &>containerd.log &
    printf 'FROM web\nENTRYPOINT ["/busybox", "sleep", "1000000"]\n' | podman build -t pause -f - web
    eventually ctr version
    for image in regfast web pause; do
        podman save $image | ctr -n k8s.io images import --snapshotter native -
    done
}

start_kubelet()
{
    # kubelet would change these settings of the machine's kernel. It gets ordinary files in their place.
    for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}; do
        echo 0 >"/run/${setting##*/}"
        mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
    done
    mkdir logs
    mount --bind logs /var/log
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
clusterDNS: [$node_ip]
clusterDomain: cluster.local
resolvConf: /dev/null
volumePluginDir: /run/volumes
failSwapOn: false
cgroupsPerQOS: false
enforceNodeAllocatable: []
makeIPTablesUtilChains: false
END
    kubelet --config=kubelet.yaml --kubeconfig="$KUBECONFIG" --node-ip=$node_ip &>kubelet.log &
}

# Serves the addresses that Kubernetes has published for the service regfast-gossip.
serve_names()
{
    local name=regfast-gossip.default.svc.cluster.local
    local lines="{range .items[*].endpoints[?(@.conditions.ready==true)]}"
    lines+="{.addresses[0]} $name {.hostname}.$name{'\n'}{end}"
    dnsmasq --conf-file=/dev/null --pid-file=/run/dnsmasq.pid --no-resolv --no-hosts --local=/#/ --addn-hosts=/run/names
    while sleep 2; do
        kubectl get endpointslices -l kubernetes.io/service-name=regfast-gossip -o "jsonpath=$lines" >/run/names || continue
        kill -HUP "$(</run/dnsmasq.pid)"
    done
}

start_node()
{
    ip link set lo up
    ip address add $node_ip/32 dev lo
    start_control_plane
    start_containerd
    start_kubelet
    serve_names 2>names.log &
    eventually prints ' Ready' kubectl get nodes
} >node.log
