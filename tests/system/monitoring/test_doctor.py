# SPDX-License-Identifier: MIT
"""regfast doctor names each fault of a real cluster and nothing else, and is content once it is repaired."""

import concurrent.futures
import contextlib
import http.client
import itertools
import json
import resource
import socket
import ssl
import threading
import time

import pytest
from harness import refuses, run, shifted_clock, until
from harness.certificates import Certificate
from harness.doctor import FAST, doctor

LONG = ("-wait", "30s", "-timeout", "20s")  # for a busy machine: doctor returns as soon as it finds nothing


def expect(registry, *expected, options=()):
    """Waits for exactly these findings, each "SEVERITY CHECK SUBJECT", and returns them."""
    __tracebackhide__ = True
    findings = None

    def matches():
        nonlocal findings
        findings = doctor(registry, *options)
        return findings is not None and list(expected) == [
            f"{one['severity']} {one['check']} {one['subject']}".strip() for one in findings
        ]

    try:
        until(matches)
    except TimeoutError:
        pytest.fail(f"expected {expected}, but doctor says {findings}")
    return findings


def test_a_registry_that_is_paused_crashes_and_is_replaced(cluster):
    a = cluster.registry(*FAST, "-data-dir", cluster.dir / "a")
    b, c = (cluster.registry(*FAST, join=a) for _ in range(2))
    a.await_alive(a.id, b.id, c.id)
    expect(a)
    assert (
        a.regfast("doctor", *LONG).stdout
        == "No problems found. Registries that answer: 3 of 3. Failure tolerance: 1.\n"
    )
    with c.paused():
        expect(a, "critical reachable registry-3", options=("-timeout", "1s"))
        until(
            lambda: (
                "'registry-3' does not answer"
                in cluster.regfast(
                    "doctor", "-s", f"{c.addr},{a.addr}", "-timeout", "1s", "-wait", "0", code=None
                ).stdout
            )
        )
    expect(a)
    c.kill()
    expect(a, "critical reachable registry-3")
    until(
        lambda: (
            "\n          127.0.0.1# systemctl restart regfast\n          Runbook: RegfastRegistryDown\n"
            in a.regfast("doctor", "-wait", "0", code=None).stdout
        )
    )
    assert "Connection refused" in c.regfast("doctor", code=4).stderr

    d = cluster.registry(*FAST, join=b)
    command = expect(a, "warning reachable registry-3")[0]["command"]
    cluster.regfast(*command.replace("/var/lib/regfast", str(cluster.dir / "a")).split()[1:])
    expect(a)
    d.stop()
    expect(a, "warning cluster_size")
    b.kill()
    assert expect(a, "critical reachable registry-2", "critical majority registry-1")[1]["command"].endswith(
        "admin.sock 1"
    )


def test_a_wrong_size_and_separate_clusters(cluster):
    a, b = cluster.registry(), cluster.registry("-cluster-size", 3)
    expect(b, "critical majority registry-2", "warning cluster_size")
    c = cluster.registry()
    findings = until(lambda: [one for one in doctor(a, "-s", c.addr) or () if one["check"] == "peer_streams"])
    assert [(one["severity"], one["subject"]) for one in findings] == [
        ("critical", "registry-1"),
        ("critical", "registry-3"),
    ]
    expect(a, f"warning reachable 127.0.0.1:{(port := cluster.reserve_port())}", options=("-s", f"127.0.0.1:{port}"))


@pytest.mark.parametrize(
    "rule, expected",
    [
        ("tcp dport 9800 reject with tcp reset", ["critical ports registry-3"]),
        ("meta l4proto udp drop", ["warning udp registry-3"]),
        (
            "ip saddr 10.77.0.2 meta l4proto tcp drop",
            ["warning peer_streams registry-2", "warning peer_streams registry-3"],
        ),
        ("tcp dport != 9800 drop\nmeta l4proto udp drop", ["critical majority registry-3"]),
    ],
    ids=["client", "udp", "tcp", "partition"],
)
def test_a_firewall(cluster, rule, expected):
    registries = []
    for host in (cluster.host() for _ in range(3)):
        registries.append(
            cluster.registry(*FAST, "-addr", f"{host.ip}:9800", host=host, join=registries[0] if registries else None)
        )
    a, _, c = registries
    expect(a)
    c.host.filter(rule)
    expect(a, *expected)
    c.host.filter()
    expect(a)


def test_settings_that_differ(cluster):
    a, b = cluster.registries(2, *FAST, "-allow-leases")
    c = cluster.registry(*FAST, "-placement", "crc32", join=a)
    (finding,) = expect(a, "critical placement")
    assert finding["problem"].endswith("v2 on 'registry-1', v2 on 'registry-2', crc32 on 'registry-3'.")
    until(lambda: [one.info()["registries_differing"] for one in (a, b, c)] == [1, 1, 2])
    c.stop()
    c = c.again("-placement", "v2", "-max-ring-memory", "1MiB")
    expect(a)
    until(lambda: [one.info()["registries_differing"] for one in (a, b, c)] == [0, 0, 0])
    for name in "abc":
        a.put("web", name, weight=60000, placement="crc32")
    assert "'registry-3'" in expect(a, "critical agreement web")[0]["problem"]
    until(lambda: "critical  Group 'web' has different owners" in a.regfast("doctor", "-wait", "2s", code=None).stdout)


def test_another_version(cluster, tmp_path):
    a, _ = cluster.registries(2, *FAST)
    version = a.started["version"].encode()
    other = tmp_path / "registry"
    other.write_bytes(cluster.build.registry.read_bytes().replace(version + b"\0", b"9" * len(version) + b"\0"))
    other.chmod(0o755)
    cluster.registry(*FAST, join=a, wrapper=("sh", "-c", f'exec {other} "$@"'))
    expect(a, "warning versions")


def test_a_wrong_clock(cluster):
    a, _ = cluster.registries(2, *FAST)
    cluster.registry(*FAST, join=a, env=shifted_clock("-1h"))
    assert " s behind that of 'registry-" in expect(a, "warning clock registry-3")[0]["problem"]


def test_connections_and_the_data_directory(cluster):
    data = cluster.dir / "data"
    registry = cluster.registry("-max-connections", 50, "-allow-leases", "-data-dir", data)
    connections = [cluster.enter(registry.connect()) for _ in range(42)]
    expect(registry, "warning descriptors registry-1")
    for connection in connections:
        connection.close()
    expect(registry)

    until((data / "registry.snapshot").exists)
    until(lambda: run("sh", "-c", "rm -f $0 && mkdir $0", data / "registry.snapshot", code=None).returncode == 0)
    registry.put("web", "a")
    expect(registry, "warning data_dir registry-1")
    assert b'\nregfast_data_dir_failing{file="registry"} 1\n' in registry.request("GET", "/metrics").body
    (data / "registry.snapshot").rmdir()
    expect(registry)


def test_certificates_tokens_and_grants(cluster):
    secure = cluster.secure()
    secure.add("reader", "read:*")
    secure.add("monitor", "monitor")
    a, b, c = cluster.registries(3, *FAST, *secure.options)
    a.put("web", "a")
    expect(a)
    assert "lacks the grant monitor" in a.regfast("doctor", *LONG, env=secure.variables("reader"), code=5).stdout
    assert "lacks the grant read for 1 of" in a.regfast("doctor", *LONG, env=secure.variables("monitor"), code=5).stdout
    assert "needs a token" in a.regfast("doctor", env={"REGFAST_TOKEN_FILE": None}, code=5).stderr

    tokens = secure.tokens.read_text()
    secure.tokens.write_text(tokens + "broken\n")
    b.reload()
    expect(a, "warning reload registry-2")
    secure.tokens.write_text(tokens + "# changed\n")
    secure.run("renew", "-days", 30, env=shifted_clock("-25d"))
    b.reload()
    expect(a, *(f"warning certificate {one.id}" for one in (a, b, c)), "warning tokens")
    secure.run("renew")
    for registry in a, b, c:
        registry.reload()
    expect(a)

    c.stop()
    expired = c.again(*secure.expired_options())
    assert "has expired" in expect(a, "critical certificate registry-3")[0]["problem"]
    expired.stop()


@pytest.mark.parametrize(
    "days, hours_left, severity",
    [
        (6, 144, None),
        (6, 48, None),
        (6, 20, "warning"),
        (6, 3, "critical"),
        (1, 20, None),
        (365, 31 * 24, None),
        (365, 29 * 24, "warning"),
        (365, 20, "critical"),
    ],
)
def test_expiry_is_relative_to_the_lifetime(cluster, days, hours_left, severity):
    certificate = Certificate(cluster, "leaf", days=days, age_hours=days * 24 - hours_left)
    registry = cluster.registry(*FAST, *certificate.options, "-plaintext", "allow")
    expect(registry, *([f"{severity} certificate registry-1"] if severity else []))
    overdue_s = int(registry.request("GET", "/metrics").body.split(b'{event="overdue"} ')[1].split()[0])
    assert (overdue_s < time.time()) == bool(severity)
    until(lambda: ("certificate_expires" in registry.log()) == bool(severity))


@pytest.mark.parametrize("trust", ["file", "system"])
def test_a_certificate_for_each_host(cluster, trust):
    """The first registry has a certificate only for its name, and advertises its IP address."""
    ca, hosts, registries = Certificate(cluster, "ca"), ("localhost", "127.0.0.2", "127.0.0.3"), []
    for host in hosts:
        registries.append(
            cluster.registry(
                *FAST,
                *Certificate(cluster, "leaf", ca, host).options,
                "-addr",
                f"127.0.0.{len(registries) + 1}:0",
                join=registries[0] if registries else None,
            )
        )
    addrs = [f"{host}:{registry.port}" for host, registry in zip(hosts, registries)]
    env = {"REGFAST_CA": ca.cert} if trust == "file" else {"REGFAST_CA": "system", "SSL_CERT_FILE": ca.cert}
    until(
        lambda: cluster.regfast("doctor", "-s", ",".join(addrs), env=env, code=None).stdout.startswith(
            "No problems found. Registries that answer: 3 of 3."
        )
    )
    for addr in addrs[:2]:
        until(
            lambda addr=addr: (
                "list all registries by those names"
                in cluster.regfast("doctor", "-s", addr, "-wait", "0", env=env, code=None).stdout
            )
        )
    for addr in addrs:  # this command uses libcurl
        cluster.regfast("history", "registry-group", "-s", addr, "-ca", ca.cert, "-timeout", "20s")
    cluster.regfast("history", "registry-group", "-s", registries[0].addr, "-ca", ca.cert, "-timeout", "20s", code=5)


@pytest.mark.parametrize("trust", ["file", "system"])
@pytest.mark.parametrize("command", ["doctor -wait 0", "doctor -agreement -wait 0", "hot registry-group"])
def test_a_host_that_was_only_learned_gets_no_request(cluster, trust, command):
    """Its certificate is from the same CA, but only for its own address."""

    def listen():
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return  # the listener was shut down
            with connection, contextlib.suppress(OSError):
                first = connection.recv(1, socket.MSG_PEEK)
                attempts.append(first)
                received.append(
                    (context.wrap_socket(connection, server_side=True) if first == b"\x16" else connection).recv(4096)
                )

    ca, attempts, received = Certificate(cluster, "ca"), [], []
    other = Certificate(cluster, "other", ca, "127.0.0.2")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(other.cert, other.key)
    with socket.create_server(("127.0.0.2", 0)) as listener:
        threading.Thread(target=listen, daemon=True).start()
        options = Certificate(cluster, "leaf", ca, "localhost").options
        registry = cluster.registry(*FAST, *options, "-advertise", f"127.0.0.2:{listener.getsockname()[1]}")
        env = {"REGFAST_CA": ca.cert} if trust == "file" else {"REGFAST_CA": "system", "SSL_CERT_FILE": ca.cert}
        until(
            lambda: (
                cluster.regfast(*command.split(), "-s", f"localhost:{registry.port}", env=env, code=None) and attempts
            )
        )
        listener.shutdown(socket.SHUT_RDWR)  # closing it would leave the thread in accept
    assert set(attempts) == {b"\x16"} and not any(received)


def test_an_address_that_the_certificate_lacks(cluster):
    secure = cluster.secure()
    registry = cluster.registry(*FAST, *secure.options, "-addr", f"{cluster.ip}:0")
    expect(registry)
    assert f"Dropped the name {cluster.ip};" in secure.run("renew", "-hosts", "10.0.0.4").stdout
    assert cluster.ip in expect(registry, "notice certificate_names registry-1")[0]["problem"]


def test_a_wrong_advertised_port_is_not_blamed_on_the_firewall(cluster):
    a, _ = cluster.registries(2, *FAST)
    cluster.registry(*FAST, "-advertise", f"127.0.0.1:{cluster.reserve_port()}", join=a)
    advice = expect(a, "critical ports registry-3")[0]["advice"]
    assert "-advertise" in advice and "firewall" not in advice


def send_token(registry, connection):
    """A connection without a token would make room for doctor. Those beyond the limit fail."""
    client = registry.cluster.enter(contextlib.closing(http.client.HTTPConnection(registry.addr)))
    with contextlib.suppress(OSError):
        client.sock = registry.secure.wrap(connection)
        client.request("GET", "/v1/groups", headers=registry.secure.header())
        client.getresponse().read()


@pytest.mark.parametrize("is_secured", [False, True])
def test_a_connection_limit_that_many_addresses_share(cluster, is_secured):
    options = *FAST, *(cluster.secure().options if is_secured else ()), "-stall-timeout", "10m"
    a, b = cluster.registries(2, *options)
    full = cluster.registry(*options, "-max-connections", 20, join=a)
    until(lambda: a.info()["registries_connected"] == 3)
    for number in range(1, 31):
        connection = cluster.enter(full.connect_tcp(f"127.0.1.{number}"))
        if is_secured:
            send_token(full, connection)
    advice = expect(a, "critical descriptors registry-3")[0]["advice"]
    assert "connection limit" in advice and "firewall" not in advice
    until(lambda: "connection limit" in full.regfast("doctor", code=4).stderr)
    b.kill()
    expect(a, "critical reachable registry-2", "critical descriptors registry-3")


@pytest.mark.unsanitized  # the sanitizers need descriptors
@pytest.mark.realtime  # a peer stream that times out cannot be opened again
def test_exhausted_descriptors(cluster):
    a, _, c = cluster.registries(3, "-workers", 1, "-gossip-option", "leave-propagate=1ms", "-io", "epoll")
    expect(a)
    limits = resource.prlimit(c.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(c.pid, resource.RLIMIT_NOFILE, (12, limits[1]))
    advice = expect(a, "critical ports registry-3", options=("-timeout", "1s"))[0]["advice"]
    assert "out of file descriptors" in advice and "firewall" not in advice
    c.wait_for("accept_paused")
    resource.prlimit(c.pid, resource.RLIMIT_NOFILE, limits)
    expect(a)


@pytest.mark.parametrize("running, has_member", [(0, False), (3, False), (1, True)])
def test_a_replacement_whose_seeds_are_all_lost(cluster, running, has_member):
    others = cluster.registries(running, *FAST)
    lost = ",".join(f"{cluster.ip}:{cluster.reserve_port()}" for _ in range(3))
    new = cluster.registry(*FAST, "-allow-leases", "-registries", lost)
    if has_member:
        cluster.start(
            cluster.build.regfast,
            "register",
            "-check",
            "none",
            "-s",
            new.addr,
            "-lease",
            "-ttl",
            "3s",
            "-group",
            "web",
            "-id",
            "a",
            "-addr",
            "h:80",
        )
        until(lambda: new.info()["cluster_state"] == "alone")
    options = [word for other in others for word in ("-s", other.addr)]
    until(
        lambda: (
            (findings := doctor(new, *options))
            and findings[0]["problem"]
            == f"Registry '{new.id}' has not joined the cluster: no address in its -registries answers."
        )
    )


def test_a_fourth_registry_is_lost(cluster):
    a, *_, fourth = cluster.registries(4, *FAST)
    until(lambda: a.info()["cluster_size"] == 4)
    fourth.kill()
    (finding,) = expect(a, "critical reachable registry-4")
    assert "No further failure is tolerated" in finding["problem"] and "cluster-size 3" in finding["advice"]


@pytest.mark.realtime  # the cluster is new for a minute
def test_a_new_cluster_says_that_its_stale_answers_will_pass(cluster):
    seeds = [f"{cluster.ip}:{port}" for port in (7371, 7372, 7373)]
    a, *_ = [cluster.registry(*FAST, "-allow-leases", "-bind", seed, "-registries", ",".join(seeds)) for seed in seeds]
    a.put("web", "a")
    until(
        lambda: (
            "if the cluster is new or has just restarted, this passes"
            in a.regfast("match", "web", "alice", code=None).stderr
        )
    )


def test_a_loopback_member_matters_once_there_are_two_hosts(cluster):
    def start(**options):
        host = cluster.host()
        return cluster.registry(*FAST, "-allow-leases", "-addr", f"{host.ip}:9800", host=host, **options)

    first = start()
    first.put("web", "near", addr="127.0.0.1:80")
    first.put("db", "far", addr=f"{first.host.ip}:80")
    expect(first)
    start(join=first), start(join=first)
    assert "'near' at 127.0.0.1:80" in expect(first, "warning loopback_members web")[0]["problem"]
    first.put("web", "near", addr=f"{first.host.ip}:80")
    expect(first)
    release = first.regfast("-version").stdout.split()[1]
    until(lambda: first.regfast("doctor", "-agreement", code=None).stdout.count(release) == 3)
    assert {
        one["release"] for one in json.loads(first.regfast("doctor", "-agreement", "-json").stdout)["registries"]
    } == {release}


@pytest.mark.data_dirs
def test_a_forgotten_drain(cluster):
    registry = cluster.registry("-allow-leases", env=shifted_clock("-25h"))
    for name in "ab":
        registry.put("web", name)
    registry.regfast("drain", "web", "a", "-reason", "new disk")
    (finding,) = expect(registry, "warning drained_members web")
    assert "new disk" in finding["problem"]
    registry.regfast(*finding["command"].split()[1:])
    expect(registry)


def test_a_name_with_a_space_or_an_invisible_character_at_one_end(cluster):
    registry = cluster.registry("-allow-leases")
    registry.put("inner space", "a b", meta={"zone": "eu 1"})
    registry.put("zoned", "a", meta={"zone": "eu-1 "})
    registry.put("\ufeffmarked", "a")
    registry.put("ids", "a\u00a0")
    findings = expect(
        registry, "warning padded_name zoned", "warning padded_name \ufeffmarked", "notice padded_name ids"
    )
    names = "zone 'eu-1 '", r"name '\xef\xbb\xbfmarked'", r"id 'a\xc2\xa0'"
    assert all(name in finding["problem"] for name, finding in zip(names, findings, strict=True))


def test_groups_worst_first(cluster):
    registry = cluster.registry("-allow-leases", "-allow-local-checks")
    odd = "it's $(odd)"
    registry.service("stopped", "stopped-1", "10.0.0.1:80").stop()
    expect(registry, "notice empty_group stopped")
    registry.put("it's $(odd)", "-a")
    registry.regfast("drain", "-force", "--", odd, "-a")
    for group, weights in ("light", (1, 1000)), ("heavy", (1000, 1000, 10000)), ("canary", (50, 1000, 1000, 2000)):
        for number, weight in enumerate(weights):
            registry.put(group, number, weight=weight)
    for name in "abc":
        registry.put("twins", name, placement="nginx")
    registry.put("some", "well")
    flag = cluster.dir / "healthy"
    flag.touch()
    for group in "some", "all":
        registry.service(group, f"{group}-1", "10.0.0.1:80", "-check", f"test -e {flag}")
        registry.await_state(group, f"{group}-1", "alive")
    flag.unlink()
    registry.service("some", "gone", "10.0.0.1:80").kill()
    findings = expect(
        registry,
        f"critical group_down {odd}",
        "critical panic all",
        "warning failed_members some",
        "warning unhealthy_members some",
        "warning shares heavy",
        "warning shares light",
        "warning shares twins",
        "notice empty_group stopped",
    )
    run(
        "sh",
        "-c",
        findings[0]["command"],
        env={"PATH": f"{cluster.build.regfast.parent}:/bin", "REGFAST_REGISTRIES": registry.addr},
    )
    registry.await_state(odd, "-a", "alive")


@pytest.mark.parametrize("large_members", [0, 500], ids=["one page", "many pages"])
def test_a_group_is_down_although_its_members_keep_changing(cluster, large_members):
    registry = cluster.registry("-allow-leases")
    for number in range(large_members):
        registry.put("web", f"large-{number}", weight=0, meta={f"key{i}": "x" * 240 for i in range(15)})
    registry.put("workers", 0, weight=0)  # it is checked after web
    registry.put("web", 0, weight=0)
    process = cluster.start(cluster.build.regfast, "doctor", "-s", registry.addr, "-wait", "2s", "-timeout", "20s")
    for number in itertools.takewhile(lambda _: process.running(), itertools.count()):
        registry.put("web", number + 1, weight=0)
        registry.request("DELETE", f"/v1/groups/web/members/{number}")
    assert process.wait() == 1 and "critical  Group 'web' is down" in process.output()
    assert "critical  Group 'workers' is down" in process.output()


def test_no_alarm_under_churn(cluster):
    registries = cluster.registries(3, "-workers", 1, "-allow-leases")
    registries[0].put("web", "stays")
    expect(registries[0])
    ended = threading.Event()

    def churn(registry):
        for number in itertools.takewhile(lambda _: not ended.wait(0.002), itertools.count()):
            path = f"/v1/groups/web/members/{registry.id}-{number % 50}"
            registry.request("PUT", path, {"addr": "10.0.0.1:80", "ttl": 600, "instance": number + 1})
            registry.request("DELETE", f"{path}?instance={number + 1}")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        tasks = [pool.submit(churn, registry) for registry in registries]
        try:
            for registry in registries * 3:
                registry.regfast("doctor", *LONG)
        finally:
            ended.set()
        for task in tasks:
            task.result()


def test_through_a_tunnel_running_registries_are_not_taken_for_crashed(cluster):
    a, _, c = cluster.registries(3, *FAST, hosts=True)
    laptop = cluster.host()
    tunnel = f"{a.ip}:1000"
    a.host.run(
        "nft",
        "add table ip tunnel; add chain ip tunnel in { type nat hook prerouting priority dstnat; }; "
        f"add rule ip tunnel in tcp dport 1000 redirect to :{a.port}",
    )
    laptop.filter("meta l4proto tcp tcp sport != 1000 drop")

    def report():
        options = "-s", tunnel, "-timeout", "1s", "-wait", "0"
        return cluster.regfast("doctor", *options, host=laptop, code=None).stdout

    text = until(report)
    assert text.startswith(f"warning   Nothing was checked: {tunnel} answers, but no registry does at its advertised")
    assert text.endswith("Critical: 0. Warnings: 1. Registries that answer: 0 of 3. Failure tolerance: unknown.\n")
    assert "crashed" not in text and "force-leave" not in text

    c.kill()
    a.await_state("registry-group", c.id, "failed")
    text = until(report)
    assert text.startswith("critical  Registry 'registry-3' does not answer") and "Critical: 1. Warnings: 1." in text


def test_the_token_can_come_from_a_pipe(cluster):
    """A registry's container has no token, and no shell to write one."""
    secure = cluster.secure()
    registry = cluster.registry(*secure.options)
    command = cluster.build.regfast, "doctor", "-s", registry.addr, "-ca", secure.ca, *LONG
    token = secure.token_file().read_text()
    assert "No problems found" in run(*command, "-token-file", "/dev/stdin", input=token).stdout
    assert "No problems found" in run(*command, input=token.strip(), env={"REGFAST_TOKEN_FILE": "/dev/stdin"}).stdout
    substitution = f'"$@" -token-file <(cat {secure.token_file()})'
    assert "No problems found" in run("bash", "-c", substitution, "bash", *command).stdout

    refuses(2, "token file '/dev/stdin' is empty; kubectl exec needs -i", *command, "-token-file", "/dev/stdin")
    for text, error in ("a" * 5000, "bytes, allowed 1.."), ("secret!\n", "not a token: byte 7"):
        assert text[:6] not in refuses(2, error, *command, "-token-file", "/dev/stdin", input=text)
