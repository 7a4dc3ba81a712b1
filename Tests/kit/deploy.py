"""Reads the files in deploy/, and runs their command lines with the paths and addresses of a test."""

import json
import re
import shlex
import subprocess
import sys

import yaml

from kit.cluster import BINARY, ROOT, eventually
from kit.needs import require

DEPLOY = ROOT / "deploy"
READ_TOKEN = "r" * 32


def run(*command, **arguments):
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120, **arguments)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def unit(role):
    text = (DEPLOY / f"systemd/isthmus-{role}.service").read_text().replace("\\\n", "")
    return dict(re.findall(r"^(\w+)=(.*)", text, re.MULTILINE))


def manifests(role):
    return list(yaml.safe_load_all((DEPLOY / f"kubernetes/{role}.yaml").read_text()))


def pod(role):
    return manifests(role)[-1]["spec"]["template"]["spec"]


def systemd_arguments(role):
    return shlex.split(unit(role)["ExecStart"])[1:]


def kubernetes_arguments(role):
    return [word for argument in pod(role)["containers"][0]["args"] for word in argument.split("=")]


def make_secrets(folder):
    run(BINARY, "keys", "--directory", folder / "keys")
    (folder / "keys/worker.key").rename(folder / "worker.key")
    dashboard = folder / "dashboard"
    dashboard.mkdir()
    (dashboard / "operator.token").write_text("o" * 32)
    (dashboard / "read.token").write_text(READ_TOKEN)
    require("openssl")
    certificate = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=isthmus-scheduler "
        "-addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt"
    )
    run(*certificate.split(), cwd=dashboard)
    # As in the volume of a Kubernetes secret.
    for path in [*dashboard.iterdir(), *(folder / "keys").iterdir(), folder / "worker.key"]:
        path.chmod(0o440)


def deploy(cluster, arguments_of):
    """Start the scheduler and a worker, and return the address of the dashboard."""
    folder = str(cluster.directory)
    make_secrets(cluster.directory)
    values = {
        "--directory": folder,
        "--listen": "tcp://127.0.0.1:0",
        "--dashboard-listen": "127.0.0.1:0",
        "--transfer-listen": "tcp://127.0.0.1:0",
        "--chunk-port": "0",
        "--cache-port": "0",
        "--python": sys.executable,
    }

    def start(role, *more):
        words = [re.sub(r"^/(etc|var/lib)/isthmus", folder, word) for word in arguments_of(role)]
        process = cluster.start(role, *map(values.get, ["", *words], words), *more)

        def ready_line():
            assert process.poll() is None, cluster.log(role)
            return re.search(r'^\{(?!.*"level").*\}$', cluster.log(role), re.MULTILINE)

        return eventually(ready_line, f"the {role} is ready")[0]

    ready = start("scheduler")
    values["--connect"] = re.search(r"tcp://127\.0\.0\.1:\d+", ready)[0]
    start("worker", "--slots", "1")
    return json.loads(ready)["dashboard"].rstrip("/")
