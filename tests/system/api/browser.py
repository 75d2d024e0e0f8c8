# SPDX-License-Identifier: MIT
"""A headless Chromium, driven through its DevTools protocol on two pipes."""

import base64
import json
import os
import select
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

TIMEOUT_S = 120
OPTIONS = [
    "--headless",
    "--remote-debugging-pipe",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    "--hide-scrollbars",
]
KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27}


class Browser:
    """One tab. `events` collects what the tab reports. `cleanup` is Cluster.defer. It trusts the file `ca`."""

    def __init__(self, cleanup, ca=None):
        self.home = Path(tempfile.mkdtemp())
        cleanup(lambda: shutil.rmtree(self.home, ignore_errors=True))
        if ca:
            store = self.home / ".pki/nssdb"
            store.mkdir(parents=True)
            for arguments in ("-N", "--empty-password"), ("-A", "-n", "ca", "-t", "C,,", "-i", ca):
                subprocess.run(["certutil", "-d", f"sql:{store}", *arguments], check=True)
        options = [*OPTIONS, f"--user-data-dir={self.home}", *(["--no-sandbox"] if os.geteuid() == 0 else [])]
        with open(self.home / "log", "wb") as log:
            # Chromium reads descriptor 3 and writes descriptor 4.
            self.process = subprocess.Popen(
                ["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 </dev/null >&2', "sh", *options, "about:blank"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                start_new_session=True,
                env={**os.environ, "HOME": str(self.home), "TMPDIR": str(self.home)},
            )
        cleanup(self.kill)
        self.unread = b""
        self.calls_count = 0
        self.events = []
        self.session = {}
        tab = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", **tab, flatten=True)
        for domain in "Page", "Runtime", "Network", "Log":
            self.call(f"{domain}.enable")
        self.call("Emulation.setFocusEmulationEnabled", enabled=True)

    def kill(self):
        with self.process:
            os.killpg(self.process.pid, signal.SIGKILL)

    def receive(self):
        while b"\0" not in self.unread:
            is_ready = select.select([self.process.stdout], [], [], TIMEOUT_S)[0]
            data = is_ready and os.read(self.process.stdout.fileno(), 1 << 20)
            if not data:
                raise RuntimeError(f"Chromium does not answer:\n{(self.home / 'log').read_text(errors='replace')}")
            self.unread += data
        text, self.unread = self.unread.split(b"\0", 1)
        message = json.loads(text)
        if "method" in message:
            self.events.append(message)
        return message

    def call(self, method, **params):
        self.calls_count += 1
        request = {"id": self.calls_count, "method": method, "params": params, **self.session}
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        self.process.stdin.flush()
        while (reply := self.receive()).get("id") != self.calls_count:
            pass
        if "error" in reply:
            raise RuntimeError(f"{method}: {reply['error']}")
        return reply["result"]

    def reported(self, method):
        return [event["params"] for event in self.events if event["method"] == method]

    def open(self, url):
        """Loads a page, and forgets the events of the page before."""
        for step in "about:blank", url:
            self.events.clear()
            self.call("Page.navigate", url=step)
            while not self.reported("Page.loadEventFired"):
                self.receive()

    def evaluate(self, expression):
        reply = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        if "exceptionDetails" in reply:
            raise RuntimeError(reply["exceptionDetails"])
        return reply["result"].get("value")

    def texts(self, selector):
        """The text of each visible element, with single spaces between its words."""
        found = self.evaluate(
            f"[...document.querySelectorAll({json.dumps(selector)})]"
            ".filter((node) => node.checkVisibility()).map((node) => node.innerText ?? node.textContent)"
        )
        return [" ".join(text.split()) for text in found]

    def press(self, *keys):
        """A key is a character, or a name in KEY_CODES."""
        for key in keys:
            text = "\r" if key == "Enter" else "" if key in KEY_CODES else key
            for kind in "keyDown", "keyUp":
                self.call(
                    "Input.dispatchKeyEvent", type=kind, key=key, text=text, windowsVirtualKeyCode=KEY_CODES.get(key, 0)
                )

    def look(self, width, scheme):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=False)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def screenshot(self, path):
        Path(path).write_bytes(
            base64.b64decode(self.call("Page.captureScreenshot", captureBeyondViewport=True)["data"])
        )
