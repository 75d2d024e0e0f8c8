# SPDX-License-Identifier: MIT
"""regfast run with real servers, each upgraded and stopped as its own manual or image does it."""

import os
import signal
import socket
import subprocess
import time
import urllib.request
from pathlib import Path

import pytest
from harness import need, run, until

pytestmark = pytest.mark.full


class Service:
    """A server under regfast run, as the member `it` beside another."""

    def __init__(self, cluster):
        self.cluster, self.dir, self.registry = cluster, cluster.dir, cluster.registry()
        self.registry.service("web", "other", "10.0.0.2:80")
        self.port = cluster.reserve_port()
        self.addr = f"{cluster.ip}:{self.port}"

    def start(self, program, *options, before=(), **more):
        self.run = self.cluster.start(
            *before,
            self.cluster.build.regfast,
            "run",
            "-group",
            "web",
            "-id",
            "it",
            "-addr",
            self.addr,
            "-bind",
            f"{self.cluster.ip}:0",
            "-registries",
            self.registry.gossip,
            "-grace",
            "1m",
            "-restart",
            *options,
            "--",
            *program,
            stderr=subprocess.STDOUT,
            **more,
        )
        if not before:
            self.await_join()

    def await_join(self):
        self.registry.await_state("web", "it", "alive")
        self.member = self.registry.members("web")["it"]

    def pid(self, other_than=None):
        def read():
            try:
                text = path.read_text().strip()
            except FileNotFoundError:  # a server renames the file during an upgrade
                return None
            return text and int(text) != other_than and int(text)

        path = self.dir / "server.pid"
        return until(read, "the server writes its pid")

    def get(self):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            f"http://{self.addr}/", timeout=60
        ) as response:
            return response.read()

    def assert_untouched(self):
        assert (
            self.get() and self.registry.members("web")["it"] == self.member and "terminated" not in self.run.output()
        )

    def stop(self, number):
        self.run.send_signal(number)
        self.run.wait_for("draining for")
        assert self.get()
        assert self.run.wait() == 0
        self.registry.await_state("web", "it", "left")


@pytest.fixture
def service(cluster):
    return Service(cluster)


def await_exit(pid):
    until(lambda: not Path(f"/proc/{pid}").exists(), f"process {pid} ends")


def test_nginx_upgrades_its_binary_twice_and_stops_on_quit(service):
    need("nginx")
    paths = "".join(f"{kind}_temp_path .;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (service.dir / "nginx.conf").write_text(
        f"pid server.pid; events {{}} http {{ access_log off; {paths} server {{ listen {service.addr}; return 200 hi; }} }}"
    )
    service.start([run("which", "nginx").stdout.strip(), "-p", service.dir, "-c", "nginx.conf", "-e", "stderr"])
    for _ in range(2):
        old = service.pid()
        service.run.send_signal(signal.SIGUSR2)
        service.pid(other_than=old)
        os.kill(old, signal.SIGQUIT)
        await_exit(old)
        service.assert_untouched()
    service.stop(signal.SIGQUIT)


def test_haproxy_reloads_and_stops_on_usr1(service):
    need("haproxy")
    config = service.dir / "haproxy.cfg"
    text = (
        "global\nmaxconn 100\ndefaults\nmode http\ntimeout client 5s\n"
        f"frontend web\nbind {service.addr}\nhttp-request return content-type text/plain string %s\n"
    )
    config.write_text(text % "old")
    service.start(["haproxy", "-W", "-db", "-f", config], "-stop-signal", "USR1")
    config.write_text(text % "new")
    until(lambda: service.run.send_signal(signal.SIGUSR2) or time.sleep(1) or service.get() == b"new", "it reloads")
    service.assert_untouched()
    service.stop(signal.SIGUSR1)


def test_apache_stops_on_winch(service):
    need("apache2")
    modules = "/usr/lib/apache2/modules"
    (service.dir / "httpd.conf").write_text(
        f"LoadModule mpm_event_module {modules}/mod_mpm_event.so\nLoadModule alias_module {modules}/mod_alias.so\n"
        f"ServerName web\nListen {service.addr}\nPidFile server.pid\nErrorLog error.log\nRedirect 203 /\n"
    )
    service.start(["apache2", "-d", service.dir, "-f", "httpd.conf", "-DFOREGROUND"], "-stop-signal", "WINCH")
    service.stop(signal.SIGWINCH)


def gunicorn(service, *options):
    need("gunicorn")
    (service.dir / "app.py").write_text("def application(_, start):\n    start('200 OK', [])\n    return [b'hi']\n")
    return ["gunicorn", "--chdir", service.dir, "--pid", service.dir / "server.pid", "--workers", "2", *options, "app"]


def test_gunicorn_upgrades_and_the_crash_of_its_new_master_is_seen(service):
    service.start(gunicorn(service, "--bind", service.addr))
    old = service.pid()
    service.run.send_signal(signal.SIGUSR2)
    until((service.dir / "server.pid.2").exists, "the new master runs")
    os.kill(old, signal.SIGTERM)
    await_exit(old)
    service.assert_untouched()
    os.kill(service.pid(other_than=old), signal.SIGKILL)
    service.registry.await_state("web", "it", "failed")
    service.await_join()
    service.stop(signal.SIGTERM)


def test_gunicorn_takes_the_socket_of_systemd_and_reports_that_it_is_ready(service, cluster):
    need("systemd-socket-activate")
    manager = cluster.enter(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
    manager.bind("")
    manager.settimeout(60)
    service.start(
        gunicorn(service),
        before=[
            "systemd-socket-activate",
            "-l",
            service.addr,
            "-E",
            "REGFAST_CONFIG=none",
            "-E",
            f"NOTIFY_SOCKET=@{manager.getsockname()[1:].decode()}",
        ],
    )
    service.run.wait_for("Listening on")
    assert service.get() == b"hi" and manager.recv(100).startswith(b"READY=1")
    service.await_join()
    service.stop(signal.SIGTERM)


def test_the_tcp_check_leaves_no_trace_in_mariadb(cluster):
    """After max_connect_errors connections without a handshake, MariaDB refuses a host that has a name."""
    need("mariadbd", "mariadb-install-db", "mariadb")
    host, data = cluster.host(), cluster.dir / "db"
    (cluster.dir / "hosts").write_text(f"127.0.0.1 localhost\n{host.ip} db1\n")
    (cluster.dir / "init.sql").write_text("create user app;\n")
    host.run("mount", "--bind", cluster.dir / "hosts", "/etc/hosts")
    host.run("mariadb-install-db", "--no-defaults", "--force", "--skip-test-db", f"--datadir={data}")
    registry = cluster.registry("-allow-leases", host=host)
    server = cluster.start(
        cluster.build.regfast,
        "run",
        "-group",
        "db",
        "-id",
        "it",
        "-port",
        "3306",
        "-registries",
        registry.addr,
        "-check-interval",
        "20ms",
        "-grace",
        "1m",
        "--",
        "mariadbd",
        "--no-defaults",
        "--user=root",
        f"--datadir={data}",
        "--socket=socket",
        f"--init-file={cluster.dir}/init.sql",
        "--max-connect-errors=5",
        host=host,
    )
    server.wait_for("ready for connections")
    registry.request(
        "PUT", "/v1/groups/db/members/leased", {"addr": f"{host.ip}:3306", "check": "tcp", "check_interval_ms": 500}
    )
    registry.await_alive("it", "leased", group="db")
    time.sleep(6)  # 300 checks, and 12 by the registry
    assert host.run("mariadb", "--no-defaults", "-h", host.ip, "-u", "app", "-Ne", "select 1").stdout == "1\n"
    assert server.log().count("Aborted") < 3  # one if a checker stalls in the middle of a handshake
    server.terminate()
    assert server.wait() == 0
