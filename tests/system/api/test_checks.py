# SPDX-License-Identifier: MIT
"""Health checks, by `regfast register` and by a registry, against real servers. measure_checks.py has the times."""

import concurrent.futures
import contextlib
import http.server
import json
import select
import socket
import socketserver
import ssl
import threading
import time

import pytest
from harness import need, run, until, until_equal

pytestmark = pytest.mark.both_backends


def without_lease(checker):
    return pytest.param(checker, marks=pytest.mark.embedded_only("no lease is involved"))


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append((self.path, self.headers["Host"]))
        time.sleep(self.server.delays.get(self.path, 0))
        self.send_response(self.server.status)
        self.send_header("Location", "/elsewhere")
        self.end_headers()

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 100

    def handle_error(self, *_):
        """A check that has timed out has closed its connection."""


def certificate(cluster):
    need("openssl")
    pem = cluster.dir / "server.pem"
    run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-subj",
        "/CN=other.example",
        "-keyout",
        pem,
        "-out",
        pem,
    )
    return pem


def web_server(cluster, scheme):
    server = cluster.enter(Server(("127.0.0.1", 0), Handler))
    server.delays = {}
    server.status, server.requests, server.addr = 200, [], f"localhost:{server.server_port}"
    if scheme == "https":
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate(cluster))
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, args=[0.05]).start()
    cluster.defer(server.shutdown)
    return server


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize("checker", [without_lease("register"), "registry"])
def test_health_follows_the_status_and_ignores_redirects_and_proxies(cluster, monkeypatch, scheme, checker):
    server = web_server(cluster, scheme)
    for variable in ("http_proxy", "https_proxy", "all_proxy"):
        monkeypatch.setenv(variable, "http://127.0.0.1:1")
    url = f"{scheme}://{server.addr}/a/../health?deep=1"
    registry = cluster.registry("-allow-leases")
    if checker == "register":
        registry.service("web", "other", "127.0.0.1:1")
        checking = registry.service("web", "it", server.addr, "-check", url)
    else:
        checking = registry
        assert put(registry, "other", "127.0.0.1:1").status == 200
        assert (
            registry.request("PUT", "/v1/groups/web/members/it", {"addr": server.addr, "check": url, "ttl": 600}).status
            == 200
        )
    registry.await_state("web", "it", "alive")
    server.status = 503
    registry.await_state("web", "it", "unhealthy")
    checking.wait_for("status 503|within")  # the latter on a busy machine
    server.status = 302
    registry.await_state("web", "it", "alive")
    assert set(server.requests) == {("/a/../health?deep=1", server.addr)}


def start_check(registry, checker, name, addr, check, **settings):
    """`settings` are the fields of a PUT without their prefix, such as timeout_ms."""
    if checker == "registry":
        response = put(registry, name, addr, check=check, **{f"check_{key}": value for key, value in settings.items()})
        assert response.status == 200, response.body
        return
    options = [
        word
        for key, value in settings.items()
        for word in (f"-check-{key.removesuffix('_ms')}", f"{value}{'ms' * key.endswith('_ms')}")
    ]
    is_leased = checker == "lease" or bool(registry.cluster.lease_store)  # a group in etcd has no gossiping members
    registry.cluster.service(
        registry.addr, "web", name, addr, "-check", check, *options, *["-lease"] * is_leased, host=registry.host
    )


def await_output(registry, name, text):
    until(lambda: text in registry.members("web").get(name, {}).get("output", ""), f"{name} has the output {text}")


@pytest.mark.parametrize("scheme", ["grpc", "grpcs"])
@pytest.mark.parametrize("checker", [without_lease("gossip"), "registry"])
def test_grpc_health_of_the_server_and_of_one_service(cluster, scheme, checker):
    grpc = pytest.importorskip("grpc")
    long_name = "a" * 200
    statuses = {b"": 1, b"\x0a\x07shop.Db": 1, b"\x0a\xc8\x01" + long_name.encode(): 1}

    def check(request, context):
        if request not in statuses:
            context.abort(grpc.StatusCode.NOT_FOUND, "unknown service")
        return bytes([8, statuses[request]])

    handler = grpc.method_handlers_generic_handler(
        "grpc.health.v1.Health", {"Check": grpc.unary_unary_rpc_method_handler(check)}
    )
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), [handler])
    if scheme == "grpcs":
        pem = certificate(cluster).read_bytes()
        port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([(pem, pem)]))
    else:
        port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    cluster.defer(lambda: server.stop(0).wait())
    first, second = cluster.registries(2, "-allow-leases")
    checks = {
        "all": f"{scheme}://:{port}",
        "db": f"{scheme}://:{port}/shop.Db",
        "long": f"{scheme}://:{port}/{long_name}",
        "typo": f"{scheme}://:{port}/shop.DB",
        "web": f"grpc://:{web_server(cluster, 'http').server_port}",
    }
    for name, url in checks.items():
        start_check(first, checker, name, f"127.0.0.1:{port}", url, timeout_ms=10000, fall=1)
    second.await_alive("all", "db", "long", group="web")
    await_output(second, "typo", "gRPC status 5: unknown service name")
    await_output(second, "web", "the response is not gRPC")
    statuses[b"\x0a\x07shop.Db"] = 2
    await_output(second, "db", "NOT_SERVING")
    second.await_alive("all", "long", group="web")


@pytest.mark.parametrize("checker", [without_lease("gossip"), "lease", "registry"])
def test_no_keys_before_the_first_pass_even_in_panic_mode(cluster, checker):
    registries = cluster.registries(2, "-allow-leases")
    port = cluster.reserve_port(reuse=socket.SO_REUSEPORT)
    start_check(registries[0], checker, "it", f"127.0.0.1:{port}", "tcp")

    def has_failed_everywhere():
        members = [registry.members("web").get("it", {}) for registry in registries]
        assert not any(member.get("in_ring") for member in members)
        return all(member.get("reason") == "check_failed" for member in members)

    until(has_failed_everywhere, "its check fails")
    with socket.create_server(("127.0.0.1", port), reuse_port=True):
        registries[1].await_state("web", "it", "alive")
    registries[1].await_state("web", "it", "panic")


def test_a_first_pass_outlasts_the_registries_that_saw_it(cluster):
    first = cluster.registry("-allow-leases")
    with socket.create_server((cluster.ip, 8080)):
        start_check(first, "registry", "it", f"{cluster.ip}:8080", "tcp")
        first.await_state("web", "it", "alive")
    first.await_state("web", "it", "panic")
    second = cluster.registry("-allow-leases", join=first)
    second.await_state("web", "it", "panic")
    start_check(second, "registry", "it", f"{cluster.ip}:8080", "tcp")
    first.stop()
    assert second.states("web")["it"] in ("alive", "panic")
    second.await_state("web", "it", "panic")
    assert (
        put(second, "it", f"{cluster.ip}:8081", check="tcp", instance=second.members("web")["it"]["instance"]).status
        == 200
    )
    assert second.states("web")["it"] == "unhealthy"


@pytest.mark.parametrize("checker", ["lease", "registry"])
def test_a_successor_takes_over_only_when_it_has_passed(cluster, checker):
    registries = cluster.registries(2, "-allow-leases")
    old, new = web_server(cluster, "http"), web_server(cluster, "http")
    new.status = 503

    def deploy(registry, server, status):
        url = f"http://{server.addr}/"
        if checker == "registry":
            body = {"addr": server.addr, "check": url, "ttl": 600}
            assert registry.write("PUT", "/v1/groups/web/members/it", body).status == status
        else:
            start_check(registry, checker, "it", server.addr, url)

    def owners():
        found = {registry.get("/v1/match/web/alice").get("addr") for registry in registries}
        assert found <= {old.addr, new.addr if new.status == 200 else old.addr}
        return found

    deploy(registries[0], old, 200)
    for registry in registries:
        registry.await_state("web", "it", "alive")
    deploy(registries[1], new, 409)
    until(lambda: owners() and len(new.requests) >= 4, "the successor has failed several checks")
    new.status = 200
    until(lambda: owners() == {new.addr}, "the successor has the keys")


@pytest.mark.realtime
def test_slow_answers_keep_their_keys_unless_the_timeout_is_shorter(cluster):
    registry, server = cluster.registry("-allow-leases"), web_server(cluster, "http")
    server.delays["/slow"] = 1
    names = [f"slow-{i}" for i in range(8)]
    for name in names:
        start_check(registry, "registry", name, server.addr, f"http://{server.addr}/slow")
    start_check(registry, "gossip", "own", server.addr, f"http://{server.addr}/slow")
    start_check(registry, "registry", "fast", server.addr, f"http://{server.addr}/")
    registry.await_alive("fast", "own", *names, group="web")
    before = registry.members("web")
    start_check(registry, "registry", "fast", server.addr, f"http://{server.addr}/slow", timeout_ms=700, fall=4)
    await_output(registry, "fast", "no response within 700 ms")
    assert registry.members("web") | {"fast": None} == before | {"fast": None}


@pytest.mark.realtime
@pytest.mark.embedded_only("the threshold does not apply to a group in etcd")
def test_below_the_panic_threshold_only_members_that_time_out_keep_their_keys(cluster):
    admin, server = cluster.dir / "admin.sock", web_server(cluster, "http")
    registries = [cluster.registry("-allow-leases", "-admin", admin)]
    registries.append(cluster.registry("-allow-leases", join=registries[0]))
    slow = {"gossip", "lease", "registry"}
    for checker in slow:
        start_check(registries[0], checker, checker, server.addr, f"http://{server.addr}/slow", timeout_ms=500, fall=1)
    put(registries[0], "good", "10.0.0.1:80")
    put(registries[0], "broken", "10.0.0.2:80", healthy=False)
    registries[1].await_alive("good", *slow, group="web")
    server.delays["/slow"] = 2
    for percent, state in (0, "unhealthy"), (50, "panic"), (20, "unhealthy"):
        cluster.regfast("panic-threshold", "-admin", admin, percent)
        for registry in registries:
            until(
                lambda: (
                    registry.states("web") == {"good": "alive", "broken": "unhealthy", **dict.fromkeys(slow, state)}
                ),
                state,
            )
    keys = [f"k{i}" for i in range(50)]
    cluster.regfast("panic-threshold", "-admin", admin, 21)
    registries[0].await_state("web", "lease", "panic")
    assert [registries[0].members("web")[name]["failure"] for name in ("lease", "broken")] == ["timeout", "error"]
    moves = json.loads(registries[0].regfast("what-if", "web", "-remove", "lease", "-json").stdout)["moves"]
    assert {move["from"] for move in moves} == {"lease"}
    assert {registries[0].get(f"/v1/match/web/{key}?without=broken")["id"] for key in keys} == {"good"}


def test_invalid_settings_name_the_field_and_its_range(cluster):
    registry = cluster.registry("-allow-leases")
    for fields, text in (
        ({"check": "tcp", "check_interval_ms": 499}, "check_interval_ms 499: expected an integer in 500.."),
        ({"check": "tcp", "check_timeout_ms": 10001}, "check_timeout_ms 10001: expected an integer in 10..10000"),
        ({"check": "tcp", "check_fall": 0}, "check_fall 0"),
        ({"check": "tcp", "check_rise": 101}, "check_rise 101"),
        ({"check_rise": 2}, "need `check`"),
        ({"check": "redis-cli ping"}, "expected tcp"),
        ({"healthy": False, "failure": "slow"}, "expected error, timeout or never_passed"),
        ({"healthy": False, "failure": 1}, "expected error, timeout or never_passed"),
    ):
        response = put(registry, "it", "10.0.0.1:80", **fields)
        assert response.status == 400 and text in response.body.decode(), response.body
    assert put(registry, "it", "10.0.0.1:80", healthy=False, failure="never_passed").status == 200
    assert registry.states("web") == {"it": "unhealthy"}
    assert registry.request("DELETE", "/v1/groups/web/members/it?reason=bored").status == 400
    assert registry.request("DELETE", "/v1/groups/web/members/it?reason=crashed").status == 200
    assert registry.members("web")["it"].items() >= {"state": "failed", "reason": "crashed"}.items()


@pytest.mark.parametrize("checker", [without_lease("gossip"), "registry"])
def test_a_name_that_moves_is_resolved_again(cluster, checker):
    host, hosts = cluster.host(), cluster.dir / "hosts"
    hosts.write_text("127.0.0.5 db.test\n")
    host.run("mount", "--bind", hosts, "/etc/hosts")
    registry = cluster.registry("-allow-leases", "-allow-local-checks", host=host)
    old, new = cluster.enter(host.socket()), cluster.enter(host.socket())
    for listener, ip in (old, "127.0.0.5"), (new, "127.0.0.6"):
        listener.bind((ip, 80))
        listener.listen()
    start_check(registry, checker, "it", "db.test:80", "tcp", fall=1)
    registry.await_state("web", "it", "alive")
    old.close()
    registry.await_state("web", "it", "panic")
    hosts.write_text("127.0.0.6 db.test\n")
    registry.await_state("web", "it", "alive")


@pytest.mark.realtime
@pytest.mark.embedded_only("no lease is involved")
def test_https_to_a_plain_port_names_the_mistake(cluster):
    server = web_server(cluster, "http")
    service = cluster.registry().service("web", "it", server.addr, "-check", f"https://{server.addr}/")
    service.wait_for("unhealthy after 3 failed checks: TLS handshake failed: wrong scheme")


def silent_tls_server(cluster, context):
    """Returns the port of a server that ends its output after the handshake. It reads on, so that it causes no reset."""

    class Handshake(socketserver.BaseRequestHandler):
        def handle(self):
            with context.wrap_socket(self.request, server_side=True, do_handshake_on_connect=False) as connection:
                with contextlib.suppress(ssl.SSLError):
                    connection.do_handshake()
                connection.shutdown(socket.SHUT_WR)
                while connection.recv(4096):
                    pass

    server = cluster.enter(Server(("127.0.0.1", 0), Handshake))
    threading.Thread(target=server.serve_forever, args=[0.05]).start()
    cluster.defer(server.shutdown)
    return server.server_port


@pytest.mark.embedded_only("the store does not affect a check's reason")
@pytest.mark.parametrize("scheme", ["https", "grpcs"])
def test_a_refused_tls_handshake_is_told_from_a_closed_connection(cluster, scheme):
    pem = certificate(cluster)
    contexts = {
        name: ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) for name in ("name", "tls12", "tls13", "no-alert", "closes")
    }
    for context in contexts.values():
        context.load_cert_chain(pem)
        context.set_alpn_protocols(["h2", "http/1.1"])
    contexts["name"].sni_callback = lambda *_: ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME
    contexts["tls12"].maximum_version = ssl.TLSVersion.TLSv1_2
    contexts["tls12"].verify_mode = contexts["tls13"].verify_mode = ssl.CERT_REQUIRED
    contexts[
        "no-alert"
    ].verify_mode = ssl.CERT_OPTIONAL  # To a client, that is a refusal whose alert a reset has discarded.
    registry = cluster.registry("-allow-leases")
    for name, context in contexts.items():
        port = silent_tls_server(cluster, context)
        start_check(registry, "registry", name, f"127.0.0.1:{port}", f"{scheme}://:{port}/", timeout_ms=10000, fall=1)
    asks = "no response; the server asks for a client certificate"
    until_equal(
        lambda: {name: member.get("output") for name, member in registry.members("web").items()},
        {
            "name": "TLS handshake failed: wrong scheme or server name?",
            "tls12": asks,
            "tls13": asks,
            "no-alert": asks,
            "closes": "closed without a response",
        },
    )


@pytest.mark.embedded_only("the store does not affect a check's reason")
def test_a_server_that_answers_without_a_client_certificate_is_judged_by_its_status(cluster):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate(cluster))
    context.verify_mode = ssl.CERT_OPTIONAL

    class Answer(socketserver.BaseRequestHandler):
        def handle(self):
            with context.wrap_socket(self.request, server_side=True) as connection:
                connection.sendall(b"HTTP/1.1 %s X\r\nContent-Length: 0\r\n\r\n" % connection.recv(4096)[5:8])

    server = cluster.enter(Server(("127.0.0.1", 0), Answer))
    threading.Thread(target=server.serve_forever, args=[0.05]).start()
    cluster.defer(server.shutdown)
    registry = cluster.registry("-allow-leases")
    port = server.server_port
    for status in "200", "400", "503":
        start_check(
            registry, "registry", status, f"127.0.0.1:{port}", f"https://:{port}/{status}", timeout_ms=10000, fall=1
        )
    until_equal(
        lambda: {name: member["in_ring"] or member.get("output") for name, member in registry.members("web").items()},
        {"200": True, "400": "status 400; the server asks for a client certificate", "503": "status 503"},
    )


@pytest.mark.embedded_only("no lease is involved")
def test_only_http_checks_load_libcurl(cluster, build):
    for program in build.regfast, build.registry, build.dir / "client/libregfast.so":
        assert "libcurl" not in run("ldd", program).stdout
    registry, server = cluster.registry(), web_server(cluster, "http")
    for name, check, is_loaded in ("tcp", "tcp", False), ("url", f"http://{server.addr}/", True):
        service = registry.service("web", name, server.addr, "-check", check)
        with open(f"/proc/{service.pid}/maps") as maps:
            assert ("libcurl" in maps.read()) == is_loaded


@pytest.mark.embedded_only("no lease is involved")
def test_a_missing_libcurl_is_named_at_the_start(cluster, build):
    (cluster.dir / "libcurl.so.4").touch()
    for command in (
        [build.regfast, "run", "-group", "web", "-port", "1", "-check", "http://:1/", "--", "true"],
        cluster.registry_command("-allow-leases"),
    ):
        done = run(*command, code=None, env={"LD_LIBRARY_PATH": cluster.dir})
        assert done.returncode != 0 and "cannot load libcurl: " in done.stderr and "install libcurl" in done.stderr


LOCAL_IPS = [
    "127.0.0.1",
    "127.9.9.9",
    "[::1]",
    "[::ffff:127.0.0.1]",
    "[::ffff:7f00:1]",
    "0.1.2.3",
    "169.254.169.254",
    "[::ffff:169.254.0.1]",
    "[fe80::1]",
    "[febf::1]",
]
LOCAL_NAMES = ["localhost", "127.1", "2130706433", "0x7f.1", "0"]


def start_on_a_host(cluster, *options):
    """Returns a registry whose clients are remote, and a listener on its loopback."""
    host = cluster.host()
    listener = cluster.enter(host.socket())
    listener.bind(("127.0.0.1", 80))
    listener.listen(1000)
    return cluster.registry("-allow-leases", "-addr", "0.0.0.0:0", *options, host=host), listener


def put(registry, name, addr, **fields):
    return registry.write("PUT", f"/v1/groups/web/members/{name}", {"addr": addr, "ttl": 600, **fields})


def was_reached(listener):
    return bool(select.select([listener], [], [], 0)[0])


def test_a_remote_client_cannot_have_a_local_address_checked(cluster):
    registry, listener = start_on_a_host(cluster)
    for host in LOCAL_IPS:
        for check in "tcp", f"http://{host}:80/":
            response = put(registry, "it", f"{host}:80", check=check)
            assert response.status == 400 and b"-allow-local-checks" in response.body, (host, response.body)
    for host in LOCAL_NAMES:
        assert put(registry, host, f"{host}:80", check="http://:80/").status == 200
    for host in LOCAL_NAMES:
        registry.wait_for(f"check_failed id='{host}' .*a local address needs -allow-local-checks")
    assert not was_reached(listener)


def test_the_close_of_a_remote_client_probes_no_local_address(cluster):
    registry, listener = start_on_a_host(cluster)
    for name, addr in ("open", "localhost:80"), ("closed", "127.0.0.1:81"), ("remote", f"{registry.ip}:81"):
        registry.hold("web", name, addr=addr).close()
    registry.await_state("web", "remote", "failed")
    assert registry.alive("web") == {"open", "closed"} and not was_reached(listener)


@pytest.mark.parametrize("options", [(), ("-allow-local-checks",)], ids=["loopback", "option"])
def test_the_permission_for_local_checks_travels_with_the_lease(cluster, options):
    first, listener = start_on_a_host(cluster, *options)
    second = cluster.registry(join=first, host=first.host)
    first.ip = first.ip if options else "127.0.0.1"
    until(lambda: put(first, "it", "127.0.0.1:80", check="http://:80/").status == 200, "the write is accepted")
    until(lambda: "it" in second.members("web"), "the other registry has the lease")
    first.stop()
    while was_reached(listener):
        listener.accept()[0].close()
    until(lambda: was_reached(listener), "the other registry checks")
