# SPDX-License-Identifier: MIT
"""Conditional requests and long polls with the ETags that proxies pass on."""

import http.client
import socket
from contextlib import closing

import pytest
from harness import need, until, until_equal

GROUP = "/v1/groups/web"


@pytest.fixture
def registry(cluster):
    registry = cluster.registry("-allow-leases")
    for i in range(10):  # Caddy does not compress small replies
        registry.put("web", f"m{i}", f"10.0.0.{i}:80")
    return registry


def send(port, target, *headers):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    connection.putrequest("GET", target, skip_accept_encoding=True)
    for name, value in ("Accept-Encoding", "gzip"), *headers:
        connection.putheader(name, value)
    connection.endheaders()
    return closing(connection)


def get(port, target, *tags):
    with send(port, target, *(("If-None-Match", tag) for tag in tags)) as connection:
        reply = connection.getresponse()
        reply.read()
        return reply.status, reply.headers["ETag"]


def assert_poll_waits(registry, port, tag, number):
    """A poll that did not wait would get 400, or the old version."""
    until_equal(lambda: registry.metric("watches_open"), 0, "no poll waits")
    with send(port, f"{GROUP}?wait=50s&since={tag.replace(chr(34), '%22')}") as connection:
        until_equal(lambda: registry.metric("watches_open"), 1, "the poll waits")
        registry.put("web", f"m{number}", f"10.0.0.{number}:80")
        reply = connection.getresponse()
        assert reply.status == 200 and reply.headers["ETag"] != tag


def test_if_none_match_takes_every_form_of_a_tag(registry):
    version = get(registry.port, GROUP)[1].strip('"')
    for tags in (
        ['W/"V"'],
        ['"V-gzip"'],
        ['W/"V-br"'],
        ['"V;gzip"'],
        ['"other", W/"0-1",, "V-zstd"'],
        ['"a,b"', '"V"'],
        ["*"],
    ):
        assert get(registry.port, GROUP, *(tag.replace("V", version) for tag in tags)) == (304, f'"{version}"'), tags
    for tag in '"V0"', '"V0-gzip"', '"Vgzip"', '"other", "0-1"', '"*"', "":
        assert get(registry.port, GROUP, tag.replace("V", version))[0] == 200, tag
    assert get(registry.port, GROUP + "/members/nobody", "*")[0] == 404


def test_since_takes_every_form_of_a_tag(registry):
    for number, form in enumerate(['"V-gzip"', 'W/"V-zstd"', "V-gzip"], 10):
        tag = form.replace("V", get(registry.port, GROUP)[1].strip('"'))
        assert_poll_waits(registry, registry.port, tag, number)
        delta = registry.get(f"{GROUP}?delta=true&since={tag.replace(chr(34), '%22')}")
        assert [member["id"] for member in delta["members"]] == [f"m{number}"]


def apache(directory, port, upstream):
    modules = "mpm_event authz_core proxy proxy_http filter deflate".split()
    (directory / "config").write_text(
        "".join(f"LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n" for name in modules)
        + f"""
        ServerName localhost
        Listen 127.0.0.1:{port}
        PidFile {directory}/pid
        ErrorLog {directory}/errors
        ProxyPass / http://{upstream}/
        AddOutputFilterByType DEFLATE application/json\n"""
    )
    return "apache2", "-X", "-d", directory, "-f", directory / "config"


def caddy(directory, port, upstream):
    (directory / "config").write_text(
        f"{{\nadmin off\n}}\nhttp://:{port} {{\nbind 127.0.0.1\nencode gzip\nreverse_proxy {upstream}\n}}\n"
    )
    return "caddy", "run", "--adapter", "caddyfile", "--config", directory / "config"


@pytest.mark.full
@pytest.mark.parametrize("proxy", [apache, caddy])
def test_a_proxy_that_compresses(cluster, registry, proxy):
    port = cluster.reserve_port()
    command = proxy(cluster.dir, port, registry.addr)
    need(command[0])
    process = cluster.start(*command, env={"XDG_CONFIG_HOME": cluster.dir, "XDG_DATA_HOME": cluster.dir})
    with socket.socket() as probe:
        until(lambda: probe.connect_ex(("127.0.0.1", port)) == 0 or not process.running(), "the proxy listens")
    assert process.running(), process.log()
    status, tag = get(port, GROUP)
    assert status == 200 and (tag.endswith('-gzip"') or proxy is caddy)  # Caddy 2.6 leaves it as it is
    assert get(port, GROUP, tag)[0] == 304
    assert_poll_waits(registry, port, tag, 10)
