# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# container.sh WORK_DIR - the image and the seccomp profile, in Podman.
source tests/packaging/common.sh

# start NAME PROFILE IMAGE ARGUMENT...
start()
{
    podman run -d --name "$1" --security-opt "seccomp=$2" --network host --cap-drop all --read-only \
        --ulimit nofile=4096 --ulimit nproc=4096 --log-driver k8s-file "${@:3}" >/dev/null
}

# serves PROFILE ENGINE: a registry, and `regfast run` as process 1, from start to stop.
serves()
{
    start registry "$1" regfast -advertise 127.0.0.1 -bind-advertise 127.0.0.1 -encrypt "$key"
    start web "$1" web -group web -port 8081 -registries localhost -encrypt "$key" -- /service
    eventually prints :8081 archive/bin/regfast match web alice
    prints "engine\s+$2" podman exec registry regfast info
    podman exec registry regfast -admin /var/lib/regfast/admin.sock keys list >/dev/null
    podman stop -t 30 web >/dev/null
    eventually prints left archive/bin/regfast members web
    podman stop -t 30 registry >/dev/null
    prints '^0$' podman wait registry
    podman rm -v registry web >/dev/null
}

# Linux 4.18 has no call with a number from 424 on. This profile answers ENOSYS to them.
old_kernel_profile()
{
    local names
    names=$(awk '$2 ~ /^__NR_/ && $3 ~ /^[0-9]+$/ && $3 >= 424 { printf "\"%s\",", substr($2, 6) }' \
        /usr/include/asm-generic/unistd.h)
    printf '{"defaultAction": "SCMP_ACT_ALLOW",
             "syscalls": [{"names": [%s], "action": "SCMP_ACT_ERRNO", "errnoRet": 38}]}' "${names%,}"
}

ip link set lo up
build_images
passed "the image has $(podman images --format '{{.Size}}' regfast)"
serves /usr/share/containers/seccomp.json epoll
passed "the default profile: epoll"
serves archive/seccomp.json uring
passed "our profile: io_uring"
old_kernel_profile >old.json
serves old.json epoll
passed "only the system calls of Linux 4.18: epoll"
