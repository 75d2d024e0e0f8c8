# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# static.sh WORK_DIR - the static programs and the wheel.
source tests/packaging/common.sh

# A root without any library. Its nsswitch.conf names only a module, as with systemd-resolved.
make_root()
{
    unpack "$1" "$1"
    mkdir "$1/etc" "$1/proc"
    mount -t proc proc "$1/proc"
    cp "/usr/bin/qemu-$1-static" "$1/qemu"
    echo '127.0.0.2 in-hosts' >"$1/etc/hosts"
    printf 'nameserver 127.0.0.1\nsearch test\n' >"$1/etc/resolv.conf"
    echo 'hosts: resolve' >"$1/etc/nsswitch.conf"
}

ip link set lo up
dnsmasq --conf-file=/dev/null --pid-file= --no-resolv --no-hosts --host-record=in-dns.test,127.0.0.3
make_root x86_64
make_root aarch64
# Old processors: no AVX2 or AES-NI, and no atomics of ARMv8.1.
x86=(chroot x86_64 /qemu -cpu core2duo)
arm=(chroot aarch64 /qemu -cpu cortex-a53)

"${x86[@]}" /bin/registry -id x86 -addr 127.0.0.2 -bind 127.0.0.2 -registries in-dns -encrypt "$key" 2>x86.log &
registries=($!)
"${arm[@]}" /bin/registry -id arm -addr 127.0.0.3 -bind 127.0.0.3 -registries in-hosts -encrypt "$key" 2>arm.log &
registries+=($!)
eventually has_alive 2 registry-group "${x86[@]}" /bin/regfast -s in-hosts
eventually has_alive 2 registry-group "${arm[@]}" /bin/regfast -s in-dns
passed "x86-64 and arm64 form an encrypted cluster by name, in roots without libraries"

rm ./*/etc/nsswitch.conf
for name in in-hosts in-dns; do
    member=(/bin/regfast register -group web -addr 127.0.0.1:80 -registries "$name" -encrypt "$key")
    "${x86[@]}" "${member[@]}" -id "x86-$name" &>>members.log &
    "${arm[@]}" "${member[@]}" -id "ärm-$name" &>>members.log &
done
regfast=$(uname -m)/bin/regfast
for address in 127.0.0.2 127.0.0.3; do
    eventually has_alive 4 web "$regfast" -s $address
    "$regfast" -s $address match web schlüssel-{1..20000} >$address.owners
    prints '"id"' curl -fsS --noproxy '*' $address:9800/v1/match/web/alice
done
passed "members join through /etc/hosts and DNS, also without nsswitch.conf"
cmp 127.0.0.2.owners 127.0.0.3.owners
"$regfast" -s 127.0.0.2 verify >verify.log
passed "both processors give 20000 keys the same owners"

/usr/bin/python3 -m venv venv
PATH='' venv/bin/pip install -q --no-index --find-links "$packages" regfast
prints in- venv/bin/python -c 'import regfast; print(regfast.Client("127.0.0.3").match("web", "alice").id)'
passed "the wheel installs without a compiler, and asks a registry"

for pid in "${registries[@]}"; do
    kill "$pid"
    wait "$pid"
done
passed "both registries stop with exit code 0"
