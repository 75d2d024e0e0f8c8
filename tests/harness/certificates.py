# SPDX-License-Identifier: MIT
"""Certificates of an issuer other than `regfast secure`, and the ways in which their files are replaced."""

import ipaddress
import os
import ssl
import tempfile
from pathlib import Path

from .process import need, run, shifted_clock
from .secure import SERVER_NAME


class Certificate:
    """Has the paths `cert` and `key`, and their texts in `files`. Without an `issuer` it is self-signed.

    It has been valid for `age_hours` of its `days`. Every certificate may issue others. `name` is its common name,
    and `host` is its subject alternative name, or None.
    """

    def __init__(self, cluster, name, issuer=None, host=SERVER_NAME, days=30, age_hours=0):
        need("openssl")
        directory = Path(tempfile.mkdtemp(prefix=name, dir=cluster.dir))
        self.cert, self.key = directory / "cert.pem", directory / "key.pem"
        try:
            alternative_name = f"IP:{ipaddress.ip_address(host)}"
        except ValueError:
            alternative_name = f"DNS:{host}"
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
            f"/CN={name}",
            "-days",
            days,
            *(("-CA", issuer.cert, "-CAkey", issuer.key) if issuer else ()),
            *(("-addext", f"subjectAltName={alternative_name}") if host else ()),
            "-addext",
            "keyUsage=keyCertSign,digitalSignature",
            "-keyout",
            self.key,
            "-out",
            self.cert,
            env=shifted_clock(f"{-age_hours:+}h") if age_hours else None,
        )
        self.pem = self.cert.read_text()
        self.files = {"cert": self.pem, "key": self.key.read_text()}
        self.options = "-tls-cert", self.cert, "-tls-key", self.key

    def is_served_by(self, registry):
        return ssl.get_server_certificate((registry.ip, registry.port)) == self.pem


class Volume:
    """A directory with files, as the kubelet projects a Secret. `volume / NAME` is the path of one."""

    def __init__(self, cluster, **files):
        self._dir, self._files = Path(tempfile.mkdtemp(prefix="volume", dir=cluster.dir)), {}
        self.swap(**files)
        for name in files:
            (self / name).symlink_to(f"..data/{name}")
        self.options = "-tls-cert", self / "cert", "-tls-key", self / "key"

    def __truediv__(self, name):
        return self._dir / name

    def swap(self, **files):
        """Changes these files at once, by replacing one symbolic link."""
        self._files |= files
        version = Path(tempfile.mkdtemp(prefix="..", dir=self._dir))
        for name, text in self._files.items():
            (version / name).write_text(text)
        (self / "..new").symlink_to(version.name)
        os.replace(self / "..new", self / "..data")
