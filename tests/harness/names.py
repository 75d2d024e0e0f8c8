# SPDX-License-Identifier: MIT
"""Name servers for the programs of one host."""

import select
import socket
import struct
import threading

NAME = "registry.test"
HEADER_SIZE, TYPE_A, SERVER_FAILURE, NO_SUCH_NAME = 12, 1, 2, 3


def name_of(question):
    labels = []
    while size := question[0]:
        labels.append(question[1 : 1 + size].decode())
        question = question[1 + size :]
    return ".".join(labels)


class NameServer:
    """Resolves every name to `answer`, which is an IPv4 address, a list of them, "silence" or "failure".

    `answer` may also be a dictionary with such a value for each name. Other names then do not exist.
    `ports` has the source port of each query for an IPv4 address.
    """

    def __init__(self, cluster, host, ip, answer):
        self.ip, self.answer, self.ports = ip, answer, []
        self._socket = cluster.enter(host.socket(kind=socket.SOCK_DGRAM))
        self._socket.bind((ip, 53))
        self._has_ended = threading.Event()
        thread = threading.Thread(target=self._serve)
        thread.start()
        cluster.defer(thread.join)
        cluster.defer(self._has_ended.set)

    def _serve(self):
        while not self._has_ended.is_set():
            if select.select([self._socket], [], [], 0.05)[0]:
                self._reply(*self._socket.recvfrom(4096), self.answer)

    def _reply(self, query, peer, answer):
        question = query[HEADER_SIZE : query.index(0, HEADER_SIZE) + 5]
        wants_ipv4 = question[-3] == TYPE_A
        if wants_ipv4:
            self.ports.append(peer[1])
        if isinstance(answer, dict):
            answer = answer.get(name_of(question))
        if answer == "silence":
            return
        code = NO_SUCH_NAME if answer is None else SERVER_FAILURE if answer == "failure" else 0
        records = []
        if wants_ipv4 and code == 0:
            ips = answer if isinstance(answer, list) else [answer]
            records = [question + struct.pack(">IH", 0, 4) + socket.inet_aton(ip) for ip in ips]
        header = query[:2] + struct.pack(">5H", 0x8580 | code, 1, len(records), 0, 0)
        self._socket.sendto(header + question + b"".join(records), peer)


def name_servers(cluster, host, *answers, timeout=30, attempts=5):
    """Gives the host one NameServer for each answer. By default, a lookup without a reply outlasts the test."""
    servers = [NameServer(cluster, host, f"127.0.53.{i}", answer) for i, answer in enumerate(answers, 1)]
    addresses = "".join(f"nameserver {server.ip}\n" for server in servers)
    files = {
        "resolv.conf": f"{addresses}search .\noptions timeout:{timeout} attempts:{attempts}\n",
        "nsswitch.conf": "hosts: files dns\n",
        "hosts": f"127.0.0.1 localhost {socket.gethostname()}\n",
    }
    for name, text in files.items():
        path = cluster.dir / f"{host.pid}-{name}"
        path.write_text(text)
        host.run("mount", "--bind", path, f"/etc/{name}")
    return servers
