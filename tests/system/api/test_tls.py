# SPDX-License-Identifier: MIT
"""TLS on the client port, without tokens: records, handshakes, limits, stopping and certificates."""

import contextlib
import fcntl
import json
import re
import resource
import signal
import socket
import ssl
import struct
import termios
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import lists, need, raw, refuses, run, until
from harness.lists import binary, read_frame
from harness.raw import request
from harness.secure import SERVER_NAME
from harness.tls import Tls, context_of

LIVE, LARGE = request(target=b"/livez"), request(target=b"/openapi.json")
PING = binary(lists.PING)


class Server:
    """A registry with TLS and one worker. Its plaintext is allowed, for reading the counters."""

    def __init__(self, cluster, *options):
        self.cluster, self.secure = cluster, cluster.secure()
        self.cert, self.key = self.secure.registry_dir / "cert.pem", self.secure.registry_dir / "key.pem"
        self.registry = cluster.registry(
            "-tls-cert",
            self.cert,
            "-tls-key",
            self.key,
            "-plaintext",
            "allow",
            "-allow-leases",
            "-workers",
            "1",
            *options,
        )
        self.context = context_of(self.secure.ca)
        self.context.set_ecdh_curve("prime256v1")  # whatever the system prefers, the first ClientHello is enough

    def open(self, context=None, source=None, receive_size=None):
        """A client that has sent nothing yet."""
        tcp = self.registry.connect_tcp(source) if source else raw.connect(self.registry.port, receive_size)
        return self.cluster.enter(Tls(tcp, context or self.context))

    def connect(self, kind=raw.Http1, **options):
        return kind(self.open(**options).handshake())

    def metric(self, series):
        with contextlib.closing(raw.Http1(self.registry.port)) as client:
            client.send(request(target=b"/metrics"))
            client.next()
            found = re.search(rf"\nregfast_{re.escape(series)} (\d+)", client.body.decode())
            return found and int(found[1])

    def handshakes(self, outcome):
        return self.metric(f'tls_handshakes_total{{outcome="{outcome}"}}')

    def closed(self, reason):
        return self.metric(f'connections_closed_total{{reason="{reason}"}}')

    def pause(self):
        self.registry.send_signal(signal.SIGSTOP)


@pytest.fixture(scope="module")
def server(module_cluster):
    return Server(module_cluster)


def ask(client, data=LIVE):
    client.send(data)
    return client.next()


def is_closed(client):
    with contextlib.suppress(ConnectionResetError):
        while client.tcp.recv(65536):
            pass
    return True


# ---- records ----


@pytest.mark.both_engines
@pytest.mark.parametrize("offered, chosen", [((), None), (("http/1.1", "h2"), "h2"), (("x", "http/1.1"), "http/1.1")])
def test_every_protocol_is_served_whatever_alpn_says(server, offered, chosen):
    context = context_of(server.secure.ca, *offered)
    http1, http2, wire = (server.connect(kind, context=context) for kind in (raw.Http1, raw.Http2, raw.Connection))
    session = http1.socket.session
    assert (session.version(), session.selected_alpn_protocol()) == ("TLSv1.3", chosen)
    assert ask(http1) == ask(http2, raw.headers(raw.block(b"/livez"))) == "200"
    wire.send(lists.PREFACE + PING)
    assert read_frame(wire)[0] == 0
    assert not session.session.has_ticket
    assert server.registry.started["tls"] == "on"
    with contextlib.closing(raw.Http1(server.registry.port)) as plain:
        assert ask(plain) == "200"


@pytest.mark.both_engines
def test_records_may_arrive_byte_by_byte_and_requests_in_any_records(server):
    def trickle(data):
        for at, byte in enumerate(data):
            client.tcp.sendall(bytes([byte]))
            if at < 8 or at % 32 == 0:  # not after each: the handshake has a deadline
                time.sleep(0.001)

    client = server.open()
    trickle(client.hello)
    trickle(client.finished(trickle) + client.records(*(bytes([byte]) for byte in LIVE)))
    http = raw.Http1(client)
    assert http.next() == "200"
    stream = LIVE * 3000
    client.tcp.sendall(client.records(stream[:1], stream[1:16385], stream[16385:16390], stream[16390:]))
    assert [http.next() for _ in range(3000)] == ["200"] * 3000


@pytest.mark.both_engines
def test_a_request_may_come_with_the_end_of_a_handshake_that_needs_a_second_hello(cluster):
    need("openssl")
    server = Server(cluster)
    client = run(
        "openssl",
        "s_client",
        "-connect",
        server.registry.addr,
        "-groups",
        "P-384:P-256",
        "-ign_eof",
        "-msg",
        input=request(b"Connection: close", target=b"/livez").decode(),
    )
    assert client.stdout.count("ClientHello") == 2 and "HTTP/1.1 200" in client.stdout
    client = server.open()
    client.tcp.sendall(client.hello)
    client.tcp.sendall(client.finished() + client.records(LIVE))
    assert raw.Http1(client).next() == "200"


@pytest.mark.both_engines
def test_the_end_of_a_handshake_is_acknowledged_at_once(server):
    """Otherwise Nagle's algorithm holds back the client's first request for 40 ms."""
    for _ in range(5):
        completed = server.handshakes("completed")
        client = server.open().handshake()
        until(lambda: server.handshakes("completed") > completed, "the handshake has completed")
        assert fcntl.ioctl(client.tcp, termios.TIOCOUTQ, bytes(4)) == bytes(4)


@pytest.mark.both_engines
def test_a_client_that_reads_late_gets_every_large_reply(server):
    expected = server.registry.request("GET", "/openapi.json").body
    client = server.connect(receive_size=4096)
    client.send(LARGE * 200)
    for _ in range(200):
        assert client.next() == "200" and client.body == expected


@pytest.mark.both_engines
@pytest.mark.parametrize("ending", ["close_notify", "fin", "both", "partial_record"])
def test_after_a_half_close_all_replies_come_and_then_close_notify(server, ending):
    client = server.connect()
    tls = client.socket
    tls.tcp.sendall(
        tls.records(LARGE * 20)
        + (
            tls.close_notify()
            if ending in ("close_notify", "both")
            else tls.records(LIVE)[:-1]
            if ending == "partial_record"
            else b""
        )
    )
    if ending != "close_notify":
        tls.tcp.shutdown(socket.SHUT_WR)
    assert [client.next() for _ in range(21)] == ["200"] * 20 + ["closed"]


@pytest.mark.both_engines
def test_a_damaged_record_gets_an_alert(server):
    client, before = server.connect(), server.closed("malformed")
    record = client.socket.records(LIVE)
    client.socket.tcp.sendall(record[:-1] + bytes([record[-1] ^ 1]))
    with pytest.raises(ssl.SSLError, match="BAD_RECORD_MAC"):
        client.next()
    assert is_closed(client.socket) and server.closed("malformed") == before + 1


@pytest.mark.both_engines
def test_a_held_lease_lasts_until_close_notify(server):
    client = server.connect(raw.Connection)
    member = lists.name(b"held") + lists.name(b"m") + struct.pack("<Q", 1) + lists.name(b"127.0.0.1:1")
    client.send(lists.PREFACE)
    for sequence in 1, 2, 3:
        client.send(binary(lists.REGISTER, member + struct.pack("<QBHHH15x", sequence, 1, 0, 600, 0)))
        assert read_frame(client)[0] == 0
    client.socket.tcp.sendall(client.socket.close_notify())
    client.file.read()
    server.registry.await_state("held", "m", "failed")


@pytest.mark.both_engines
def test_a_paused_registry_drops_the_writes_that_their_clients_have_cancelled(cluster):
    server = Server(cluster)
    assert ask(server.connect(), lists.put("web", "kept")) == "200"
    delete = raw.headers(
        raw.block(b"/v1/groups/web/members/kept", b"DELETE").replace(
            raw.field(b":authority", b"a"), raw.field(b":authority", b"localhost")
        )
    )
    reset, notified = server.open().handshake(), server.open().handshake()
    until(lambda: server.handshakes("completed") == 3)
    server.pause()
    reset.tcp.sendall(
        reset.records(
            raw.PREFACE + delete, raw.frame(0xF0, 0, 0, bytes(12000)), raw.frame(raw.RST_STREAM, 0, 1, raw.u32(8))
        )
    )
    notified.tcp.sendall(notified.records(raw.PREFACE + delete) + notified.close_notify())
    server.registry.send_signal(signal.SIGCONT)
    until(lambda: server.metric('requests_total{protocol="http",method="deregister",code="cancelled"}') == 2)
    assert server.registry.states("web") == {"kept": "alive"}


# ---- limits ----


@pytest.mark.both_engines
def test_timeouts_apply_under_tls(cluster):
    server = Server(cluster, "-stall-timeout", "1s")
    partial, unfinished = server.open(), server.open()
    silent = server.connect()
    idle = server.connect()
    assert ask(idle) == "200"
    stalled = server.connect(receive_size=4096)
    stalled.send(LARGE * 200)
    partial.tcp.sendall(partial.hello[:-1])
    unfinished.tcp.sendall(unfinished.hello)
    assert is_closed(silent.socket) and is_closed(partial) and is_closed(unfinished)
    until(lambda: server.closed("slow_client") == 1 and server.metric("connections_open") == 2)
    assert ask(idle) == "200"


@pytest.mark.both_engines
def test_a_handshake_has_a_deadline_of_its_own(cluster):
    server = Server(cluster, "-stall-timeout", "10m")
    partial, unfinished, gone = server.open(), server.open(), server.open()
    partial.tcp.sendall(partial.hello[:-1])
    for client in unfinished, gone:
        client.tcp.sendall(client.hello)
        client.finished()
    gone.close()
    assert is_closed(partial) and is_closed(unfinished)
    assert (server.handshakes("timed_out"), server.handshakes("abandoned")) == (2, 1)
    server.registry.wait_for(r'tls_handshake_failed from=127\.0\.0\.1:\d+ error="timed out waiting for the client"')


@pytest.mark.both_engines
@pytest.mark.parametrize("kind", ["unread_replies", "partial_records"])
def test_clients_that_hold_buffers_are_shed(cluster, kind):
    server = Server(
        cluster, "-max-buffer-memory", "8MiB", "-stall-timeout", "10m" if kind == "unread_replies" else "500ms"
    )
    good = server.connect(raw.Connection)
    good.send(lists.PREFACE)

    def closed_count():
        good.send(binary(lists.INFO))
        return struct.unpack_from("<Q", read_frame(good)[1].split(b"connections_closed_memory")[1], 3)[0]

    clients = []
    for _ in range(340):
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            clients.append(client := server.open(receive_size=4096))
            client.handshake().tcp.sendall(
                client.records(lists.PREFACE + binary(lists.INFO) * 40)
                if kind == "unread_replies"
                else client.records(lists.PREFACE, bytes(16000))[:-1]
            )
        if closed_count():
            break
    until(closed_count)
    for client in clients:  # or the registry would wait for them as it stops
        client.close()


@pytest.mark.both_engines
def test_one_address_cannot_take_all_handshake_slots(cluster):
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    server = Server(cluster, "-workers", "8")  # 128 slots each
    established, slow = server.connect(), server.open(source="127.0.0.2")
    slow.tcp.sendall(slow.hello)
    began, last_records = time.monotonic(), slow.finished()
    hello = server.open().hello
    for _ in range(1400):
        cluster.enter(server.registry.connect_tcp("127.0.0.3")).sendall(hello)
    assert ask(established) == ask(server.connect(source="127.0.0.4")) == "200"
    until(lambda: server.handshakes("dropped") or server.handshakes("timed_out"))
    with contextlib.suppress(ConnectionError):
        slow.tcp.sendall(last_records)
    if time.monotonic() - began < 4:  # the oldest handshake of all still had its slot
        assert ask(raw.Http1(slow)) == "200"


# ---- handshakes that fail ----


def tls_1_2(context):
    context.maximum_version = ssl.TLSVersion.TLSv1_2


REFUSALS = {
    "tls_1_2": (tls_1_2, "protocol version", "the client needs TLS 1.3"),
    "group": (lambda context: context.set_ecdh_curve("secp521r1"), "handshake failure", "X25519:P-256"),
    "alpn": (lambda context: context.set_alpn_protocols(["imap"]), "no application protocol", "must offer h2"),
    "ca": (None, "certificate verify failed", "give the client the CA"),
}


@pytest.mark.parametrize("kind", REFUSALS)
def test_a_failed_handshake_is_counted_and_logged_once_with_its_remedy(cluster, kind):
    prepare, alert, remedy = REFUSALS[kind]
    server = Server(cluster)
    context = context_of(server.secure.ca if prepare else cluster.secure(name="other").ca)
    if prepare:
        prepare(context)
    began = time.monotonic()
    for _ in range(3):
        with pytest.raises(ssl.SSLError, match=alert):
            context.wrap_socket(server.registry.connect_tcp(), server_hostname=SERVER_NAME)
    until(lambda: server.handshakes("failed") == 3)
    server.registry.wait_for(rf"warn tls_handshake_failed from=127\.0\.0\.1:\d+ error=.*{remedy}")
    assert server.registry.log().count("tls_handshake_failed") <= 1 + (time.monotonic() - began) // 10


@pytest.mark.both_engines
def test_bytes_that_only_begin_like_tls_are_refused(server):
    before, client = server.handshakes("failed"), server.open()
    client.tcp.sendall(b"\x16hello\n")
    assert is_closed(client) and server.handshakes("failed") == before + 1


# ---- stopping ----


@pytest.mark.both_engines
def test_a_stop_answers_what_has_arrived_and_ends_with_close_notify(cluster):
    server = Server(cluster)
    idle, busy = server.connect(raw.Connection), server.connect(raw.Connection)
    for client in idle, busy:
        client.send(lists.PREFACE + PING)
        assert read_frame(client)[0] == 0
    server.pause()
    busy.send(PING * 2000)
    new = server.open()
    new.tcp.sendall(new.hello)
    server.registry.send_signal(signal.SIGTERM)
    server.registry.send_signal(signal.SIGCONT)
    assert new.finished()
    assert [read_frame(busy)[0] for _ in range(2000)] == [0] * 2000
    assert busy.file.read() == idle.file.read() == b""
    assert server.registry.wait() == 0 and "connections_dropped" not in server.registry.log()


@pytest.mark.realtime
@pytest.mark.both_engines
def test_a_handshake_that_a_stop_interrupts_gets_its_first_request_answered(cluster):
    server = Server(cluster)
    idle, client = server.connect(raw.Connection), server.open()
    idle.send(lists.PREFACE + PING)
    read_frame(idle)
    client.tcp.sendall(client.hello)
    began, rest = time.monotonic(), client.finished() + client.records(LIVE)
    server.registry.send_signal(signal.SIGTERM)
    assert idle.file.read() == b""
    client.tcp.sendall(rest)
    if time.monotonic() - began > 0.9:
        pytest.skip("the client was too slow")
    assert raw.Http1(client).next() == "200"


# ---- certificates ----


def expiry_of(client):
    return ssl.cert_time_to_seconds(client.socket.session.getpeercert()["notAfter"])


@pytest.mark.threads
@pytest.mark.both_engines
def test_reloads_under_load_drop_no_connection(cluster):
    server = Server(cluster, "-workers", "2")
    old, is_over = server.connect(), threading.Event()

    def connect_again_and_again():
        while not is_over.is_set():
            with Tls(raw.connect(server.registry.port), server.context) as client:
                assert ask(raw.Http1(client.handshake())) == "200"

    with ThreadPoolExecutor() as threads:
        clients = [threads.submit(connect_again_and_again) for _ in range(2)]
        try:
            for days in range(100, 110):
                assert ask(old) == "200"
                server.secure.run("renew", "-days", days)
                assert "reloaded tls=on" in server.registry.reload()
        finally:
            is_over.set()
    for client in clients:
        client.result()
    expiry_s = server.metric('tls_certificate_timestamp_seconds{event="expiry"}')
    assert ask(old) == "200" and expiry_s != expiry_of(old)
    until(lambda: expiry_of(server.connect()) == expiry_s)
    server.key.write_text("")
    assert "-tls-key" in server.registry.reload()
    assert expiry_of(server.connect()) == expiry_s


def issue(directory, name, issuer=None, days=30, key=("ec", "-pkeyopt", "ec_paramgen_curve:P-256")):
    """Writes NAME.pem and NAME.key. Every certificate may issue others."""
    need("openssl")
    signing = ("-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key") if issuer else ()
    run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        *key,
        "-nodes",
        "-subj",
        f"/CN={name}",
        "-days",
        days,
        *signing,
        "-addext",
        f"subjectAltName=DNS:{SERVER_NAME}",
        "-addext",
        "keyUsage=keyCertSign,digitalSignature",
        "-keyout",
        f"{name}.key",
        "-out",
        f"{name}.pem",
        cwd=directory,
    )
    return directory / f"{name}.pem", directory / f"{name}.key"


def test_a_chain_of_another_issuer_is_served_with_an_rsa_key_from_the_same_file(cluster):
    root = issue(cluster.dir, "root")[0]
    middle = issue(cluster.dir, "middle", "root", days=10)[0]
    leaf, key = issue(cluster.dir, "leaf", "middle", key=("rsa:2048",))
    leaf.write_text(key.read_text() + leaf.read_text() + middle.read_text())
    registry = cluster.registry("-tls-cert", leaf, "-tls-key", leaf)
    client = raw.Http1(cluster.enter(Tls(registry.connect_tcp(), context_of(root))).handshake())
    assert ask(client, request(target=b"/metrics")) == "200"
    expiry_s = int(re.search(rb'\nregfast_tls_certificate_timestamp_seconds{event="expiry"} (\d+)', client.body)[1])
    assert round((expiry_of(client) - expiry_s) / 86400) == 20  # the intermediate expires first
    assert "certificate_" not in registry.log()


def test_an_expired_certificate_is_refused_by_a_reload_but_served_after_a_start(cluster):
    server = Server(cluster)
    need("openssl")
    signing_request = run("openssl", "req", "-new", "-key", server.key, "-subj", f"/CN={SERVER_NAME}").stdout
    run(
        "openssl",
        "x509",
        "-req",
        "-CA",
        server.secure.ca,
        "-CAkey",
        server.secure.dir / "ca.key",
        "-days",
        0,
        "-out",
        server.cert,
        input=signing_request,
    )
    until(lambda: run("openssl", "verify", "-CAfile", server.secure.ca, server.cert, code=None).returncode)
    assert "it has expired" in server.registry.reload()
    server.connect()
    server.registry.stop()
    server.registry = cluster.registry("-tls-cert", server.cert, "-tls-key", server.key)
    server.registry.wait_for(r"error certificate_expired not_after=\S+ text=.*regfast secure renew")
    with pytest.raises(ssl.SSLError, match="expired"):
        server.connect()


def test_files_that_cannot_be_used_are_named_with_a_remedy(cluster):
    cert, key = issue(cluster.dir, "a")
    other_key, rsa_key = issue(cluster.dir, "b")[1], issue(cluster.dir, "c", key=("rsa:2048",))[1]
    missing, empty, locked, cut = (cluster.dir / name for name in ("missing", "empty", "locked", "cut"))
    empty.touch()
    cut.write_text(cert.read_text() + cert.read_text()[:200])
    run("openssl", "pkey", "-in", key, "-aes128", "-passout", "pass:secret", "-out", locked)
    for files, text in [
        ((missing, key), f"-tls-cert '{missing}': "),
        ((cert, missing), f"-tls-key '{missing}': "),
        ((empty, key), "empty"),
        ((cert, empty), "empty"),
        ((key, key), "certificate 1 is missing"),
        ((cert, cert), "no private key"),
        ((cut, key), "certificate 2 is missing or incomplete"),
        ((cert, locked), "has a passphrase"),
        ((cert, other_key), "does not match"),
        ((cert, rsa_key), "does not match"),
    ]:
        line = refuses(2, text, *cluster.registry_command("-tls-cert", files[0], "-tls-key", *files[1:]))
        assert key.read_text().splitlines()[1] not in line


def test_a_registry_without_tls_says_so(cluster):
    registry = cluster.registry()
    assert registry.started["tls"] == "off"
    with Tls(registry.connect(), ssl.create_default_context()) as client:
        client.tcp.sendall(client.hello)
        reply = raw.Http1(client.tcp)
        assert reply.next() == "400" and "no TLS" in json.loads(reply.body)["message"]
    assert b"\nregfast_tls_certificate_" not in registry.request("GET", "/metrics").body
