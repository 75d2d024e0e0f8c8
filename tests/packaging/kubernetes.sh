# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# kubernetes.sh WORK_DIR - the manifests, in a real Kubernetes of one node.
source tests/packaging/common.sh
# shellcheck source=tests/packaging/node.sh
source "$tests/node.sh"

pause_s=1

# ask POD ARGUMENT...
ask()
{
    archive/bin/regfast -s "$(kubectl get pod "$1" -o 'jsonpath={.status.podIP}')" "${@:2}"
}

is_whole()
{
    kubectl rollout status --timeout=5m statefulset/regfast deployment/web >>kubectl.log
    eventually has_alive 3 registry-group ask regfast-0
    eventually has_alive 2 web ask regfast-0
    eventually ask regfast-0 verify
    [[ $(kubectl get pods -o 'jsonpath={..restartCount}') == '0 0 0 0 0' ]]
}

build_images
start_node
{
    kubectl label namespace default pod-security.kubernetes.io/{enforce,warn}=restricted
    kubectl create secret generic regfast-gossip --from-literal=key="$key"
    kubectl apply --validate=strict --warnings-as-errors -f archive/kubernetes
} >>kubectl.log
SECONDS=0
is_whole
passed "three registries and two members run under the policy 'restricted': $SECONDS s"

ask regfast-0 match web key-{1..1000} >owners
install -D archive/seccomp.json /var/lib/kubelet/seccomp/regfast.json
sed 's/{type: RuntimeDefault}/{type: Localhost, localhostProfile: regfast.json}/' archive/kubernetes/registry.yaml |
    kubectl apply -f - >>kubectl.log
SECONDS=0
is_whole
prints 'engine\s+uring' ask regfast-0 info
grep -q "member_left name='regfast-0'" logs/pods/default_regfast-2_*/registry/0.log
ask regfast-0 match web key-{1..1000} | cmp owners
passed "a rolling update to our seccomp profile: a registry leaves first, and no key has moved: $SECONDS s"

SECONDS=0
kubectl delete pod regfast-{0..2} >>kubectl.log
is_whole
passed "all registries replaced at once: the members find the new ones: $SECONDS s"

kubectl scale deployment/web --replicas=1 >>kubectl.log
eventually prints left ask regfast-0 members web
passed "a member whose pod is deleted leaves"
