# SPDX-License-Identifier: MIT
"""The program `registry` from outside: command line, errors, limits, signals."""

import contextlib
import os
import re
import resource
import signal
import stat
import time

import pytest
from harness import TOP, assert_in_time, refuses, run, until

LOCAL = ("-profile", "local")
TOO_LONG = "x" * 120  # for the path of a Unix socket


def options_in(help_text):
    """{name: description}"""
    return dict(re.findall(r"^  (?:-|(?=[a-z-]+=))([a-z-]+)(.*?)(?=^  \S|\Z)", help_text, re.MULTILINE | re.DOTALL))


def test_help_and_version(build):
    short = run(build.registry, "--help").stdout
    assert set(options_in(short)) == {
        "id",
        "bind",
        "bind-advertise",
        "addr",
        "advertise",
        "registries",
        "data-dir",
        "secure-dir",
    }
    for form in ("help", "-help", "-h", "--h"):
        assert run(build.registry, form).stdout == short
    assert not re.search(".{81}", short + run(build.registry, "--help-all").stdout)
    assert re.fullmatch(r"registry \d+\.\d+\.\d+\n", run(build.registry, "-version").stdout)


def test_the_manual_has_every_option_and_the_defaults_of_gossip(build):
    manual = (TOP / "tools/man/registry.1.scd").read_text()
    options = options_in(run(build.registry, "--help-all").stdout)
    assert len(options) > 40
    for name, description in options.items():
        entry = re.search(rf"(?:^|, )\*-?{name}\*(?:.*\n){{1,7}}", manual, re.MULTILINE)
        assert entry, f"the manual lacks {name}"
        if defaults := re.search(r"lan \w+, wan \w+, local \w+", " ".join(description.split())):
            assert f"Default: {defaults[0]}." in " ".join(entry[0].split())


def test_the_generated_references_are_up_to_date(build):
    run(TOP / "tools/generate-reference", "--check", build.dir)


def test_every_metric_is_listed(build, cluster):
    listing = run(build.registry, "-list-metrics").stdout
    line = r"\w+\t(counter|gauge|histogram)\t[\w,]*\t[A-Z0-9][^\t]+\.|\t\w+\t[\w,]*"
    assert [text for text in listing.splitlines() if not re.fullmatch(line, text)] == []
    registry = cluster.registry()
    shown = {name for name in registry.info() if re.match("(gossip|swim|serf|members|connections|process)_", name)}
    assert len(shown) > 100
    assert shown - set(re.findall(r"(?m)^\t(\w+)", listing)) <= {"connections_max"}

    metrics = registry.metrics()
    families = re.findall(r"(?m)^# TYPE (\w+) (\w+)$", metrics)
    assert sorted(families) == sorted(re.findall(r"(?m)^(\w+)\t(\w+)", listing))
    assert not re.search(r'=""[,}]', re.sub("regfast_info{.*", "", metrics)), "a series lacks a label value"


def test_process_metrics(cluster):
    before = time.time()
    registry = cluster.registry()

    assert before - 1 <= registry.metric("process_start_time_seconds") <= time.time()
    assert registry.metric("process_max_fds") == resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    assert 1 << 20 < registry.metric("process_resident_memory_bytes") < registry.metric("process_virtual_memory_bytes")
    until(lambda: registry.metric("process_cpu_seconds_total") > 0)
    for _ in range(200):
        cluster.enter(registry.connect())
    until(lambda: 200 < registry.metric("process_open_fds") <= registry.metric("process_max_fds"))


@pytest.mark.parametrize("option", ["-help", "-version", "-list-metrics"])
def test_fails_if_its_output_cannot_be_written(build, option):
    with open("/dev/full", "wb") as full:
        result = run(build.registry, option, stdout=full, code=1)
    assert result.stderr == "registry: cannot write to standard output: No space left on device\n"


@pytest.mark.parametrize(
    "arguments, text",
    [
        ("-gossip-option probe-timeout=1s", "probe-timeout=1s must be less than probe-interval=1s"),
        ("-gossip-option reconnect-timeout=1s", "reconnect-interval=30s"),
        ("-gossip-option gossip-interval=9ms", "-gossip-option gossip-interval '9ms': allowed 10ms..1m"),
        ("-gossip-option gossip-interval=90", "needs a unit, as in 90ms or 90s"),
        ("-gossip-option gossip-interval", "expected NAME=VALUE"),
        ("-gossip-option workers=1", "perhaps -workers"),
        ("-gossip-option gossip-nodes=1 -gossip-option gossip-nodes=2", "-gossip-option gossip-nodes is given twice"),
        ("-probe-interval 1s", "perhaps -gossip-option probe-interval=VALUE"),
        ("-gossip-option leave-propagate=2m", "allowed 0..1m"),
        ("-id a -id b", "option -id is given twice"),
        ("-profile moon", "moon"),
        ("-join 10.0.0.1", "unknown option '-join', perhaps -registries"),
        ("-retry-join=10.0.0.1", "perhaps -registries"),
        ("--initial-cluster a=http://10.0.0.1:2380", "perhaps -registries"),
        ("-node a", "perhaps -id"),
        ("-bogus", "bogus"),
        ("-bogus", "--help"),
        ("-bind 127.0.0.1:99999", "99999"),
        ("-io=kqueue", "kqueue"),
        ("--log-level loud", "loud"),
        ("--placement=crc16", "crc16"),
        ("-id a\udcffb -addr 127.0.0.1:0 -bind 127.0.0.1:0", "printable"),
        ("serve", "unexpected argument 'serve'; see registry --help"),
        ("bind=:7370", "unexpected argument 'bind=:7370' (did you mean -bind?)"),
        ("–bind :7370", "unexpected argument '–bind' (did you mean -bind?)"),
        ("-registries 10.0.0.1 10.0.0.2", "of -registries with commas"),
        ("-bind :9800", "-bind and -addr both have port 9800"),
        ("-addr", "addr"),
    ],
)
def test_wrong_usage_ends_with_2(build, arguments, text):
    refuses(2, text, build.registry, *arguments.split())


@pytest.mark.parametrize("options", ["-addr 192.0.2.1:9800", "-bind 192.0.2.1:7370", "-io epoll -addr 192.0.2.1:0"])
def test_refuses_an_address_that_the_host_lacks(cluster, options):
    refuses(1, "192.0.2.1", *cluster.registry_command(*options.split()))  # RFC 5737: for documentation only


def test_refuses_a_port_in_use(cluster):
    a = cluster.registry()
    refuses(1, a.port, *cluster.registry_command("-addr", a.addr))
    refuses(1, a.port, *cluster.registry_command("-addr", a.addr, "-io", "epoll"))
    refuses(1, a.gossip.split(":")[1], *cluster.registry_command("-bind", a.gossip))


def test_waits_for_a_port_that_is_about_to_be_free(cluster):
    """The io_uring of a killed registry holds its port a little longer than the process lives."""
    a = cluster.registry("-addr", f"{cluster.ip}:0")
    b = cluster.start(*cluster.registry_command("-addr", a.addr))
    a.kill()
    b.wait_for(" started ")


def test_the_default_client_port_is_9800(cluster):
    registry = cluster.registry("-addr", cluster.ip)
    assert registry.started["advertise"] == f"{cluster.ip}:9800"
    cluster.regfast("-s", f"{cluster.ip}:9800", "ping")


def test_the_ipv6_wildcard_accepts_ipv4_whatever_the_system_default_is(cluster):
    host = cluster.host(configured=False)
    if host.run("sh", "-c", "echo 1 >/proc/sys/net/ipv6/bindv6only", code=None).returncode != 0:
        pytest.skip("no IPv6")
    registry = cluster.registry("-addr", "[::]:0", host=host)
    for ip in ("[::1]", "127.0.0.1"):
        cluster.regfast("-s", f"{ip}:{registry.port}", "ping", host=host)


def test_logs_which_address_it_advertises_for_an_empty_host(cluster):
    registry = cluster.registry("-addr", ":0", "-bind", ":0")
    assert " for=gossip address=" in registry.log() and " for=clients address=" in registry.log()
    assert re.fullmatch(rf"[0-9.]+:{registry.port}", registry.started["advertise"])
    assert not registry.started["advertise"].startswith("0.0.0.0:")
    assert not registry.started["bind_advertise"].startswith("0.0.0.0:")


def test_logs_nowhere_if_standard_error_is_closed(cluster):
    """The lock file must not get descriptor 2, and with it the log."""
    registry = cluster.start(
        "sh",
        "-c",
        'exec "$@" >&- 2>&-',
        "sh",
        *cluster.registry_command("-addr", cluster.ip, "-data-dir", cluster.dir / "data"),
    )
    until(lambda: cluster.regfast("-s", cluster.ip, "ping", code=None).returncode == 0)
    assert (cluster.dir / "data/lock").read_text().strip() == str(registry.pid)
    registry.stop()


def test_the_admin_socket_is_private_and_removed_at_the_end(cluster):
    admin = cluster.dir / "admin.sock"
    a = cluster.registry("-admin", admin)
    assert admin.stat().st_mode == stat.S_IFSOCK | 0o600
    refuses(1, "another process serves it", *cluster.registry_command("-admin", admin))
    assert "no member 'nobody'" in cluster.regfast("force-leave", "nobody", env={"REGFAST_ADMIN": admin}, code=3).stderr
    a.kill()
    assert admin.is_socket()
    cluster.registry("-admin", admin).stop()
    assert list(cluster.dir.glob("admin.sock*")) == []


def test_refuses_an_impossible_admin_socket(cluster):
    for path, text in ((TOO_LONG, "allowed are 107"), ("nowhere/a", "nowhere/a"), (".", "not a socket")):
        refuses(1, text, *cluster.registry_command("-admin", path), cwd=cluster.dir)


def test_starts_without_the_default_admin_socket_if_that_is_impossible(cluster):
    long = cluster.dir / TOO_LONG  # as kubelet's paths are
    registry = cluster.registry("-data-dir", long)
    assert 'no_admin_socket error="admin socket ' in registry.log() and "allowed are 107" in registry.log()
    registry.regfast("ping")
    until(lambda: (long / "members.snapshot").exists() and (long / "members.snapshot").stat().st_size > 0)

    (cluster.dir / "taken/admin.sock").mkdir(parents=True)
    assert "no_admin_socket" in cluster.registry("-data-dir", cluster.dir / "taken").log()
    refuses(
        1,
        "allowed are 107",
        *cluster.registry_command("-data-dir", cluster.dir / "data", "-admin", long / "admin.sock"),
    )


def test_without_io_uring_auto_takes_epoll(build, cluster):
    wrapper = [build.dir / "tests/without_uring"]
    refuses(1, "io_uring", *wrapper, *cluster.registry_command("-io", "uring"))
    registry = cluster.registry("-io", "auto", wrapper=wrapper)
    assert registry.started["engine"] == "epoll" and 'engine_reason="' in registry.log()
    registry.regfast("ping")


@pytest.mark.parametrize("kib", [64, 256])  # too little for the first worker, and for a later one
def test_with_little_locked_memory_auto_takes_epoll(cluster, kib):
    if 0 <= resource.getrlimit(resource.RLIMIT_MEMLOCK)[1] < kib << 10:
        pytest.skip("the hard limit of locked memory is lower still")
    wrapper = ["prlimit", f"--memlock={kib << 10}"]
    if os.geteuid() == 0:
        wrapper += ["setpriv", "--inh-caps=-ipc_lock", "--bounding-set=-ipc_lock"]
    info = cluster.registry("-io", "auto", "-workers", 8, wrapper=wrapper).info()
    if info["engine"] == "uring":
        pytest.skip("this kernel does not count io_uring as locked memory")
    assert info["engine"] == "epoll" and "raise the limit of locked memory" in info["engine_reason"]
    refuses(1, "raise the limit of locked memory", *wrapper, *cluster.registry_command("-io", "uring", "-workers", 8))


@pytest.mark.both_engines
def test_idle_clients_leave_descriptors_for_gossip_and_files(cluster):
    snapshot = cluster.dir / "data/members.snapshot"
    registry = cluster.registry("-workers", 2, "-data-dir", snapshot.parent, wrapper=["prlimit", "--nofile=256:256"])
    with contextlib.ExitStack() as clients:
        for _ in range(300):
            clients.enter_context(registry.connect())
        cluster.service(registry.gossip, "web", "web-1", "10.0.0.1:80").wait_for("(?m)^joined")
        until(lambda: snapshot.exists() and b"web-1" in snapshot.read_bytes())
    until(lambda: re.search(r"(?m)^connections_refused\t1[5-9]\d$", registry.regfast("info", code=None).stdout))


@pytest.mark.threads
@pytest.mark.both_engines
def test_serves_until_sigterm(cluster, engine):
    registry = cluster.registry("-workers", 2, name="a")
    assert (registry.started["engine"], registry.started["workers"]) == (engine, "2")
    info = registry.info()
    assert (info["engine"], info["placement"], info["gossip"]) == (engine, "v2", registry.gossip)
    assert re.fullmatch("[0-9a-f]{16}", info["digest"])
    registry.await_alive("a")
    assert re.fullmatch(
        rf"a\t{registry.addr}\t\d+\talive\thealthy\tyes\tregistered\t\S+\tgossip\t-\n",
        registry.regfast("members", "registry-group").stdout,
    )
    with registry.connect():  # a silent connection does not delay the end
        registry.stop()
    assert "leaving" in registry.log() and "stopped" in registry.log()


@pytest.mark.threads
@pytest.mark.both_engines
def test_answers_what_it_has_received_if_stopped_under_load(build, cluster):
    for _ in range(3):
        registry = cluster.registry("-workers", 2, warm=True)
        registry.service("web", "web-1", "10.0.0.1:80")
        run(build.dir / "tests/stop_in_load", registry.addr, registry.pid, "web", "web-1")
        assert registry.wait() == 0
        assert "stopped" in registry.log() and "dropped" not in registry.log()


def test_survives_sighup_and_ends_on_sigint(cluster):
    registry = cluster.registry(wrapper=["env", "--default-signal=INT"])  # a shell's background jobs ignore SIGINT
    registry.send_signal(signal.SIGHUP)
    registry.wait_for("SIGHUP")
    registry.stop(signal.SIGINT)


@pytest.mark.realtime
def test_exits_at_once_on_a_second_signal(cluster):
    _, registry = cluster.registries(2)
    registry.send_signal(signal.SIGTERM)
    registry.wait_for("leaving")
    time.sleep(0.2)  # two signals within 100 ms count as one
    began = time.monotonic()
    registry.send_signal(signal.SIGTERM)
    if registry.wait() == 1:
        assert "second signal: exiting immediately" in registry.log()
    else:  # it finished leaving between the signals
        assert "stopped" in registry.log()
        assert_in_time(time.monotonic() - began, 3)


@pytest.mark.threads
def test_serves_gossips_and_ends_while_nobody_reads_its_log(cluster):
    def lists(state):
        return re.search(
            rf"(?m)^web-1\t.*{state}", cluster.regfast("-s", cluster.ip, "members", "web", code=None).stdout
        )

    registry = cluster.start(
        *cluster.registry_command("-addr", cluster.ip, "-bind", cluster.ip, *LOCAL), stderr=cluster.full_pipe()
    )
    service = cluster.service(cluster.ip, "web", "web-1", "10.0.0.1:80", *LOCAL)
    service.wait_for("(?m)^joined")
    until(lambda: lists("alive"))
    service.kill()
    until(lambda: lists("failed"))
    registry.stop()


@pytest.mark.threads
def test_notifies_a_watcher_of_joins_and_failures(build, cluster):
    registry = cluster.registry(*LOCAL, warm=True)
    watcher = cluster.start(build.dir / "tests/watch_group", registry.addr, "web")
    watcher.wait_for("(?m)^update$")
    service = registry.service("web", "web-1", "10.0.0.1:80")
    watcher.wait_for("(?m)^web-1 0$")
    service.kill()
    watcher.wait_for("(?m)^web-1 3$")
    registry.service("web", "web-2", "10.0.0.2:80")
    watcher.wait_for("(?m)^web-2 0$")
    assert registry.info()["watches_open"] == 1
    registry.stop()
    assert watcher.wait() == 0


def test_notifies_a_watcher_of_draining_and_leaving(build, cluster):
    registry = cluster.registry(*LOCAL, warm=True)
    watcher = cluster.start(build.dir / "tests/watch_group", registry.addr, "web")
    brief = registry.service("web", "web-1", "10.0.0.1:80", *LOCAL, "-drain", "3s")
    endless = registry.service("web", "web-2", "10.0.0.2:80", *LOCAL, "-drain", "1h")
    watcher.wait_for("(?m)^web-1 0$")
    watcher.wait_for("(?m)^web-2 0$")
    brief.send_signal(signal.SIGTERM)
    watcher.wait_for("(?m)^web-1 4$")
    assert "web-1" not in registry.regfast("match", "web", *"abcdefgh").stdout
    watcher.wait_for("(?m)^web-1 2$")
    assert brief.wait() == 0
    assert "web-1 3" not in watcher.output().splitlines()

    endless.send_signal(signal.SIGTERM)
    watcher.wait_for("(?m)^web-2 4$")
    assert (
        "\nweb-2\t10.0.0.2:80\t0\tdraining\thealthy\tno\tdraining\t" in "\n" + registry.regfast("members", "web").stdout
    )
    time.sleep(0.2)  # two signals within 100 ms count as one
    endless.send_signal(signal.SIGTERM)
    assert endless.wait() in (-signal.SIGTERM, 128 + signal.SIGTERM)


@pytest.mark.realtime
def test_an_isolated_registry_keeps_its_answers_and_marks_them_stale(cluster):
    def owners(code=0):
        return registry.regfast("match", "web", *range(1, 21), code=code).stdout

    registry, other = cluster.registries(2, *LOCAL, "-cluster-size", 2)
    services = [registry.service("web", f"web-{n}", f"10.0.0.{n}:80", *LOCAL) for n in (1, 2, 3)]
    registry.await_alive("web-1", "web-2", "web-3", group="web")
    before = owners()
    until(lambda: registry.regfast("ping", code=None).returncode == 0)
    with other.paused(), services[0].paused(), services[1].paused(), services[2].paused():
        registry.wait_for(r"\bisolated text=")
        until(lambda: registry.request("GET", "/v1/match/web/key").getheader("regfast-stale") == "1")
        assert "node_failed" not in registry.log()
        registry.regfast("ping", code=4)
        assert owners(code=None) == before
    until(lambda: registry.regfast("ping", code=None).returncode == 0)
    assert owners() == before


@pytest.mark.parametrize("count", [1, 3])
def test_a_killed_service_is_detected_by_its_closed_port(cluster, count):
    registries = cluster.registries(count, "-gossip-option", "suspicion-mult=1000")  # silence alone would take an hour
    service = registries[-1].service("web", "web-1", "10.0.0.1:80")
    until(lambda: all(registry.request("GET", "/v1/match/web/key").status == 200 for registry in registries))
    service.kill()
    until(lambda: all(registry.request("GET", "/v1/match/web/key").status != 200 for registry in registries))


@pytest.mark.parametrize("key", [None, "MDEyMzQ1Njc4OWFiY2RlZg=="], ids=["plain", "encrypted"])
def test_joins_by_the_client_address(cluster, key):
    options = cluster.keyring(key) if key else ()
    cluster.registry(*options, "-registries", cluster.registry(*options).addr).wait_for(" joined seed=")


def test_a_serf_agent_that_joins_at_the_client_port_receives_the_gossip_address(cluster):
    registry = cluster.registry("-workers", 1)
    cluster.serf("serf", "-join", registry.addr).wait_for(f"its gossip address is {registry.gossip}")
    registry.wait_for(f"give it {registry.gossip}")


def test_of_two_registries_with_one_name_the_older_stays(cluster):
    older = cluster.registry(name="twin")
    newer = cluster.start(*cluster.registry_command("-registries", older.gossip, name="twin"))
    assert newer.wait() == 1
    assert f"error name_lost name=twin other={older.gossip} " in newer.log()
    time.sleep(1)  # the older one would have ended by now too
    assert older.running()
    older.regfast("ping")


@pytest.mark.threads
def test_registries_that_find_each_other_agree(cluster):
    a = cluster.registry("-placement", "crc32", name="a")
    b = cluster.registry("--placement=crc32", "--registries", f"127.0.0.1:1,{a.gossip}", name="b")
    a.await_alive("a", "b")
    b.await_alive("a", "b")
    until(lambda: a.info()["digest"] == b.info()["digest"])
