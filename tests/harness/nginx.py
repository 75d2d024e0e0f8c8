# SPDX-License-Identifier: MIT
"""An nginx that keeps its files in the test's directory."""

from .process import need, until


def start_nginx(cluster, servers, **options):
    """Returns the process once it listens. `servers` is the text for the block `http`."""
    need("nginx")
    paths = "".join(f"{kind}_temp_path .;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (cluster.dir / "nginx.conf").write_text(
        f"daemon off; master_process off; user root; pid nginx.pid; events {{}} http {{ access_log off; {paths} {servers} }}"
    )
    nginx = cluster.start("nginx", "-p", cluster.dir, "-c", "nginx.conf", "-e", "stderr", **options)
    until((cluster.dir / "nginx.pid").exists, "nginx listens")
    return nginx
