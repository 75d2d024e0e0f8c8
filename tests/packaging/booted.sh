# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# booted.sh DIR - install, upgrade and purge. It runs inside the root that debian.sh has booted.
source tests/packaging/common.sh

apt()
{
    command apt -y --no-install-recommends "$@" &>>apt.log
}

# All paths, and all accounts. apt, dpkg and the journal may keep their own records.
system_state()
{
    find / -xdev -regextype egrep -regex '/srv|/var/(log|cache|lib/apt)|/var/lib/dpkg/[a-z]*-old' -prune -o -print | sort
    cat /etc/passwd /etc/group
}

elapsed()
{
    echo "$(((${EPOCHREALTIME/./} - started_us) / 1000)) ms"
}

main_pid()
{
    systemctl show --value -p MainPID regfast
}

has_no_owner()
{
    not regfast match web alice && regfast info
}

first_commands()
{
    started_us=${EPOCHREALTIME/./}
    apt install ./first/regfast_*.deb ./first/regfast-registry_*.deb
    systemctl -q is-active regfast
    passed "two files installed, and the unit runs: $(elapsed)"
    regfast run -group web -port 8081 -- python3 -m http.server -b 127.0.0.1 8081 &>run.log &
    eventually prints 127.0.0.1:8081 regfast match web alice
    passed "a service registered and looked up: $(elapsed)"
    kill $!
    eventually has_no_owner
    passed "killed and gone: $(elapsed)"
    wait
}

safe_defaults()
{
    # The registry's sockets are the only ones here. 0100007F is 127.0.0.1.
    [[ $(awk 'FNR > 1 { sub(/:.*/, "", $2); print $2 }' /proc/net/{tcp,udp}{,6} | sort -u) == 0100007F ]]
    prints 'engine\s+uring' regfast info
    systemctl -q is-enabled regfast
    systemd-analyze verify --man=no regfast.service
    systemd-analyze security --threshold=15 regfast >security.log
    passed "loopback only, io_uring, $(grep -o 'exposure level.*[0-9]' security.log)"
}

libraries()
{
    apt install ./first/*.deb tcc libc6-dev pkgconf
    regfast register -group web -id web-1 -addr 127.0.0.1:80 -registries 127.0.0.1 &>register.log &
    eventually regfast match web alice
    awk '/^```$/ && found { exit } found; /^```c$/ { found = 1 }' /usr/share/doc/regfast/README.md >ask.c
    pkgconf --cflags --libs regfast | xargs tcc ask.c -o ask
    prints web-1 ./ask
    prints web-1 python3 -c 'import regfast; print(regfast.Client("127.0.0.1").match("web", "alice").id)'
    passed "programs in C and Python use the installed library"
}

upgrade_under_load()
{
    local old_pid
    old_pid=$(main_pid)
    echo 'connections = 1234' >>/etc/regfast/registry.conf
    eventually grep web-1 /var/lib/regfast/members.snapshot
    python3 tests/packaging/lookups.py sh -c 'apt -y install ./next/*.deb >>apt.log 2>&1' >lookups.log ||
        { cat lookups.log && false; }
    prints '\+next' dpkg-query -W regfast-registry
    (($(main_pid) != old_pid))
    prints 'connections.*1234' registry -print-config
    passed "an upgrade under load keeps the configuration: $(<lookups.log)"
}

remove_and_install()
{
    apt remove regfast-registry
    not regfast info &>/dev/null
    [[ -e /etc/regfast/registry.conf && -e /var/lib/regfast/members.snapshot ]]
    apt install ./next/regfast-registry_*.deb
    eventually prints web-1 regfast match web alice
    passed "remove stops the registry and keeps its files; install starts it again"
}

purge()
{
    kill %%
    wait
    apt purge --autoremove -oAPT::AutoRemove::{Suggests,Recommends}Important=false \
        regfast regfast-registry libregfast0 libregfast-dev python3-regfast tcc libc6-dev pkgconf
    system_state | diff before -
    not grep -sx registry /proc/[0-9]*/comm
    [[ -z $(systemctl list-units --all --no-legend 'regfast*') ]]
    passed "purge leaves no file, account, unit or process"
}

archive()
{
    sed -n '/^tar -xf/,/enable --now/{s/sudo //g;p}' INSTALL.md | bash -e &>archive.log
    prints '^/usr/local/bin/registry$' readlink "/proc/$(main_pid)/exe"
    prints 'engine\s+uring' /usr/local/bin/regfast info
    systemctl reload regfast
    passed "the commands of INSTALL.md start the static registry in its unit"
}

eventually systemctl is-active multi-user.target
system_state >before
first_commands
safe_defaults
libraries
upgrade_under_load
remove_and_install
purge
archive
