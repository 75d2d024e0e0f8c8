# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# toolchain.sh - sourced by common.sh: finds or fetches the compilers and interpreters that are newer than Debian's.

toolchain_dir=$(realpath -m "$(dirname "${BASH_SOURCE[0]}")/../build/toolchain")
declare -A toolchain_names=([gcc]='GCC 16' [cmake]='CMake 4.4' [python]='Python 3.15' [node]='Node.js 26'
    [java]='JDK 25 with Maven 3.10')

# reports_version MAJOR MINOR COMMAND...: whether the first version that the command prints is that or a later one.
reports_version()
{
    [[ $("${@:3}" 2>/dev/null) =~ ([0-9]+)\.([0-9]+) ]] &&
        ((BASH_REMATCH[1] > $1 || (BASH_REMATCH[1] == $1 && BASH_REMATCH[2] >= $2)))
}

has_gcc() { reports_version 16 0 gcc -dumpfullversion; }
has_cmake() { reports_version 4 4 cmake --version; }
has_python() { reports_version 3 15 python3 --version; }
has_node() { reports_version 26 0 node --version; }

# Maven must also run on such a JDK.
has_java()
{
    local versions='javac ([0-9]+).*Apache Maven ([0-9]+)\.([0-9]+).*Java version: ([0-9]+)'
    [[ $(javac -version 2>&1 && mvn --batch-mode --version 2>&1) =~ $versions ]] &&
        ((BASH_REMATCH[1] >= 25 && BASH_REMATCH[4] >= 25 && BASH_REMATCH[2] * 100 + BASH_REMATCH[3] >= 310))
}

# create_environment DIRECTORY PACKAGE...: micromamba's --quiet would hide its errors too.
create_environment()
{
    rm -rf "$1"
    micromamba create -y -p "$1" --override-channels -c conda-forge "${@:2}" &>"$1.log" && return
    tail "$1.log" >&2
    return 1
}

# link_programs PATH...: an environment also has programs such as openssl, so its bin/ must not be in the PATH.
link_programs()
{
    ln -sf -t "$toolchain_dir/bin" "$@"
}

# conda-forge's GCC is set up to build conda's packages. This makes it build for the host.
fetch_gcc()
{
    local directory=$toolchain_dir/gcc processor program runtime
    processor=$(uname -m)
    local prefix=$directory/bin/$processor-conda-linux-gnu
    create_environment "$directory" "gxx_impl_linux-${processor#x86_}=16" || return
    # Its RPATH would make each program load conda's zlib. Only the sanitizers need one, to find their own runtime.
    runtime=$(dirname "$("$prefix-gcc" -print-file-name=specs)")
    ln -sf -t "$runtime" "$directory"/lib/lib*san.so.? &&
        sed -i "s|%{!static:-rpath [^}]*}|%{fsanitize=*:-rpath ${runtime// /\\\\ }}|" "$runtime/specs" || return
    for program in gcc-ar gcc-nm gcc-ranlib gcov; do
        ln -sf "$prefix-$program" "$toolchain_dir/bin/$program" || return
    done
    for program in c++ g++ cc gcc; do
        printf '#!/bin/sh\nexec "%s" --sysroot=/ "$@"\n' "$prefix-$program" |
            install /dev/stdin "$toolchain_dir/bin/$program" || return
    done
}

fetch_cmake()
{
    create_environment "$toolchain_dir/cmake" cmake=4.4 && link_programs "$toolchain_dir"/cmake/bin/{cmake,ctest}
}

fetch_python()
{
    local directory=$toolchain_dir/python certificates=/etc/ssl/certs/ca-certificates.crt
    create_environment "$directory" python=3.15 || return
    # Like Debian's Python, this one must trust the host's private CAs, such as that of a proxy.
    [[ ! -e $certificates ]] || ln -sf $certificates "$directory/ssl/cacert.pem"
    link_programs "$directory/bin/python3"
}

fetch_node()
{
    create_environment "$toolchain_dir/node" nodejs=26 && link_programs "$toolchain_dir"/node/bin/{node,npm,npx}
}

# The Maven of conda-forge is too old, so it only fetches the official one.
fetch_java()
{
    local directory=$toolchain_dir/java maven=3.10.3 certificate
    local sha256=b1700e1b386c37af31b844749c33b478b7074646af6bd7f399eede47538176a1
    local archive=$directory/apache-maven-$maven-bin.tar.gz
    export JAVA_HOME=$directory/lib/jvm
    create_environment "$directory" openjdk=25.0.2 maven=3.9.16 && link_programs "$JAVA_HOME"/bin/* || return
    for certificate in /usr/local/share/ca-certificates/*.crt; do
        [[ ! -e $certificate ]] || keytool -importcert -cacerts -noprompt -alias "$certificate" -file "$certificate"
    done
    "$directory/bin/mvn" --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
        "-Dartifact=org.apache.maven:apache-maven:$maven:tar.gz:bin" "-DoutputDirectory=$directory" &&
        sha256sum --check --quiet <<<"$sha256  $archive" && tar -xf "$archive" -C "$directory" &&
        link_programs "$directory/apache-maven-$maven/bin/mvn"
}

# use_toolchain PART...: the parts are the keys of toolchain_names. Each comes from the PATH, or is fetched once into
# toolchain_dir. Exits the script if neither works.
use_toolchain()
{
    local part missing=() names=''
    PATH=$toolchain_dir/bin:$PATH
    [[ ! -e $toolchain_dir/bin/mvn ]] || export JAVA_HOME=$toolchain_dir/java/lib/jvm
    for part; do
        if ! "has_$part"; then
            missing+=("$part")
            names+=${names:+, }${toolchain_names[$part]}
        fi
    done
    ((${#missing[@]} > 0)) || return 0
    command -v micromamba >/dev/null || die 2 "missing or too old: $names.
Put these or later versions first into the PATH, or install micromamba, with which this script fetches them from conda-forge:
https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html"
    install_packages 'ca-certificates file /etc/ssl/certs ca-certificates ca-certificates'
    install -D -m 644 /dev/null "$toolchain_dir/.regfast-toolchain" # the mark for install-toolchain
    mkdir -p "$toolchain_dir/bin"
    for part in "${missing[@]}"; do
        say "installing ${toolchain_names[$part]} from conda-forge into ${toolchain_dir#"$PWD"/}"
        if ! { "fetch_$part" && hash -r && "has_$part"; }; then
            die 2 "could not install ${toolchain_names[$part]}; try again, or put it first into the PATH"
        fi
    done
}

# client/go needs a newer Go than Debian has. Debian's Go fetches the official one.
use_new_go()
{
    local directory=$PWD/build/go version=1.27.5 module
    export GOPATH=${GOPATH:-$directory/path} GOCACHE=${GOCACHE:-$directory/cache}
    PATH=$directory/root/bin:$PATH
    if ! [[ $(go env GOVERSION) =~ ^go1\.([0-9]+) ]] || ((BASH_REMATCH[1] < 27)); then
        say "installing Go $version into build/go"
        module=golang.org/toolchain@v0.0.1-go$version.linux-$(go env GOARCH)
        go mod download -modcacherw "$module" && mkdir -p "$directory" &&
            cp -rT "$(go env GOMODCACHE)/$module" "$directory/root" && chmod -R u+wx "$directory/root" || return
        unset GOROOT
        hash -r
    fi
}
