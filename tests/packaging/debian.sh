# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# debian.sh WORK_DIR - boots a fresh Debian 12 with systemd, and runs booted.sh in it.
source tests/packaging/common.sh

# Later runs use this root again. They write only to an overlay.
fresh=$PWD/../fresh-root
if [[ ! -d $fresh ]]; then
    debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,python3,curl bookworm new >debootstrap.log
    mv new "$fresh"
fi
mkdir root upper overlay
mount -t overlay -o "lowerdir=$fresh,upperdir=upper,workdir=overlay" overlay root

mkdir -p root/srv/{first,next,tests/packaging}
cp "$tests"/{common.sh,booted.sh,lookups.py} root/srv/tests/packaging
cp "$packages"/*.deb root/srv/first
cp "$packages"/*.tar.gz "$tests/../../tools/packaging/INSTALL.md" root/srv
for file in "$packages"/*.deb; do
    version=$(dpkg-deb --field "$file" Version)
    dpkg-deb --raw-extract "$file" next
    sed -i "s/$version/$version+next/" next/DEBIAN/control
    dpkg-deb -Znone --build next root/srv/next >/dev/null
    rm -r next
done

cp /etc/hosts /etc/resolv.conf root/etc
chroot root sh -c 'apt-get update &&
    apt-get install -y --download-only --no-install-recommends /srv/first/*.deb tcc libc6-dev pkgconf' &>download.log

mount -t tmpfs none /run
systemd-nspawn --directory root --boot --private-network --register=no --keep-unit --console=read-only &>boot.log &
nspawn=$!
eventually pgrep -P $nspawn -x systemd
nsenter --all --target "$(pgrep -P $nspawn -x systemd)" \
    env -i -C /srv PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive bash tests/packaging/booted.sh /srv
kill $nspawn
wait $nspawn
