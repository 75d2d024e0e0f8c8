# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# common.sh - sourced by tools/test and tools/demo: what this project needs of the machine, how it is
# installed, and a build that shows how far it is. It expects bash 5 and nothing else.

# One line each: the Debian package, and how to see without dpkg that what we need of it is there:
#   command NAME, header FILE, file PATH
#   any NAME      a command that may come from elsewhere, also on Debian
#   daemon NAME   a command whose package starts the service NAME; if we install it, we turn that off
#   fuzzer        clang can link libFuzzer and the sanitizers
build_needs='
gcc             command gcc
libc6-dev       header stdio.h
cmake           command cmake
ninja-build     command ninja
pkg-config      command pkg-config
libck-dev       header ck_epoch.h
liburing-dev    header liburing.h
libxxhash-dev   header xxhash.h
libmimalloc-dev header mimalloc.h
libcmocka-dev   header cmocka.h
libssl-dev      header openssl/evp.h
libjansson-dev  header jansson.h
libinih-dev     header ini.h
libyaml-dev     header yaml.h
libnghttp2-dev  header nghttp2/nghttp2.h
libprotobuf-c-dev   header protobuf-c/protobuf-c.h
protobuf-c-compiler command protoc-c
python3         command python3
scdoc           command scdoc
'
test_needs='
g++                command g++
clang              command clang
libclang-rt-14-dev fuzzer
llvm               command llvm-symbolizer
clang-format       command clang-format
curl               command curl
git                command git
iproute2           command ip
man-db             command man
mold               command mold
procps             command ps
nftables           command nft
python3-venv       file /usr/lib/python3.11/ensurepip
serf               command serf
systemd            command systemd-analyze
'
# Real clients, for tests/system/api.
test_needs+='
bind9-dnsutils         command dig
chromium               command chromium
golang-go              command go
golang-google-grpc-dev file /usr/share/gocode/src/google.golang.org/grpc
protobuf-compiler      command protoc
protoc-gen-go-1-3      file /usr/bin/protoc-gen-go
grpc-proto             file /usr/share/grpc-proto
python3-grpcio         file /usr/lib/python3/dist-packages/grpc
nodejs                 any node
npm                    any npm
haproxy                daemon haproxy
nginx                  daemon nginx
nutcracker             daemon nutcracker
prometheus             daemon prometheus
'

# Our registries must not take the options of an installed one, nor talk to systemd.
export REGFAST_CONFIG=none
unset NOTIFY_SOCKET WATCHDOG_USEC

started_s=$SECONDS

# say TEXT: one line of progress, with the time since the start.
say()
{
    local elapsed_s=$((SECONDS - started_s))
    printf '[%d:%02d] %s\n' $((elapsed_s / 60)) $((elapsed_s % 60)) "$*"
}

# die CODE TEXT
die()
{
    local code=$1
    shift
    printf '%s: %s\n' "${0##*/}" "$*" >&2
    exit "$code"
}

on_debian_12()
{
    [[ -r /etc/os-release ]] && command -v dpkg-query >/dev/null &&
        (. /etc/os-release && [[ $ID == debian && $VERSION_ID == 12 ]])
}

# is_there PACKAGE KIND [WHAT]
is_there()
{
    if [[ $2 != any ]] && on_debian_12; then
        [[ $(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null) == installed ]]
        return
    fi
    case $2 in
    command | any) command -v "$3" >/dev/null ;;
    daemon) PATH=$PATH:/usr/sbin command -v "$3" >/dev/null ;;
    file) [[ -e $3 ]] ;;
    header) echo "#include <$3>" | gcc -E - >/dev/null 2>&1 ;;
    fuzzer)
        echo 'int LLVMFuzzerTestOneInput(const void *d, unsigned long n) { return !d && n; }' |
            clang -fsanitize=fuzzer,address,undefined -x c - -o /dev/null 2>/dev/null
        ;;
    esac
}

# missing_packages NEEDS: prints the packages that are not there, one a line.
missing_packages()
{
    local package kind what
    while read -r package kind what; do
        if [[ -n $package ]] && ! is_there "$package" "$kind" "$what"; then
            echo "$package"
        fi
    done <<<"$1"
}

# as_root COMMAND...: without input, through sudo if need be; never waits for a password that nobody
# can type.
as_root()
{
    if ((EUID == 0)); then
        "$@" </dev/null
    elif [[ -t 0 ]]; then
        sudo "$@" </dev/null # which asks for a password on the terminal
    else
        sudo -n "$@" </dev/null
    fi
}

apt_wait_s=600 # for another apt to end

# apt_get ARGUMENT...: runs apt-get as root. While another apt works, as on a machine that has just
# started, it waits and says so; if that takes too long, it ends the script.
#
# apt's own option DPkg::Lock::Timeout waits for one of its locks only, and `update` takes another.
apt_get()
{
    local errors code has_told='' deadline_s=$((SECONDS + apt_wait_s))
    local locked='Could not get lock ([^ ]+)(\. It is held by ([^'$'\n'']+)| - open \(11: )'
    errors=$(mktemp) || return 1
    while true; do
        as_root env DEBIAN_FRONTEND=noninteractive LC_ALL=C \
            apt-get -qq -o Dpkg::Use-Pty=0 "$@" 2>"$errors"
        code=$?
        if ((code == 0)) || ! [[ $(<"$errors") =~ $locked ]]; then
            break
        fi
        local lock=${BASH_REMATCH[1]} holder=${BASH_REMATCH[3]:-another process}
        if ((SECONDS >= deadline_s)); then
            rm -f "$errors"
            die 2 "apt-get $1: $holder still holds $lock after $apt_wait_s s; try again when it has ended"
        fi
        if [[ -z $has_told ]]; then
            say "waiting for apt's lock $lock, which $holder holds"
            has_told=yes
        fi
        sleep 2
    done
    cat "$errors" >&2
    rm -f "$errors"
    return "$code"
}

# stop_daemons NEEDS PACKAGE...: Debian starts the service of a new package, now and at each boot. The
# tests need only its program.
stop_daemons()
{
    local package kind name
    while read -r package kind name; do
        if [[ $kind == daemon && " ${*:2} " == *" $package "* ]]; then
            say "turning off the service $name, which came with its package"
            as_root update-rc.d "$name" disable || say "could not disable the service $name"
            as_root invoke-rc.d --quiet "$name" stop || say "could not stop the service $name"
        fi
    done <<<"$1"
}

# install_packages NEEDS: apt is called only if something is missing.
install_packages()
{
    local missing
    mapfile -t missing < <(missing_packages "$1")
    if ((${#missing[@]} == 0)); then
        return 0
    fi
    if ! on_debian_12; then
        die 2 "missing, by their Debian 12 names: ${missing[*]}; install them and try again"
    fi
    if ((EUID != 0)) && ! command -v sudo >/dev/null; then
        die 2 "missing: ${missing[*]}; as root: apt-get install ${missing[*]}"
    fi
    say "installing ${missing[*]}"
    apt_get update || die 2 "apt-get update failed; missing: ${missing[*]}"
    apt_get install -y --no-install-recommends "${missing[@]}" ||
        die 2 "apt-get could not install: ${missing[*]}"
    stop_daemons "$1" "${missing[@]}"
}

# thin_progress: of ninja's "[12/80] ..." lines passes one in ten seconds, of the others every one.
# For output that is kept: a terminal gets ninja's own single line.
thin_progress()
{
    local line last_s=$SECONDS progress='^\[([0-9]+)/([0-9]+)\]'
    while IFS= read -r line; do
        if [[ $line =~ $progress ]]; then
            if ((SECONDS - last_s < 10)) && [[ ${BASH_REMATCH[1]} != "${BASH_REMATCH[2]}" ]]; then
                continue
            fi
            last_s=$SECONDS
        fi
        printf '%s\n' "$line"
    done
}

# with_huge_pages COMMAND...: for compilers and analyzers. They follow pointers through a large heap, and
# take up to a fifth less time if it has huge pages (glibc 2.35; others ignore this).
with_huge_pages()
{
    GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=$((64 << 20)) "$@"
}

# build_preset PRESET BUILD_DIR [TARGET...]: configures and builds. Returns non-zero if it fails.
build_preset()
{
    local preset=$1 build_dir=$2
    shift 2
    local configure=(cmake --preset "$preset" -B "$build_dir")
    if command -v ccache >/dev/null; then
        configure+=(-DCMAKE_C_COMPILER_LAUNCHER=ccache)
    fi
    local build=(with_huge_pages cmake --build "$build_dir" --parallel "$(nproc)")
    if (($# > 0)); then
        build+=(--target "$@")
    fi
    say "$preset: configuring"
    if ! "${configure[@]}" >"$build_dir.configure.log" 2>&1 </dev/null; then
        cat "$build_dir.configure.log"
        return 1
    fi
    say "$preset: building"
    if [[ -t 1 ]]; then
        "${build[@]}" </dev/null
    else
        "${build[@]}" </dev/null | thin_progress
        return "${PIPESTATUS[0]}"
    fi
}
