# SPDX-License-Identifier: MIT
"""The files of `regfast secure`, for tests of TLS and tokens."""

import ssl

from .process import need, run, until

SERVER_NAME = "registry-group.regfast"
EVERYTHING = ("read:*", "register:*", "operate:*", "monitor")


class Secure:
    """Cluster.secure makes one. `options` are for a registry, `ca` is for clients. The token "root" has every grant."""

    def __init__(self, cluster, name, hosts):
        self._cluster = cluster
        self.dir = cluster.dir / name
        self.registry_dir, self.ca = self.dir / "registry", self.dir / "ca.pem"
        self.tokens, self.keyring = self.registry_dir / "tokens", self.registry_dir / "keyring.json"
        self.options = ("-secure-dir", str(self.registry_dir))
        self.run("init", "-hosts", ",".join((cluster.ip, *hosts)))
        self.add("root", *EVERYTHING)

    def run(self, operation, *arguments, **options):
        """Runs `regfast secure OPERATION DIR ARGUMENT...`, as harness.run does."""
        __tracebackhide__ = True
        return self._cluster.regfast("secure", operation, self.dir, *arguments, **options)

    def add(self, name, *grants):
        """Adds a line to the tokens file. A running registry needs `reload`."""
        self.run("token", name, *grants)

    def token_file(self, name="root"):
        return self.dir / f"{name}.token"

    def token(self, name="root"):
        return self.token_file(name).read_text().strip()

    def header(self, name="root"):
        return {"Authorization": f"Bearer {self.token(name)}"}

    def variables(self, name="root"):
        """The environment of a client with this token."""
        return {"REGFAST_CA": str(self.ca), "REGFAST_TOKEN_FILE": str(self.token_file(name))}

    def expired_options(self):
        """Options that make a registry serve an expired certificate of this CA."""
        need("openssl")
        key = self.registry_dir / "key.pem"
        request, names, path = (self.dir / f"expired.{kind}" for kind in ("csr", "ext", "pem"))
        names.write_text(f"subjectAltName=DNS:{SERVER_NAME},IP:127.0.0.1\n")
        run("openssl", "req", "-new", "-key", key, "-subj", "/CN=expired", "-out", request)
        run(
            "openssl",
            "x509",
            "-req",
            "-in",
            request,
            "-CA",
            self.ca,
            "-CAkey",
            self.dir / "ca.key",
            "-set_serial",
            "1",
            "-days",
            "0",
            "-extfile",
            names,
            "-out",
            path,
        )
        until(lambda: run("openssl", "verify", "-CAfile", self.ca, path, code=None).returncode)
        return "-tls-cert", path, "-tls-key", key

    def wrap(self, connection, *alpn):
        """Completes a TLS handshake on a connected socket, and returns the new socket."""
        context = ssl.create_default_context(cafile=self.ca)
        if alpn:
            context.set_alpn_protocols(alpn)
        return context.wrap_socket(connection, server_hostname=SERVER_NAME)
