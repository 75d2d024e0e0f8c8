# SPDX-License-Identifier: MIT
"""Shows how to test a service with a real registry: python3 test_counter.py"""

import os
import socket
import subprocess
import sys
import time
import unittest
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import regfast.testing

KEYS = [f"key-{number}" for number in range(20)]


def free_addr():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def request(addr, method, path):
    with closing(HTTPConnection(addr, timeout=60)) as connection:
        connection.request(method, path)
        return connection.getresponse().read().decode().strip()


def is_ready(addr):
    try:
        return request(addr, "GET", "/ready") == "ready"
    except ConnectionError:
        return False


class CounterTest(unittest.TestCase):
    def setUp(self):
        self.registry = self.enterContext(regfast.testing.Registry())

    def start(self, member_id):
        addr = free_addr()
        command = [sys.executable, Path(__file__).with_name("counter.py"), member_id, addr, self.registry.addr]
        process = self.enterContext(
            subprocess.Popen(command, env=os.environ | {"HANDOVER_SECRET": "only-for-this-test"})
        )
        self.addCleanup(process.kill)
        deadline = time.monotonic() + 60
        while not is_ready(addr):
            self.assertIsNone(process.poll(), f"{member_id} has exited")
            self.assertLess(time.monotonic(), deadline, f"{member_id} is not ready")
            time.sleep(0.05)
        return process, addr

    def test_the_counts_outlive_their_member(self):
        old, old_addr = self.start("old")
        for key in KEYS:
            self.assertEqual(request(old_addr, "POST", f"/{key}"), "old 1")

        _, new_addr = self.start("new")
        old.terminate()
        old.wait(60)
        for key in KEYS:
            self.assertEqual(request(new_addr, "POST", f"/{key}/cart"), "new 2")


if __name__ == "__main__":
    unittest.main()
