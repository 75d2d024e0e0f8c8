# SPDX-License-Identifier: MIT
"""A real Prometheus that scrapes registries, with the shipped alert rules."""

import contextlib
import http.client
import json
import socket
from urllib.parse import urlencode

from .cluster import TOP
from .process import TIMEOUT_S, need
from .secure import SERVER_NAME

MONITORING = TOP / "tools/packaging/monitoring"


def get(addr, path):
    """The body of an HTTP response, for tests that start Prometheus with their own configuration."""
    with contextlib.closing(http.client.HTTPConnection(addr, timeout=30)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read()


class Prometheus:
    """Scrapes the client addresses `targets` every `seconds`, with the token "root" of `secure` if that is given.
    It listens at `addr`.

    With `discovers`, it also reads the list of all targets from each address, in a job with that name, but scrapes none
    of them. It then scrapes itself, so that its metrics about discovery can be queried.

    `jobs_text` replaces all those jobs. It is the value of scrape_configs, as indented YAML."""

    def __init__(self, cluster, targets, secure=None, seconds=1, host=None, discovers=False, jobs_text=None):
        need("prometheus")
        self._host, self._port = host, 9090 if host else cluster.reserve_port()
        self.addr = f"127.0.0.1:{self._port}"
        scheme, access = "https" if secure else "http", {}
        if secure:
            access = {
                "tls_config": {"ca_file": str(secure.ca), "server_name": SERVER_NAME},
                "authorization": {"credentials_file": str(secure.token_file())},
            }
        jobs = [{"job_name": "regfast", "static_configs": [{"targets": targets}], "scheme": scheme, **access}]
        if discovers:
            jobs.append({"job_name": "prometheus", "static_configs": [{"targets": [self.addr]}]})
            for addr in targets:
                source = {"url": f"{scheme}://{addr}/v1/sd/prometheus", "refresh_interval": f"{seconds}s", **access}
                jobs.append({"job_name": addr, "http_sd_configs": [source], "relabel_configs": [{"action": "drop"}]})
        config = cluster.dir / "prometheus.yml"
        config.write_text(
            f"global: {{scrape_interval: {seconds}s, evaluation_interval: {seconds}s}}\n"
            f"rule_files: {json.dumps([str(MONITORING / 'alerts.yml')])}\n"
            f"scrape_configs:\n{jobs_text or '  ' + json.dumps(jobs)}\n"
        )
        cluster.start(
            "prometheus",
            f"--config.file={config}",
            f"--storage.tsdb.path={cluster.dir}/prometheus",
            f"--web.listen-address={self.addr}",
            host=host,
        ).wait_for("Server is ready")

    def get(self, path, **parameters):
        """The `data` of a successful answer of /api/v1/PATH."""
        with contextlib.closing(http.client.HTTPConnection(self.addr)) as connection:
            connection.sock = self._host.socket() if self._host else socket.socket()
            connection.sock.settimeout(TIMEOUT_S)
            connection.sock.connect(("127.0.0.1", self._port))
            connection.request("GET", f"/api/v1/{path}?{urlencode(parameters)}")
            answer = json.load(connection.getresponse())
        assert answer["status"] == "success", (parameters, answer)
        return answer["data"]

    def query(self, expression):
        """The series of an instant query, without those whose value is NaN."""
        return [series for series in self.get("query", query=expression)["result"] if series["value"][1] != "NaN"]

    def alerts(self, *states):
        """The alerts that are in one of these states: "pending" or "firing"."""
        return [alert for alert in self.get("alerts")["alerts"] if alert["state"] in states]
