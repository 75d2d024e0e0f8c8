# SPDX-License-Identifier: MIT
"""Usage of tools/test, tools/demo and tools/release, and how they install packages."""

import re
import shutil

import pytest
from harness import TOP, need, run

# The messages of apt 2.6.1. In the second, the other process ended while apt looked for it.
LISTS_LOCKED = """E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7910 (apt-get)
E: Unable to lock directory /var/lib/apt/lists/
"""
PACKAGES_LOCKED = """E: Could not get lock /var/lib/dpkg/lock-frontend - open (11: Resource temporarily unavailable)
E: Unable to acquire the dpkg frontend lock (/var/lib/dpkg/lock-frontend), is another process using it?
"""

# Fails once for each file update* or install* beside it, with that file's text.
FAKE_APT = """#!/bin/sh
cd "${0%/*}" || exit 1
case $* in
*' update') kind=update ;;
*' install '*' new') kind=install ;;
esac
echo $kind >>calls
for file in $kind*; do
    [ -e "$file" ] || exit 0
    cat "$file" >&2
    rm "$file"
    exit 100
done
"""


def shell(script, code=0):
    done = run("bash", "-c", f"source {TOP}/tools/common.sh; {script}", code=code)
    return done.stdout + done.stderr


@pytest.mark.parametrize(
    "script", ["tools/test", "tools/demo", "tools/release", "tools/install-toolchain", "tests/soak/fuzz"]
)
def test_help_and_unknown_options(script):
    assert f"usage: {script}" in run(TOP / script, "--help").stdout
    assert "--bogus" in run(TOP / script, "--bogus", code=2).stderr
    with open("/dev/full", "w") as full:
        assert ": standard output: cannot write" in run(TOP / script, "--help", stdout=full, code=1).stderr


@pytest.mark.parametrize(
    "script, arguments, text",
    [
        ("tools/test", ["--since"], "--since ''"),
        ("tools/test", ["--since", "none"], "--since 'none'"),
        ("tools/test", ["--fuzz-seconds", "none"], "1 to 999"),
        ("tools/demo", ["--build-dir", "/nonexistent"], "bin/registry"),
        ("tools/test", ["--only", "rust"], "c, go, python and java"),
        ("tools/test", ["--full", "fast"], "--full 'fast': allowed are slow libraries sharding"),
        ("tools/test", ["--ci", "--only", "go"], "--ci and --only"),
        ("tests/soak/fuzz", ["none"], "no fuzzer 'none'"),
    ],
)
def test_wrong_values_are_named(script, arguments, text):
    assert text in run(TOP / script, *arguments, code=2).stderr


def test_a_build_directory_is_relative_to_the_caller(build):
    assert "--bogus" in run(TOP / "tools/demo", "--build-dir", "..", "--bogus", cwd=build.dir / "bin", code=2).stderr


@pytest.mark.parametrize(
    "manager, advice",
    [
        ("dnf", "run: dnf install one-dnf\nInstall what Debian calls: three"),
        ("pacman", "run: pacman -S --needed one-pacman\nInstall what Debian calls: three"),
        ("", "missing.\nInstall what Debian calls: one three"),
    ],
)
def test_without_apt_the_command_is_printed(manager, advice):
    system = f"package_manager() {{ echo {manager}; }}; "
    needs = "one command no-such-command one-dnf one-pacman\nbash command bash\nthree header no/such.h"
    assert advice in shell(f"{system} install_packages '{needs}'", code=2)


@pytest.mark.parametrize(
    "javac, maven, jdk_of_maven, code",
    [
        ("25.0.3", "3.10.3", "25.0.3", 0),
        ("26", "4.0.0", "26", 0),
        ("17.0.9", "3.10.3", "25.0.3", 2),
        ("25.0.3", "3.9.16", "25.0.3", 2),
        ("25.0.3", "3.10.3", "17.0.9", 2),
    ],
)
def test_an_old_jdk_or_maven_needs_micromamba(tmp_path, javac, maven, jdk_of_maven, code):
    output = shell(
        f"""cd {tmp_path}; PATH={tmp_path} toolchain_dir={tmp_path}
        javac() {{ echo 'javac {javac}'; }}
        mvn() {{ echo 'Apache Maven {maven}'; echo 'Java version: {jdk_of_maven}, vendor: Debian'; }}
        use_toolchain java""",
        code,
    )
    assert re.search("(?s)JDK 25 with Maven 3.10.*micromamba", output) if code else output == ""


@pytest.mark.parametrize(
    "gcc, cmake, python, node, missing",
    [
        ("16.1.0", "4.4.0", "3.15.0", "v26.0.0", None),
        ("17.0.1", "5.0.0", "4.0.0", "v28.1.0", None),
        ("12.2.0", "3.25.1", "3.11.2", "v18.19.0", "GCC 16, CMake 4.4, Python 3.15, Node.js 26"),
        ("16.1.0", "4.3.9", "3.9.20", "v26.0.0", "CMake 4.4, Python 3.15"),
        ("", "4.4.0", "3.15.0", "v26.0.0", "GCC 16"),
    ],
)
def test_one_message_names_each_old_program_of_the_toolchain(tmp_path, gcc, cmake, python, node, missing):
    output = shell(
        f"""PATH={tmp_path} toolchain_dir={tmp_path}
        gcc() {{ echo {gcc}; }}; cmake() {{ echo cmake version {cmake}; }}
        python3() {{ echo Python {python}; }}; node() {{ echo {node}; }}
        use_toolchain gcc cmake python node""",
        2 if missing else 0,
    )
    assert re.fullmatch(f"(?s)bash: missing or too old: {missing}.\n.*micromamba.*" if missing else "", output)


def test_a_failed_download_shows_the_error_of_micromamba(tmp_path):
    output = shell(
        f"""toolchain_dir={tmp_path}; cmake() {{ false; }}; install_packages() {{ :; }}
        micromamba() {{ echo no route to host; false; }}
        use_toolchain cmake""",
        2,
    )
    assert "no route to host" in output and "could not install CMake 4.4" in output


def test_the_toolchain_replaces_only_its_own_files(tmp_path):
    for program in "python3", "micromamba":
        (tmp_path / program).write_text("#!/bin/sh\nexit 1\n")
        (tmp_path / program).chmod(0o755)
    (tmp_path / "home/python").mkdir(parents=True)

    def install(directory):
        return shell(f"PATH={tmp_path}:$PATH {TOP}/tools/install-toolchain {tmp_path / directory}", 2)

    assert "name a new or empty directory" in install("home") and (tmp_path / "home/python").exists()
    for _ in range(2):  # A failed download can be repeated.
        assert "could not install Python 3.15" in install("new")


def test_a_preset_keeps_its_variables_when_the_compiler_changes(tmp_path):
    (tmp_path / "CMakeLists.txt").write_text("cmake_minimum_required(VERSION 4.4)\nproject(p C)\n")
    shutil.copy(TOP / "CMakePresets.json", tmp_path)
    (tmp_path / "gcc").symlink_to(shutil.which("gcc"))
    shell(f"cd {tmp_path}; build_preset asan build/asan && PATH={tmp_path}:$PATH build_preset asan build/asan")
    cache = (tmp_path / "build/asan/CMakeCache.txt").read_text()
    assert f"={tmp_path}/gcc\n" in cache and re.search(r"RF_SANITIZE:\w+=address", cache)


def test_without_apt_the_probes_find_what_this_build_has_used():
    assert shell('package_manager() { echo dnf; }; install_packages "$build_needs"') == ""


@pytest.fixture
def install(tmp_path):
    """Installs the package `new`. Returns the output and apt's calls."""
    (tmp_path / "apt-get").write_text(FAKE_APT)
    (tmp_path / "apt-get").chmod(0o755)

    def install(code, wait_s=60, **errors):
        for name, text in errors.items():
            (tmp_path / name).write_text(text)
        output = shell(
            f"""PATH={tmp_path}:$PATH apt_wait_s={wait_s}
            package_manager() {{ echo apt-get; }}; is_there() {{ false; }}; as_root() {{ "$@"; }}; sudo() {{ false; }}
            install_packages 'new command new'""",
            code,
        )
        return output, (tmp_path / "calls").read_text().split()

    return install


def test_apt_is_called_once(install):
    output, calls = install(0)
    assert "waiting" not in output and calls == ["update", "install"]


def test_another_apt_is_waited_for(install):
    output, calls = install(0, update1=LISTS_LOCKED, update2=LISTS_LOCKED, install=PACKAGES_LOCKED)
    assert output.count("waiting") == 2 and "E: " not in output and calls == ["update"] * 3 + ["install"] * 2
    assert "waiting for apt's lock /var/lib/apt/lists/lock, which process 7910 (apt-get) holds" in output
    assert "waiting for apt's lock /var/lib/dpkg/lock-frontend, which another process holds" in output


def test_the_wait_has_a_limit(install):
    output, calls = install(2, wait_s=0, update=LISTS_LOCKED)
    assert "apt-get update: process 7910 (apt-get) still holds /var/lib/apt/lists/lock after 0 s" in output
    assert calls == ["update"]


def test_other_errors_are_no_reason_to_wait(install):
    output, calls = install(2, install="E: Unable to locate package new\n")
    assert "E: Unable to locate package new" in output and "apt-get could not install: new" in output
    assert "waiting" not in output and calls == ["update", "install"]


def test_only_the_service_of_a_new_package_is_turned_off():
    output = shell("""package_manager() { echo apt-get; }; dpkg-query() { [[ ${!#} == old ]] && echo installed; }
        sudo() { false; }; as_root() { echo "$*"; }
        install_packages $'old daemon old-service\\nhuge any bash\\nnew daemon new-service'""")
    assert "installing new" in output and "old" not in output and "huge" not in output
    assert "update-rc.d new-service disable" in output and "invoke-rc.d --quiet new-service stop" in output


def test_a_service_without_an_init_script_is_disabled():
    output = shell("""as_root() { [[ $1 != update-rc.d ]] && echo "$*"; }; stop_daemons 'new daemon new-service' new""")
    assert "systemctl disable new-service" in output and "could not" not in output


def test_every_installed_server_is_listed_under_the_name_of_its_service():
    need("dpkg-query")
    scripts = (TOP / "tools/test").read_text() + (TOP / "tools/test-full.sh").read_text()
    needs = re.findall(r"(?m)^(\S+) +(command|file|daemon) (\S+)$", scripts)
    assert needs
    for package, kind, name in needs:
        files = run("dpkg-query", "--listfiles", package, code=None).stdout
        services = re.findall(r"(?m)/systemd/system/([^/\n]+)\.service$", files)
        if name in services or (services and kind == "daemon"):
            assert kind == "daemon" and name in services, package
