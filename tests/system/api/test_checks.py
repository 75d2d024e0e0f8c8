# SPDX-License-Identifier: MIT
"""HTTP and HTTPS health checks, by `regfast register` and by a registry, against a real web server."""
import http.server
import json
import select
import ssl
import threading

import pytest
from harness import need, run, until


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append((self.path, self.headers["Host"]))
        self.send_response(self.server.status)
        self.send_header("Location", "/elsewhere")
        self.end_headers()

    def log_message(self, *_):
        pass


def web_server(cluster, scheme):
    server = cluster.enter(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
    server.status, server.requests, server.addr = 200, [], f"localhost:{server.server_port}"
    if scheme == "https":
        need("openssl")
        pem = cluster.dir / "server.pem"
        run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=other.example", "-keyout", pem, "-out", pem)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pem)
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, args=[0.05]).start()
    cluster.defer(server.shutdown)
    return server


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize("checker", ["register", "registry"])
def test_health_follows_the_status_and_ignores_redirects_and_proxies(cluster, monkeypatch, scheme, checker):
    server = web_server(cluster, scheme)
    for variable in ("http_proxy", "https_proxy", "all_proxy"):
        monkeypatch.setenv(variable, "http://127.0.0.1:1")
    url = f"{scheme}://{server.addr}/a/../health?deep=1"
    registry = cluster.registry("-allow-leases")
    registry.service("web", "other", "127.0.0.1:1")
    if checker == "register":
        checking = registry.service("web", "it", server.addr, "-check", url)
    else:
        checking = registry
        assert registry.request("PUT", "/v1/groups/web/members/it", {"addr": server.addr, "check": url, "ttl": 600}).status == 200
    registry.await_state("web", "it", "alive")
    server.status = 503
    registry.await_state("web", "it", "unhealthy")
    checking.wait_for("status 503|within")  # the latter on a busy machine
    server.status = 302
    registry.await_state("web", "it", "alive")
    assert set(server.requests) == {("/a/../health?deep=1", server.addr)}


@pytest.mark.realtime
def test_https_to_a_plain_port_names_the_mistake(cluster):
    server = web_server(cluster, "http")
    service = cluster.registry().service("web", "it", server.addr, "-check", f"https://{server.addr}/")
    service.wait_for("unhealthy after 3 failed checks: the TLS handshake failed; does the port speak HTTPS")


def test_only_http_checks_load_libcurl(cluster, build):
    for program in build.regfast, build.registry, build.dir / "client/libregfast.so":
        assert "libcurl" not in run("ldd", program).stdout
    registry, server = cluster.registry(), web_server(cluster, "http")
    for name, check, is_loaded in ("tcp", "tcp", False), ("url", f"http://{server.addr}/", True):
        service = registry.service("web", name, server.addr, "-check", check)
        with open(f"/proc/{service.pid}/maps") as maps:
            assert ("libcurl" in maps.read()) == is_loaded


def test_a_missing_libcurl_is_named_at_the_start(cluster, build):
    (cluster.dir / "libcurl.so.4").touch()
    for command in ([build.regfast, "run", "-group", "web", "-port", "1", "-check", "http://:1/", "--", "true"],
                    cluster.registry_command("-allow-leases")):
        done = run(*command, code=None, env={"LD_LIBRARY_PATH": cluster.dir})
        assert done.returncode != 0 and "cannot load libcurl: " in done.stderr and "install libcurl" in done.stderr


LOCAL_IPS = ["127.0.0.1", "127.9.9.9", "[::1]", "[::ffff:127.0.0.1]", "[::ffff:7f00:1]", "0.1.2.3", "169.254.169.254",
             "[::ffff:169.254.0.1]", "[fe80::1]", "[febf::1]"]
LOCAL_NAMES = ["localhost", "127.1", "2130706433", "0x7f.1", "0"]


def start_on_a_host(cluster, *options):
    """Returns a registry whose clients are remote, and a listener on its loopback."""
    host = cluster.host()
    listener = cluster.enter(host.socket())
    listener.bind(("127.0.0.1", 80))
    listener.listen(1000)
    return cluster.registry("-allow-leases", "-addr", "0.0.0.0:0", *options, host=host), listener


def put(registry, name, addr, **fields):
    return registry.request("PUT", f"/v1/groups/web/members/{name}", {"addr": addr, "ttl": 600, **fields})


def was_reached(listener):
    return bool(select.select([listener], [], [], 0)[0])


def test_a_remote_client_cannot_have_a_local_address_checked(cluster):
    registry, listener = start_on_a_host(cluster)
    for host in LOCAL_IPS:
        for check in "tcp", f"http://{host}:80/":
            response = put(registry, "it", f"{host}:80", check=check)
            assert response.status == 400 and b"-allow-local-checks" in response.body, (host, response.body)
    for host in LOCAL_NAMES:
        assert put(registry, host, f"{host}:80", check="tcp").status == 200
    for host in LOCAL_NAMES:
        registry.wait_for(f"check_failed id='{host}' .*a local address needs -allow-local-checks")
    assert not was_reached(listener)


def test_the_close_of_a_remote_client_probes_no_local_address(cluster):
    registry, listener = start_on_a_host(cluster)
    for name, addr in ("open", "localhost:80"), ("closed", "127.0.0.1:81"), ("remote", f"{registry.ip}:81"):
        body = json.dumps({"addr": addr, "ttl": 600})
        with registry.connect() as connection:
            connection.sendall(f"PUT /v1/groups/web/members/{name} HTTP/1.1\r\nHost: {registry.addr}\r\n"
                               f"Accept: text/event-stream\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            registry.await_state("web", name, "alive")
    registry.await_state("web", "remote", "failed")
    assert registry.alive("web") == {"open", "closed"} and not was_reached(listener)


@pytest.mark.parametrize("options", [(), ("-allow-local-checks",)], ids=["loopback", "option"])
def test_the_permission_for_local_checks_travels_with_the_lease(cluster, options):
    first, listener = start_on_a_host(cluster, *options)
    second = cluster.registry(join=first, host=first.host)
    first.ip = first.ip if options else "127.0.0.1"
    until(lambda: put(first, "it", "127.0.0.1:80", check="tcp").status == 200, "the write is accepted")
    second.await_state("web", "it", "alive")
    first.stop()
    while was_reached(listener):
        listener.accept()[0].close()
    until(lambda: was_reached(listener), "the other registry checks")
