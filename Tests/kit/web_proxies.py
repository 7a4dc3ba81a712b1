"""The real nginx and the real jupyter-server-proxy, on the loopback address."""

import contextlib
import os
import socket
import subprocess
import sys

from kit.cluster import eventually
from kit.needs import VENV, require
from kit.ports import free_port


@contextlib.contextmanager
def _serving(command, port, **options):
    def listens():
        assert process.poll() is None
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(command, stdin=subprocess.DEVNULL, **options) as process:
        try:
            eventually(listens, "the proxy listens")
            yield f"127.0.0.1:{port}"
        finally:
            process.kill()


def nginx(folder, locations):
    require("nginx")
    port = free_port()
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    paths = " ".join(f"{kind}_temp_path {kind};" for kind in kinds)
    (folder / "nginx.conf").write_text(
        f"""
        daemon off; master_process off; pid nginx.pid; events {{}}
        http {{
            access_log off; {paths}
            server {{ listen 127.0.0.1:{port}; {locations} }}
        }}
        """
    )
    return _serving([VENV / "nginx/usr/sbin/nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr"], port)


def jupyter(folder, base_url, token):
    require("jupyter")
    port = free_port()
    command = [
        *(sys.executable, "-m", "jupyter_server", "--allow-root", "--ip=127.0.0.1", f"--port={port}"),
        *(f"--ServerApp.base_url={base_url}", "--ServerApp.jpserver_extensions=jupyter_server_proxy=True"),
    ]
    own = {"HOME": str(folder), "JUPYTER_TOKEN": token, "PYTHONPATH": str(VENV / "jupyter")}
    return _serving(command, port, cwd=folder, env=os.environ | own)
