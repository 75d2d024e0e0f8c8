# SPDX-License-Identifier: MIT
# shellcheck shell=bash
# shellcheck disable=SC2034 # The scripts that source this file use its variables.
#
# common.sh - sourced by tools/test, tools/demo and tools/release: lists and installs the required
# packages, and builds with progress output. Requires only bash 5.

# One line for each package: its name for apt, a probe for systems without dpkg, and optionally its
# names for dnf and pacman. The probes:
#   command NAME, header FILE, file PATH
#   library NAME  a module of pkg-config, or libNAME.so
#   any NAME      a command that need not come from a package, even on Debian
#   daemon NAME   a command whose package starts the service NAME; if we install it, we turn that off
#   fuzzer NAME   that Clang can link libFuzzer and the sanitizers
build_needs='
binutils             command objcopy       binutils            binutils
libc6-dev            header stdio.h        glibc-devel         glibc
linux-libc-dev       header linux/types.h  kernel-headers      linux-api-headers
ninja-build          command ninja         ninja-build         ninja
pkgconf              command pkg-config    pkgconf-pkg-config  pkgconf
libck-dev            library ck            ck-devel            ck
libcmocka-dev        library cmocka        libcmocka-devel     cmocka
libcurl4-openssl-dev library libcurl       libcurl-devel       curl
libinih-dev          library inih          inih-devel          libinih
libjansson-dev       library jansson       jansson-devel       jansson
libmimalloc-dev      library mimalloc      mimalloc-devel      mimalloc
libnghttp2-dev       library libnghttp2    libnghttp2-devel    libnghttp2
libprotobuf-c-dev    library libprotobuf-c protobuf-c-devel    protobuf-c
libssl-dev           library libcrypto     openssl-devel       openssl
liburing-dev         library liburing      liburing-devel      liburing
libxxhash-dev        library libxxhash     xxhash-devel        xxhash
libzstd-dev          library libzstd       libzstd-devel       zstd
zlib1g-dev           library zlib          zlib-devel          zlib
protobuf-compiler    command protoc        protobuf-compiler   protobuf
protobuf-c-compiler  command protoc-gen-c  protobuf-c-compiler protobuf-c
scdoc                command scdoc         scdoc               scdoc
'
fuzz_needs='
clang-22           command clang-22
libclang-rt-22-dev fuzzer clang-22
llvm-22            command llvm-symbolizer-22
node-llhttp        file /usr/share/include/llhttp/llhttp.h
'

# shellcheck source=tools/toolchain.sh
source "$(dirname "${BASH_SOURCE[0]}")/toolchain.sh"

# Registries started here must not read the installed configuration, or notify systemd.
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

# Prints apt-get, dnf or pacman; nothing on other systems.
package_manager()
{
    local manager
    if [[ -e /etc/debian_version ]]; then # other distributions also package apt
        echo apt-get
        return
    fi
    for manager in dnf pacman; do
        if command -v "$manager" >/dev/null; then
            echo "$manager"
            return
        fi
    done
}

# is_installed PACKAGE PROBE ARGUMENT
is_installed()
{
    if [[ $2 != any && $(package_manager) == apt-get ]]; then
        [[ $(dpkg-query -W -f '${db:Status-Status}\n' "$1" 2>/dev/null) =~ (^|$'\n')installed ]]
        return
    fi
    case $2 in
    command | any) command -v "$3" ;;
    daemon) PATH=$PATH:/usr/sbin command -v "$3" || [[ -e /usr/lib/systemd/system/$3.service ]] ;;
    file) [[ -e $3 ]] ;;
    header) echo "#include <$3>" | gcc -E - ;;
    library) pkg-config --exists "$3" || [[ $(gcc -print-file-name="lib$3.so") == /* ]] ;;
    fuzzer)
        echo 'int LLVMFuzzerTestOneInput(const void *d, unsigned long n) { return !d && n; }' |
            "$3" -fsanitize=fuzzer,address,undefined -x c - -o /dev/null
        ;;
    esac >/dev/null 2>&1
}

# missing_packages NEEDS: prints the missing packages, one per line, by their names on this
# system. A name that is known only for Debian is printed as debian:NAME on other systems.
missing_packages()
{
    local package probe argument dnf pacman manager
    manager=$(package_manager)
    while read -r package probe argument dnf pacman; do
        if [[ -n $package ]] && ! is_installed "$package" "$probe" "$argument"; then
            case $manager in
            apt-get) echo "$package" ;;
            dnf | pacman) echo "${!manager:-debian:$package}" ;;
            *) echo "debian:$package" ;;
            esac
        fi
    done <<<"$1" | sort -u
}

# explain_missing PACKAGE...: ends the script on a system without apt.
explain_missing()
{
    local package known=() unknown=() text="packages are missing."
    local -A install=([dnf]='dnf install' [pacman]='pacman -S --needed')
    for package; do
        [[ $package == debian:* ]] && unknown+=("${package#*:}") || known+=("$package")
    done
    ((${#known[@]} == 0)) || text+=$'\n'"As root, run: ${install[$(package_manager)]} ${known[*]}"
    ((${#unknown[@]} == 0)) || text+=$'\n'"Install what Debian calls: ${unknown[*]}"
    die 2 "$text"
}

# as_root COMMAND...: runs it without input, through sudo if needed. Prompts for a password only
# on a terminal.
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

apt_wait_s=600 # for another apt to finish

# apt_get ARGUMENT...: runs apt-get as root. If another apt holds a lock, as on a freshly booted
# host, it waits, and exits the script after apt_wait_s.
#
# apt's own option DPkg::Lock::Timeout waits for one of its locks only, and `update` takes another.
apt_get()
{
    local errors code has_reported='' deadline_s=$((SECONDS + apt_wait_s))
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
        if [[ -z $has_reported ]]; then
            say "waiting for apt's lock $lock, which $holder holds"
            has_reported=yes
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
    while read -r package kind name _; do
        if [[ $kind == daemon && " ${*:2} " == *" $package "* ]]; then
            say "turning off the service $name, which came with its package"
            # update-rc.d fails for a service that has only a systemd unit.
            as_root update-rc.d "$name" disable 2>/dev/null || as_root systemctl disable "$name" ||
                say "could not disable the service $name"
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
    [[ $(package_manager) == apt-get ]] || explain_missing "${missing[@]}"
    if ((EUID != 0)) && ! command -v sudo >/dev/null; then
        die 2 "missing: ${missing[*]}; as root: apt-get install ${missing[*]}"
    fi
    say "installing ${missing[*]}"
    apt_get update || die 2 "apt-get update failed; missing: ${missing[*]}"
    apt_get install -y --no-install-recommends "${missing[@]}" ||
        die 2 "apt-get could not install: ${missing[*]}"
    stop_daemons "$1" "${missing[@]}"
}

# thin_progress: passes one of ninja's "[12/80] ..." lines every ten seconds, and all other lines.
# Used for logs; a terminal gets ninja's own status line.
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

# A new warning of a compiler or a library must not stop a user's build. CI and the longer tiers turn this on.
warnings_as_errors=OFF

# build_preset PRESET BUILD_DIR [TARGET...]: configures and builds. Returns non-zero if it fails.
build_preset()
{
    local preset=$1 build_dir=$2
    shift 2
    local configure=(cmake --preset "$preset" -B "$build_dir" "-DCMAKE_COMPILE_WARNING_AS_ERROR=$warnings_as_errors")
    if command -v ccache >/dev/null; then
        configure+=(-DCMAKE_C_COMPILER_LAUNCHER=ccache)
    fi
    mkdir -p "$build_dir"
    local build=(with_huge_pages cmake --build "$build_dir" --parallel "$(nproc)")
    if (($# > 0)); then
        build+=(--target "$@")
    fi
    say "$preset: configuring"
    local log=$build_dir.configure.log
    # The cache may name an older toolchain. And when CMake notices another compiler, it forgets the preset's variables.
    if ! "${configure[@]}" &>"$log" </dev/null || grep -q 'require your cache to be deleted' "$log"; then
        "${configure[@]}" --fresh &>"$log" </dev/null || {
            cat "$log"
            return 1
        }
    fi
    say "$preset: building"
    if [[ -t 1 ]]; then
        "${build[@]}" </dev/null
    else
        "${build[@]}" </dev/null | thin_progress
        return "${PIPESTATUS[0]}"
    fi
}
