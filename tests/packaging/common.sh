# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2034
#
# common.sh - sourced by each part. A part ends at the first command that fails.
set -Eeuo pipefail
trap 'echo "failed: ${BASH_SOURCE[0]}:$LINENO: $BASH_COMMAND" >&2' ERR

tests=$PWD/tests/packaging
packages=$PWD/build/packages
key=$(head -c 32 /dev/urandom | base64)
cd "$1"

passed()
{
    echo "  ok: $*"
}

not()
{
    ! "$@"
}

# prints PATTERN COMMAND...: the command succeeds, and a line of its output matches.
prints()
{
    local output
    if ! output=$("${@:2}" 2>&1) || ! grep -qE -- "$1" <<<"$output"; then
        echo "${*:2}: expected success and '$1', got: $output" >&2
        return 1
    fi
}

# eventually COMMAND...: succeeds within three minutes.
eventually()
{
    local deadline_s=$((SECONDS + 180))
    while ((SECONDS < deadline_s)); do
        "$@" >/dev/null 2>&1 && return
        sleep "${pause_s:-0.2}"
    done
    "$@" >&2 || { echo "still fails after three minutes: $*" >&2 && false; }
}

# has_alive COUNT GROUP REGFAST...
has_alive()
{
    (($("${@:3}" members "$2" | grep -cw alive) == $1))
}

# unpack PROCESSOR DIR
unpack()
{
    mkdir "$2"
    tar -xf "$packages"/regfast-*-linux-"$1".tar.gz --strip-components=1 -C "$2"
}

podman()
{
    command podman --root "$PWD/podman" --storage-driver vfs --cgroup-manager cgroupfs --events-backend none \
        --runtime runc "$@"
}

# Builds the image regfast in archive/, and the image web, whose /service listens on port 8081.
build_images()
{
    mount -t tmpfs none /run
    mount -t tmpfs none /var/lib
    unpack "$(uname -m)" archive
    podman build -f archive/Containerfile -t regfast archive
    mkdir web
    cp /bin/busybox web
    printf '#!/busybox sh\nexec /busybox httpd -f -p 8081\n' >web/service
    chmod +x web/service
    printf 'FROM scratch\nCOPY busybox service /\n' >web/Containerfile
    grep -E '^(COPY|ENTRYPOINT) ' archive/INSTALL.md >>web/Containerfile
    podman build -t web web
} >images.log
