# SPDX-License-Identifier: MIT
"""TLS and tokens in libregfast, Python and the command line, against real registries."""

import asyncio
import contextlib
import itertools
import logging
import os
import re
import select
import shutil
import socket
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import TIMEOUT_S, refuses, run, until

several_registries = pytest.mark.realtime  # a handshake then gets only one second
python = pytest.mark.unsanitized

WRONG_TOKEN = "rft_" + "w" * 43
KEYS = [f"user-{number}" for number in range(20000)]


def start(cluster, secure, *options, directory=None, **more):
    """A registry at the cluster's own address. With `directory`, it has a copy of the files there."""
    if directory:
        shutil.copytree(secure.registry_dir, secure.dir / directory)
    files = ("-secure-dir", secure.dir / directory) if directory else secure.options
    return cluster.registry("-addr", f"{cluster.ip}:0", *files, *options, **more)


@pytest.fixture(scope="module")
def secure(module_cluster):
    secure = module_cluster.secure()
    secure.add("shop", "read:shop", "register:shop-*")
    secure.add("reader", "read:shop")
    secure.add("writer", "register:shop-*")
    secure.add("other", "read:other")
    secure.token_file("wrong").write_text(WRONG_TOKEN)
    return secure


@pytest.fixture(scope="module")
def registry(module_cluster, secure):
    registry = start(module_cluster, secure)
    registry.await_alive(registry.id)
    registry.put("shop", "shop-1", ttl=3600)
    return registry


@pytest.fixture(scope="module")
def plaintext(module_cluster):
    return module_cluster.registry("-addr", f"{module_cluster.ip}:0", "-allow-leases")


# The name of the error, and a part of its remedy.
REFUSALS = {
    "wrong token": ("UnauthenticatedError", "unknown or revoked"),
    "no token": ("UnauthenticatedError", "REGFAST_TOKEN_FILE"),
    "missing grant": ("DeniedError", "lacks the grant"),
    "unknown CA": ("TLSError", "unknown CA; set the CA file (REGFAST_CA)"),
    "expired": ("TLSError", "has expired; run regfast secure renew"),
    "wrong name": ("TLSError", "not for the name 'elsewhere'; set the server name"),
    "plaintext client": ("DeniedError", "REGFAST_CA"),
    "plaintext registry": ("TLSError", "does not speak TLS; start the registry with -secure-dir"),
}


@pytest.fixture(scope="module")
def refused(module_cluster, secure, registry, plaintext):
    """For each of REFUSALS: the registry's address, and the client's environment."""
    good = secure.variables("shop")
    expired = start(module_cluster, secure, *secure.expired_options()).addr
    foreign = module_cluster.secure(name="foreign")
    return {
        "wrong token": (registry.addr, secure.variables("wrong")),
        "no token": (registry.addr, {"REGFAST_CA": str(secure.ca)}),
        "missing grant": (registry.addr, secure.variables("other")),
        "unknown CA": (registry.addr, good | {"REGFAST_CA": str(foreign.ca)}),
        "expired": (expired, good),
        "wrong name": (registry.addr, good | {"REGFAST_SERVER_NAME": "elsewhere"}),
        "plaintext client": (registry.addr, {}),
        "plaintext registry": (plaintext.addr, good),
    }


def example(build, name):
    return build.dir / "examples" / name


def register(cluster, registries, *options, env, group="shop-a"):
    return cluster.start(
        cluster.build.regfast,
        "register",
        "-check",
        "none",
        "-s",
        registries,
        "-group",
        group,
        "-id",
        "a",
        "-addr",
        "10.0.0.2:80",
        *options,
        env=env,
    )


# ---- Access ----


@pytest.mark.quick
@pytest.mark.both_engines
def test_a_token_that_reads_one_group_is_enough(build, cluster, secure, registry):
    env = secure.variables("reader")
    for name in ("match", "event_loop"):
        assert "shop-1" in run(example(build, name), registry.addr, "shop", "alice", env=env).stdout
    options = ("-s", registry.addr, "-timeout", "1m", "-ca", secure.ca, "-token-file", secure.token_file("reader"))
    for command in (("match", "shop", "alice"), ("members", "shop"), ("explain", "shop", "alice"), ()):
        assert "shop-1" in cluster.regfast(*options, *command).stdout
    assert registry.addr in cluster.regfast(*options, "ping").stdout
    assert "agrees" in cluster.regfast(*options, "doctor", "-agreement").stdout
    until(
        lambda: cluster.regfast("complete", "--", *options, "members", "sh").stdout == "shop\n"
    )  # it waits only 300 ms
    refuses(5, "monitor", build.regfast, *options, "info")


@pytest.mark.parametrize("case", REFUSALS)
@several_registries
def test_a_refusal_has_its_remedy(build, refused, case):
    """Also when the registry that is tried last is down."""
    (addr, env), remedy = refused[case], REFUSALS[case][1]
    lease = ("-lease", "-group", "shop-a", "-id", "a", "-addr", "10.0.0.2:80")
    texts = [
        refuses(5, remedy, build.regfast, "-s", f"{addr},127.0.0.1:1", "-timeout", "1m", "match", "shop", "a", env=env),
        refuses(5, remedy, build.regfast, "-s", addr, "-timeout", "1m", "watch", "shop", env=env),
        refuses(5, remedy, build.regfast, "-s", addr, "register", "-check", "none", *lease, env=env),
    ]
    for name in ("match", "event_loop"):
        result = run(example(build, name), addr, "shop", "alice", env=env, code=None)
        texts.append(result.stdout + result.stderr)
    print(*texts, sep="")
    assert all(remedy in text and "rft_" not in text for text in texts)


@python
@pytest.mark.parametrize("case", REFUSALS)
def test_a_refusal_in_python(regfast, refused, case):
    (addr, env), (error, remedy) = refused[case], REFUSALS[case]
    names = {"REGFAST_CA": "ca_file", "REGFAST_TOKEN_FILE": "token_file", "REGFAST_SERVER_NAME": "server_name"}
    options = {names[variable]: value for variable, value in env.items()}

    def raises():
        return pytest.raises(getattr(regfast, error), match=re.escape(remedy))

    async def follow():
        async with regfast.watch("shop", registries=addr, **options):
            pass

    with regfast.Client(addr, call_timeout=20, **options) as client:
        with raises():
            client.match("shop", "alice")
        with raises():
            client.watch("shop").wait(timeout=TIMEOUT_S)
    with raises():
        asyncio.run(follow())
    with raises(), regfast.register("shop-a", id="a", addr="10.0.0.2:80", registries=addr, lease=True, **options):
        pass


@python
@pytest.mark.both_engines
def test_python_with_a_token(regfast, secure, registry):
    """Requests and replies of many records, and a forked child."""
    with regfast.Client(
        registry.addr, ca_file=secure.ca, token=secure.token("reader"), discover=True, call_timeout=20
    ) as client:
        assert {owner.id for owner in client.match_many("shop", KEYS)} == {"shop-1"}
        assert client.match("shop", "k" * 65000).id == "shop-1"
        child = os.fork()
        if child == 0:
            try:
                client.match("shop", "alice")
                client.close()
                os._exit(0)
            finally:
                os._exit(1)
        assert os.waitpid(child, 0)[1] == 0 and client.match("shop", "alice").id == "shop-1"
    with regfast.register(
        "shop-py",
        id="py",
        addr=":80",
        registries=registry.addr,
        lease=True,
        drain=0,
        ca_file=secure.ca,
        token_file=secure.token_file("writer"),
    ):
        registry.await_state("shop-py", "py", "alive")
    registry.await_state("shop-py", "py", "left")


@python
@pytest.mark.parametrize("suffix", ["\0", "\n", " x", "\ud800"])
def test_python_reports_an_invalid_token_without_it(regfast, suffix):
    with pytest.raises((ValueError, regfast.Error)) as caught:
        regfast.Client("127.0.0.1:1", token=WRONG_TOKEN + suffix)
    assert WRONG_TOKEN not in repr(caught.value) + "".join(traceback.format_exception(caught.value))


def test_the_cas_of_the_system(build, cluster, secure, registry):
    """With them, the certificate must have the host of the address."""
    env = secure.variables("reader") | {"REGFAST_CA": "system"}
    refuses(5, "unknown CA", build.regfast, "-s", registry.addr, "ping", env=env)
    env["SSL_CERT_FILE"] = secure.ca
    cluster.regfast("-s", registry.addr, "ping", env=env)
    elsewhere = start(cluster, secure)
    refuses(5, f"not for the name '{cluster.ip}'", build.regfast, "-s", elsewhere.addr, "ping", env=env)
    cluster.regfast("-s", elsewhere.addr, "-server-name", "registry-group.regfast", "ping", env=env)


def test_an_address_without_a_host_is_verified_as_localhost(cluster, secure):
    registry = cluster.registry(*secure.options)
    env = secure.variables() | {"REGFAST_CA": "system", "SSL_CERT_FILE": secure.ca}
    cluster.regfast("-s", f":{registry.port}", "-timeout", "20s", "info", env=env)


def test_a_token_is_sent_in_plaintext_only_to_loopback(cluster, secure, plaintext):
    env = {"REGFAST_TOKEN_FILE": secure.token_file("shop")}
    cluster.regfast("-s", plaintext.addr, "ping", env=env)
    host = cluster.host()
    listener = cluster.enter(host.socket())
    listener.bind((host.ip, 9800))
    listener.listen()
    for command in (("ping",), ("register", "-check", "none", "-group", "shop-a", "-id", "a", "-addr", ":80")):
        result = cluster.regfast("-s", host.ip, *command, host=host, env=env, code=5)
        assert "in plaintext only to loopback; set the CA file" in result.stderr
        assert cluster.enter(listener.accept()[0]).recv(100) == b""
    assert (
        "in plaintext only to loopback"
        in cluster.regfast("-s", host.ip, "history", "shop", host=host, env=env, code=5).stderr
    )
    cluster.regfast("-s", f"127.0.0.1:1,{plaintext.addr}", "history", "registry-group", env=env)


@several_registries
def test_a_handshake_without_an_answer_moves_on(cluster, secure, registry):
    silent = cluster.enter(socket.create_server((cluster.ip, 0)))
    registries = f"{cluster.ip}:{silent.getsockname()[1]},{registry.addr}"
    cluster.regfast("-s", registries, "-timeout", "10m", "ping", env=secure.variables("reader"))


def test_the_only_registry_gets_the_whole_timeout_for_its_handshake(cluster, own):
    secure, registry = own
    with registry.paused():
        match = cluster.start(
            cluster.build.regfast,
            "-s",
            registry.addr,
            "-timeout",
            "1m",
            "match",
            "shop",
            "a",
            env=secure.variables("shop"),
        )
        time.sleep(1.5)  # longer than the connect timeout
    assert match.wait() == 0


def test_empty_and_invalid_secrets(build, secure, tmp_path):
    empty, started = tmp_path / "empty", tmp_path / "started"
    empty.write_text("\n")
    service = ("run", "-group", "shop-a", "-port", "1", "--", "touch", started)
    for command in (("ping",), service):
        for variable in ("REGFAST_CA", "REGFAST_TOKEN_FILE", "REGFAST_SERVER_NAME"):
            refuses(2, f"{variable} is set but empty", build.regfast, *command, env=secure.variables() | {variable: ""})
        for variable in ("REGFAST_CA", "REGFAST_TOKEN_FILE"):
            refuses(
                2, f"'{empty}': the file is empty", build.regfast, *command, env=secure.variables() | {variable: empty}
            )
            text = refuses(2, "not a token", build.regfast, *command, env=secure.variables() | {variable: WRONG_TOKEN})
            assert WRONG_TOKEN not in text
    refuses(2, "REGFAST_ENCRYPT is not supported", build.regfast, *service, env={"REGFAST_ENCRYPT": ""})
    for option in ("-ca", "-token-file", "-server-name"):
        refuses(2, "empty", build.regfast, option, "", "ping")
    refuses(2, "PEM", build.regfast, "-ca", secure.token_file(), "ping")
    refuses(2, "a server name needs TLS", build.regfast, "-server-name", "a", "ping")
    assert not started.exists()


@pytest.mark.both_backends
def test_run_with_a_token_registers_by_lease(cluster, secure, registry, backend):
    """The program inherits the variables, which name files, and no option."""
    program = "import os, time; print(*sorted(v for v in os.environ if v.startswith('REGFAST_'))); time.sleep(600)"
    listen = "import socket; s = socket.create_server(('127.0.0.1', {})); "
    port = cluster.reserve_port()
    service = cluster.start(
        cluster.build.regfast,
        "run",
        "-s",
        registry.addr,
        "-token-file",
        secure.token_file("writer"),
        "-group",
        "shop-run",
        "-id",
        "r",
        "-port",
        port,
        "-ttl",
        "60s",
        "-drain",
        "0",
        "--",
        sys.executable,
        "-uc",
        listen.format(port) + program,
        env={"REGFAST_CA": secure.ca},
    )
    registry.await_state("shop-run", "r", "alive")
    assert registry.members("shop-run")["r"]["source"] == {"embedded": "lease", "etcd": "etcd"}[backend]
    service.wait_for("REGFAST_CA")
    assert "TOKEN" not in service.output()
    service.terminate()
    registry.await_state("shop-run", "r", "left")


def test_with_the_gossip_key_a_member_gossips(cluster, secure, registry):
    """It finds the gossip address at the client address, although its token is wrong."""
    service = cluster.service(
        registry.addr, "gossiping", "g", "10.0.0.3:80", "-keyring-file", secure.keyring, env=secure.variables("wrong")
    )
    service.wait_for("joined")
    registry.await_state("gossiping", "g", "alive")
    assert registry.members("gossiping")["g"]["source"] == "gossip"


# ---- Changes while clients run ----


@pytest.fixture
def own(cluster):
    """A registry, and files that the test may change."""
    secure = cluster.secure()
    secure.add("shop", "read:shop*", "register:shop-*")
    registry = start(cluster, secure)
    registry.await_alive(registry.id)
    registry.put("shop", "shop-1", ttl=3600)
    return secure, registry


@pytest.mark.both_engines
@pytest.mark.parametrize("loss", ["token", "grant"])
def test_a_watch_and_a_lease_report_a_revocation_and_recover(cluster, own, loss):
    secure, registry = own
    watch = cluster.start(cluster.build.regfast, "-s", registry.addr, "watch", "shop", env=secure.variables("shop"))
    service = register(cluster, registry.addr, env=secure.variables("shop"))
    watch.wait_for("shop-1")
    service.wait_for("joined")
    before = secure.tokens.read_text()
    secure.tokens.write_text(re.sub(r"(?m)^(shop\s+\S+).*", r"\1 monitor" if loss == "grant" else "", before))
    registry.reload()
    watch.wait_for(f"stale.*{loss}")
    service.wait_for(f"no longer registered: .*{loss}")
    until(lambda: registry.states("shop-a")["a"] != "alive")
    registry.put("shop", "shop-2", ttl=3600)
    assert "shop-2" not in watch.output()
    secure.tokens.write_text(before)
    registry.reload()
    watch.wait_for("shop-2")
    watch.wait_for("live")
    until(lambda: service.output().count("joined") == 2)
    registry.await_state("shop-a", "a", "alive")
    service.stop()
    watch.stop()
    assert secure.token("shop") not in watch.log() + service.log() + registry.log()


def test_a_watch_and_a_lease_report_an_unusable_new_token_before_the_revocation(cluster, own):
    secure, registry = own
    watch = cluster.start(cluster.build.regfast, "-s", registry.addr, "watch", "shop", env=secure.variables("shop"))
    service = register(cluster, registry.addr, "-ttl", "3s", env=secure.variables("shop"))
    watch.wait_for("shop-1")
    service.wait_for("joined")
    (cluster.dir / "next").write_text(secure.token("shop"), "utf-16")
    os.replace(cluster.dir / "next", secure.token_file("shop"))
    for program in watch, service:
        program.wait_for("shop.token.*Save it as UTF-8; the old contents stay in use")
    secure.tokens.write_text(re.sub(r"(?m)^shop\s.*", "", secure.tokens.read_text()))
    registry.reload()
    watch.wait_for("stale.*shop.token.*UTF-16")
    service.wait_for("no longer registered: .*shop.token.*UTF-16")
    for program in watch, service:
        assert program.log().count("the old contents stay in use") == 1


@python
def test_python_logs_an_unusable_new_token_of_a_member(regfast, cluster, own, caplog):
    secure, registry = own
    files = {"ca_file": secure.ca, "token_file": secure.token_file("shop")}
    with regfast.register(group="shop-a", id="a", addr="h:80", registries=registry.addr, lease=True, **files):
        secure.token_file("shop").unlink()
        until(lambda: re.search("shop.token.*No such file.*the old contents stay in use", caplog.text))


@python
def test_a_blocked_log_handler_delays_no_renewal_and_may_use_the_client(regfast, cluster, own):
    secure, registry = own
    options = {"registries": registry.addr, "ca_file": secure.ca, "token_file": secure.token_file("shop")}
    listed = []

    class Handler(logging.Handler):
        def emit(self, record):
            if not listed:
                time.sleep(4)  # longer than the TTL
                listed.extend(member.in_ring for member in client.members("shop-a"))

    handler = Handler()
    with (
        regfast.Client(background=True, **options) as client,
        regfast.register(group="shop-a", id="a", addr="h:80", lease=True, ttl=3, drain=0, **options),
    ):
        logging.getLogger("regfast").addHandler(handler)
        cluster.defer(lambda: logging.getLogger("regfast").removeHandler(handler))
        secure.token_file("shop").unlink()
        assert until(lambda: listed) == [True]


@pytest.mark.both_backends
def test_a_watch_and_a_lease_follow_new_files(cluster, own):
    """A renewed certificate, a new token without a gap in the lease, and then a restart with another CA."""
    secure, registry = own
    ca, token = cluster.dir / "client-ca.pem", cluster.dir / "client.token"
    shutil.copy(secure.ca, ca)
    shutil.copy(secure.token_file("shop"), token)
    env = {"REGFAST_CA": ca, "REGFAST_TOKEN_FILE": token}
    watch = cluster.start(cluster.build.regfast, "-s", registry.addr, "watch", "shop", env=env)
    service = register(cluster, registry.addr, "-ttl", "6s", env=env)
    watch.wait_for("shop-1")
    service.wait_for("joined")

    secure.run("renew")
    secure.add("next", "read:shop", "register:shop-*")
    shutil.copy(secure.token_file("next"), cluster.dir / "next")
    os.replace(cluster.dir / "next", token)  # before the registry knows it
    until(lambda: re.search(r'(?m)^regfast_requests_total{.*"auth".*"unauthenticated".*} [1-9]', registry.metrics()))
    registry.reload()
    registry.wait_for("lease_written token=next")
    secure.run("revoke", "shop")
    registry.reload()
    registry.put("shop", "shop-2", ttl=3600)
    watch.wait_for("shop-2")
    assert "leases_revoked" not in registry.log() and registry.states("shop-a") == {"a": "alive"}

    registry.stop()
    replacement = cluster.secure(name="replacement")
    shutil.copy(replacement.ca, ca)
    replacement.add("last", "read:shop", "register:shop-*")
    shutil.copy(replacement.token_file("last"), token)
    registry = registry.again(*replacement.options)
    registry.await_state("shop-a", "a", "alive")
    # The restarted registry is stale for one TTL.
    until(lambda: registry.put("shop", "shop-3", ttl=3) or "shop-3" in watch.output(), "the watch shows the new member")
    assert "no longer registered" not in service.log()
    service.stop()


@python
def test_python_reports_a_revocation_and_recovers(regfast, own):
    """One group is taken away. The client's other watch and its calls go on."""
    secure, registry = own
    registry.put("shop-b", "b", ttl=3600)
    options = {"ca_file": secure.ca, "token_file": secure.token_file("shop"), "heartbeat": 0.5}
    before = secure.tokens.read_text()

    def set_tokens(text):
        secure.tokens.write_text(text)
        registry.reload()

    async def next_change(changes, condition):
        async for change in changes:
            if condition(change):
                return change

    async def follow(client, lost, kept):
        async with regfast.watch("shop-b", registries=registry.addr, **options) as changes, asyncio.timeout(TIMEOUT_S):
            set_tokens(before.replace("read:shop*", "read:shop"))
            change = await next_change(changes, lambda change: change.refusal)
            assert change.is_stale and isinstance(change.refusal, regfast.DeniedError)
            with pytest.raises(regfast.DeniedError, match="shop-b"):
                lost.wait(lost.status.updates, TIMEOUT_S)
            assert lost.status.is_refused and lost.status.state is regfast.WatchState.STALE
            registry.put("shop", "shop-2", ttl=3600)
            until(lambda: kept.status.in_ring_count == 2)
            assert not kept.status.is_refused and client.match("shop", "alice")
            set_tokens(before)
            await next_change(changes, lambda change: not change.refusal and not change.is_stale)
            until(lambda: lost.status.state is regfast.WatchState.LIVE and not lost.status.is_refused)

    with regfast.Client(registry.addr, background=True, call_timeout=20, **options) as client:
        watches = client.watch("shop-b"), client.watch("shop")
        for watch in watches:
            watch.wait(timeout=TIMEOUT_S)
        asyncio.run(follow(client, *watches))


@python
def test_a_call_uses_a_new_token_and_survives_an_unreadable_one(regfast, cluster, own, monkeypatch):
    secure, registry = own
    secure.add("other", "read:other")
    registry.reload()
    token = cluster.dir / "client.token"
    shutil.copy(secure.token_file("other"), token)
    monkeypatch.chdir(cluster.dir)
    with regfast.Client(registry.addr, ca_file=secure.ca, token_file=token.name, call_timeout=20) as client:
        monkeypatch.chdir("/")
        with pytest.raises(regfast.DeniedError):
            client.match("shop", "alice")
        shutil.copy(secure.token_file("shop"), token)
        assert client.match("shop", "alice").id == "shop-1"
        token.write_text("")
        registry.stop()
        registry = registry.again()
        registry.await_alive(registry.id)
        assert client.match("registry-group", "alice")
        secure.run("revoke", "shop")
        registry.reload()
        with pytest.raises(regfast.UnauthenticatedError, match="client.token': the file is empty"):
            until(lambda: not client.ping())


@python
def test_requests_wait_for_a_paused_registry(regfast, own):
    """They exceed the socket's buffers, so a record is sent in parts while the output grows and moves."""
    secure, registry = own
    with (
        regfast.Client(
            registry.addr,
            ca_file=secure.ca,
            token_file=secure.token_file("shop"),
            background=True,
            call_timeout=TIMEOUT_S,
        ) as client,
        ThreadPoolExecutor(200) as pool,
    ):
        client.ping()
        with registry.paused():
            futures = [pool.submit(client.match, "shop", "k" * 65000) for _ in range(200)]
            until(lambda: len(client._guard._inside) == 200)
        assert {future.result().id for future in futures} == {"shop-1"}


# ---- Registries that differ ----


@pytest.fixture(scope="module")
def mixed(module_cluster, secure, refused):
    """Registries that refuse the token `shop` in every way, and last one that accepts it."""

    def with_line(name, line):
        registry = start(module_cluster, secure, directory=name)
        path = secure.dir / name / "tokens"
        path.write_text(re.sub(r"(?m)^(shop\s+\S+).*", line, path.read_text()))
        registry.reload()
        registry.await_alive(registry.id)
        return registry.addr

    return [
        with_line("unknown", ""),
        with_line("ungranted", r"\1 monitor"),
        refused["plaintext registry"][0],
        refused["expired"][0],
        "127.0.0.1:1",
    ]


@several_registries
def test_a_refusal_leads_to_the_next_registry(build, cluster, secure, registry, mixed):
    env = secure.variables("shop")
    for refusing in (mixed, mixed[::-1]):
        registries = ",".join([*refusing, registry.addr])
        assert "shop-1" in cluster.regfast("-s", registries, "-timeout", "1m", "match", "shop", "a", env=env).stdout
        watch = cluster.start(build.regfast, "-s", registries, "-timeout", "1m", "watch", "shop", env=env)
        service = register(cluster, registries, env=env, group="shop-mixed")
        watch.wait_for("shop-1")
        service.wait_for("joined")
        service.stop()
        watch.stop()
        assert watch.log() == ""


def test_a_client_without_tls_finds_a_registry_without_it(cluster, registry, plaintext):
    result = cluster.regfast("-s", f"{registry.addr},{plaintext.addr}", "-timeout", "1m", "members", "registry-group")
    assert plaintext.id in result.stdout


@several_registries
def test_a_refusal_leads_to_the_next_address_of_a_name(cluster):
    secure, host = cluster.secure(), cluster.host()
    addresses = ("127.0.0.1", "127.0.0.2", "127.0.0.3")
    (cluster.dir / "hosts").write_text("".join(f"{address} registries\n" for address in addresses))
    host.run("mount", "--bind", cluster.dir / "hosts", "/etc/hosts")
    for address in addresses:  # each knows one token more than the one before
        secure.add(f"from-{address}", "read:shop")
        cluster.registry("-addr", f"{address}:9800", *secure.options, host=host)
    for address in addresses:
        until(
            lambda: cluster.regfast("-s", address, "ping", env=secure.variables(), host=host, code=None).returncode == 0
        )
    cluster.regfast(
        "-s",
        "registries",
        "-timeout",
        "1m",
        "members",
        "registry-group",
        host=host,
        env=secure.variables("from-127.0.0.3"),
    )


class Counter:
    """A TCP proxy that counts connections."""

    def __init__(self, cluster, target):
        self.count, self._target = 0, target.rsplit(":", 1)
        self._listener = cluster.enter(socket.create_server((cluster.ip, 0)))
        self.addr = f"{cluster.ip}:{self._listener.getsockname()[1]}"
        thread = threading.Thread(target=self._serve)
        thread.start()
        cluster.defer(thread.join)
        cluster.defer(self._listener.shutdown, socket.SHUT_RDWR)

    def _serve(self):
        while True:
            try:
                near, _ = self._listener.accept()
            except OSError:
                return
            self.count += 1
            with near, socket.create_connection(self._target) as far, contextlib.suppress(OSError):
                while data := (source := select.select([near, far], [], [])[0][0]).recv(65536):
                    (far if source is near else near).sendall(data)


@python
@pytest.mark.parametrize("token", ["wrong", "other"])
@several_registries
def test_refused_calls_and_watches_cause_few_connections(regfast, cluster, secure, registry, token):
    """A busy machine only lowers the rate."""
    proxies = [Counter(cluster, registry.addr) for _ in range(2)]
    began = time.monotonic()
    with (
        regfast.Client(
            ",".join(proxy.addr for proxy in proxies),
            ca_file=secure.ca,
            token_file=secure.token_file(token),
            background=True,
            call_timeout=20,
        ) as client,
        client.watch("shop", timeout=0),
    ):
        for number in itertools.takewhile(lambda _: time.monotonic() < began + 1.5, itertools.count()):
            with pytest.raises(regfast.RefusedError):
                client.match(f"shop-{number}", "alice")
    assert 2 <= sum(proxy.count for proxy in proxies) <= 20 + 30 * (time.monotonic() - began)
