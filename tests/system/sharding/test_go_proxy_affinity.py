# SPDX-License-Identifier: MIT
"""A router without sidecars, before caches and chat servers. `pytest -s` shows the figures."""

import collections
import contextlib
import hashlib
import json
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import TOP, assert_in_time, need, run, until
from harness.proxy import Proxies, build_proxy, request

pytestmark = pytest.mark.unsanitized

SERVERS = Path(__file__).with_name("servers")
STATELESS = sys.executable, "-IS", SERVERS / "stateless.py"
# tools/test --full installs this program.
LLAMA_SERVER = TOP / "build/llama/bin/llama-server"

UNTIL_IDLE = "-drain", "10m", "-idle", "2s"
# With its default -drain, regfast run has stopped its server long before this time.
LONG_REPLY_S = 10
# A router dials again for this long after a refused connection.
REDIAL_S = 5


@pytest.fixture
def group(cluster, tmp_path_factory):
    program = build_proxy(tmp_path_factory.getbasetemp())
    registry = cluster.registry(
        "-allow-leases", "-workers", 1, "-busy-poll", 0, "-data-dir", cluster.memory_dir(), warm=True
    )
    return Proxies(cluster, program, [registry])


@pytest.fixture
def pool():
    """It does not wait for its requests, because after a failure they end only with the router."""
    executor = ThreadPoolExecutor()
    yield executor
    executor.shutdown(wait=False)


def join(group, command, name, port, *options):
    """Starts `regfast COMMAND` for the server at a port, and waits until the member is in the ring."""
    identity = "-lease", "-registries", group.registry.addr, "-group", "rooms", "-id", name
    member = group.cluster.start(
        group.cluster.build.regfast, command, *identity, "-addr", f"127.0.0.1:{port}", *options
    )
    group.registry.await_state("rooms", name, "alive")
    member.port = port
    return member


def run_server(group, name, *options):
    port = group.cluster.reserve_port()
    return join(group, "run", name, port, *options, "--", *STATELESS, port)


def start_router(group, key):
    return group.router("-key", key).await_ready()


def post(router, path, body="text", content_type="text/plain"):
    """Returns the port of the server that has received the whole body."""
    status, reply = router.request("POST", path, body, {"Content-Type": content_type})
    assert status == 200, reply
    port, digest = reply.split()
    assert digest == hashlib.sha256(body.encode()).hexdigest()
    return int(port)


# ---- connections and stops ----


@pytest.mark.realtime
def test_the_router_closes_an_idle_connection_before_a_server_would(group):
    """uvicorn and Node close one after 5 seconds, and a POST that crosses their close fails."""
    member = run_server(group, "a")
    router = start_router(group, "segment=1")
    assert post(router, "/key") == member.port
    idle_seconds = float(member.wait_for(r"closed after (\S+) idle seconds")[1])
    assert post(router, "/key") == member.port
    assert_in_time(idle_seconds, 4)


def assert_served_after_refusal(router, path, port):
    """A failure after the router's whole wait counts as a missed time limit, and an earlier one is final."""
    start = time.monotonic()
    status, reply = router.request("POST", path, "text")
    if status != 200:
        assert_in_time(time.monotonic() - start, REDIAL_S)
    assert (status, reply) == (200, f"{port} {hashlib.sha256(b'text').hexdigest()}")


@pytest.mark.realtime
def test_a_refused_request_reaches_the_next_owner(cluster, group):
    survivor = run_server(group, "a")
    port = cluster.reserve_port()
    server = cluster.start(*STATELESS, port)
    join(group, "register", "b", port, "-check", "tcp")
    router = start_router(group, "segment=1")
    keys = [key for key in range(40) if group.registry.get(f"/v1/match/rooms/{key}")["id"] == "b"]
    assert keys
    server.kill()
    for key in keys:
        assert_served_after_refusal(router, f"/{key}", survivor.port)
    assert survivor.log().count("POST /") == len(keys)


@pytest.mark.realtime
def test_a_refused_request_reaches_a_server_that_returns(cluster, group, pool):
    port = cluster.reserve_port()
    join(group, "register", "a", port, "-check", "none")
    router = start_router(group, "segment=1")
    waiting = pool.submit(assert_served_after_refusal, router, "/key", port)
    time.sleep(1)
    server = cluster.start(*STATELESS, port)
    waiting.result()
    assert server.log().count("POST /") == 1


@pytest.mark.extended
def test_a_refused_request_fails_if_its_key_stays(cluster, group):
    join(group, "register", "a", cluster.reserve_port(), "-check", "none")
    router = start_router(group, "segment=1")
    start = time.monotonic()
    assert router.request("POST", "/key", "text")[0] == 502
    assert time.monotonic() - start >= REDIAL_S


@pytest.mark.realtime
def test_a_stop_waits_only_for_a_busy_server(group, pool):
    busy = run_server(group, "a", *UNTIL_IDLE)
    router = start_router(group, "segment=1")
    slow_reply = pool.submit(post, router, "/slow")
    busy.wait_for("a request waits")
    idle = run_server(group, "b", *UNTIL_IDLE)
    busy.terminate()
    until(lambda: {post(router, f"/{key}") for key in range(20)} == {idle.port}, "all keys have moved")

    start = time.monotonic()
    idle.stop()
    stop_seconds = time.monotonic() - start
    time.sleep(max(0, LONG_REPLY_S - stop_seconds))
    busy.send_signal(signal.SIGUSR1)
    assert slow_reply.result() == busy.port
    assert busy.wait() == 0
    assert_in_time(stop_seconds, 10)


# ---- caches ----

URLS = [
    pattern.format(number)
    for pattern in ("/{}.css", "/photos/{}/large.jpg", "/search?page={}", "/a%20b/%7e%2F{}", "//list?b={};a=1")
    for number in range(60)
]
NGINX = """daemon off;
master_process off;
pid nginx.pid;
error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path temp;
    proxy_temp_path temp;
    fastcgi_temp_path temp;
    scgi_temp_path temp;
    uwsgi_temp_path temp;
    include site.conf;
}
"""
# Each reply of the origin has a new random id, so a repeated reply has come from the cache.
CACHE = """proxy_cache_path pages keys_zone=pages:1m;
proxy_cache pages;
proxy_cache_valid 200 1d;
server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass http://127.0.0.1:{origin}; }} }}
server {{ listen 127.0.0.1:{origin}; return 200 "{port} $request_id"; }}
"""
BALANCER = """upstream caches {{ hash $request_uri consistent; {servers} }}
server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass http://caches; }} }}
"""


def start_nginx(cluster, site, **values):
    """Returns its port."""
    need("nginx")
    port = cluster.reserve_port()
    directory = cluster.dir / f"nginx-{port}"
    directory.mkdir()
    (directory / "nginx.conf").write_text(NGINX)
    (directory / "site.conf").write_text(site.format(port=port, **values))
    cluster.start("nginx", "-e", "stderr", "-p", directory, "-c", "nginx.conf")
    until((directory / "nginx.pid").exists, "nginx listens")
    return port


def start_caches(cluster):
    return [start_nginx(cluster, CACHE, origin=cluster.reserve_port()) for _ in range(3)]


def fetch_all(port):
    replies = {}
    for url in URLS:
        status, text = request(port, "GET", url)
        assert status == 200, f"{url}: {text}"
        replies[url] = text
    assert len(set(replies.values())) == len(URLS)
    return replies


@pytest.mark.full
def test_caches_share_the_urls_and_each_repeated_url_is_a_hit(cluster, group):
    for name, port in zip("abc", start_caches(cluster)):
        join(group, "register", name, port, "-check", "tcp")
    replies = fetch_all(start_router(group, "url").port)
    assert fetch_all(start_router(group, "url").port) == replies
    shares = collections.Counter(reply.split()[0] for reply in replies.values())
    assert max(shares.values()) <= 1.3 * len(URLS) / 3


@pytest.mark.full
def test_a_router_replaces_nginx_without_a_cache_miss(cluster, group):
    ports = start_caches(cluster)
    for port in ports:
        join(group, "register", f"127.0.0.1:{port}", port, "-check", "tcp", "-placement", "nginx")
    balancer = start_nginx(cluster, BALANCER, servers=" ".join(f"server 127.0.0.1:{port};" for port in ports))
    replies = fetch_all(balancer)
    assert fetch_all(start_router(group, "url").port) == replies


# ---- chats ----


@pytest.mark.extended
def test_a_chat_stays_when_it_outgrows_the_buffer_and_an_upload_passes(group):
    def server_of(*messages):
        return post(router, "/v1/chat/completions", json.dumps({"messages": messages}), "application/json")

    ports = {run_server(group, name).port for name in "abc"}
    router = start_router(group, "chat&missing=any")
    large = "0" * (2 << 20)
    photo = {"type": "image_url", "image_url": {"url": f"data:image/png;base64,{large}"}}
    later = {"role": "assistant", "content": "Show me."}, {"role": "user", "content": [photo]}
    questions = [{"role": "user", "content": f"What is in photo {number}?"} for number in range(12)]
    owners = [server_of(question) for question in questions]
    assert set(owners) == ports
    assert [server_of(question, *later) for question in questions] == owners
    for audio in "short", large:
        form = f"--part\r\nContent-Disposition: form-data; name=file\r\n\r\n{audio}\r\n--part--\r\n"
        assert post(router, "/v1/audio/transcriptions", form, "multipart/form-data; boundary=part") in ports


@pytest.fixture
def llamas(cluster, group):
    """Three members with llama-server, by their ids. Each gives its id as the name of the model."""
    need(LLAMA_SERVER)
    model = cluster.dir / "tiny.gguf"
    run(sys.executable, SERVERS / "tiny_model.py", model)
    command = LLAMA_SERVER, "--model", model, "--threads", 1, "--chat-template", "chatml"
    members = {}
    for name in "abc":
        port = cluster.reserve_port()
        options = *UNTIL_IDLE, "-check", f"http://127.0.0.1:{port}/health", "-check-timeout", "1m"
        members[name] = join(group, "run", name, port, *options, "--", *command, "--alias", name, "--port", port)
    return members


def start_chats(group, key, *arguments):
    router = start_router(group, key)
    return group.cluster.start(sys.executable, SERVERS / "chats.py", router.port, *arguments, env={"no_proxy": "*"})


@contextlib.contextmanager
def paused_server(member):
    """Makes the replies of a member's llama-server outlast the block, however fast the machine is."""
    pid = int(run("pgrep", "--full", f"^{LLAMA_SERVER} .* --port {member.port}$").stdout)
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


@pytest.mark.full
def test_llama_server_processes_each_prompt_token_about_once(group, llamas):
    def processed_over_necessary(key, seed):
        client = start_chats(group, key, "turns", seed)
        assert client.wait(600) == 0
        counts = json.loads(client.output())
        assert set(counts["requests"]) == set(llamas)
        ratio = counts["processed"] / counts["necessary"]
        print(f"-key {key}: {ratio:.2f} times the necessary prompt tokens; {counts}")
        return ratio

    assert processed_over_necessary("chat&missing=any", seed=1) <= 1.15
    # As a control, this router finds no key in the requests.
    assert processed_over_necessary("header=Chat&missing=any", seed=2) > 1.5


@pytest.mark.data_dirs
@pytest.mark.full
@pytest.mark.parametrize("change", ["drain", "stop"])
def test_llama_server_finishes_a_streamed_reply(group, llamas, change):
    client = start_chats(group, "chat", "stream", 8000)
    owner = client.wait_for(r"server (\w+)\n")[1]
    with paused_server(llamas[owner]):
        if change == "drain":
            group.registry.regfast("drain", "rooms", owner)
        else:
            llamas[owner].terminate()
        until(lambda: not group.registry.members("rooms")[owner].get("in_ring"), f"{owner} has left the ring")
        time.sleep(LONG_REPLY_S)
        assert client.running(), "the reply must still be in progress"
    assert client.wait(600) == 0
    assert client.output().endswith("received 8000 length\n")
    if change == "stop":
        assert llamas[owner].wait() == 0
