"""Starts a scheduler with a dashboard, and talks HTTP to it."""

import contextlib
import http.client
import json
import re
import ssl
import sys
from urllib.parse import urlencode, urlsplit

from cluster_tasks import wait_for_file

from kit.cluster import ROOT, eventually

CERTIFICATE, KEY = (
    str(ROOT / f"Tests/Swift/Operations/ControlServerTests/Certificates/server.{end}")
    for end in ("crt", "key")
)
TLS = ("--dashboard-certificate", CERTIFICATE, "--dashboard-key", KEY)


class Dashboard:
    def __init__(self, url, read_only_url=""):
        self.url, self.read_only_url = url, read_only_url
        self.token, self.read_token = (text.partition("?token=")[2] for text in (url, read_only_url))
        self.port = urlsplit(url).port

    @classmethod
    def start(cls, cluster, *arguments, name="scheduler", port=0):
        directory = cluster.directory if name == "scheduler" else cluster.directory / name
        listen = ["--dashboard"] if port is None else ["--dashboard-listen", f"127.0.0.1:{port}"]
        cluster.start(name, "scheduler", "--directory", str(directory), *listen, *arguments)
        ready = json.loads(
            eventually(lambda: re.search(r'{"address".*\n', cluster.log(name)), "it serves")[0]
        )
        return cls(ready["dashboard"], ready.get("dashboard_read_only", ""))

    def connect(self):
        if self.url.startswith("http:"):
            return http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        context = ssl.create_default_context(cafile=CERTIFICATE)
        return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=60, context=context)

    @contextlib.contextmanager
    def open(self, path, method="GET", token=None, body=None, **headers):
        if token != "":
            headers["Authorization"] = f"Bearer {token or self.token}"
        with contextlib.closing(self.connect()) as connection:
            connection.request(method, path, body, headers)
            yield connection.getresponse()

    def status(self, *arguments, **options):
        with self.open(*arguments, **options) as response:
            return response.status

    def text(self, *arguments, **options):
        with self.open(*arguments, **options) as response:
            return response.read().decode()

    def view(self, name, **arguments):
        return json.loads(self.text(f"/api/{name}?{urlencode(arguments)}"))


def next_event(response):
    data, end = response.readline(), response.readline()
    assert end == b"\n"
    return json.loads(data.removeprefix(b"data: "))


def token_file(path, token):
    path.write_text(f"\ufeff{token}\r\n\r\n")
    path.chmod(0o600)
    return str(path)


def print_and_fail(text):
    print(text)
    print(text, file=sys.stderr)
    raise ValueError(text)


def print_and_wait(text, gate):
    print(text, flush=True)
    wait_for_file(gate)
