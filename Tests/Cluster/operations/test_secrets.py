"""What other programs print is kept and shown without secrets, and no log has an argument."""

from __future__ import annotations

import functools
import http.server
import json
import os
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.scaling import Scaled

import isthmus

#: Each part of each secret has it.
MARK = "Zq7"
ENVIRONMENT = {
    "CLOUD_API_KEY": "Zq7abcde/Zq7fghij+Zq7",
    "MIRROR": "https://me:Zq7k%2FZq7l@host.example/simple",
    "TOKENIZERS_MODE": "parallel",
}
CLEANED = {
    "'http://me:Zq7/Zq7@host/simple'": "'http://***@host/simple'",
    "http://me:12/Zq7@Zq7#Zq7@host/a": "http://***@host/a",
    "redis://:Zq7@host:1/0": "redis://***@host:1/0",
    "http://me:Zq7?Zq7@host/a": "http://***",
    'url = "http://me:Zq7 Zq7@host"': 'url = "http://***@host"',
    "git+https://Zq7@host/a.git@main": "git+https://***@host/a.git@main",
    "http//me:Zq7@host": "http//me:***@host",
    "cut https://me:Zq7...": "cut https://***",
    "(http://host:80/a.whl?x=(Zq7)'Zq7&Zq7)": "(http://host:80/a.whl?***)",
    "htps://host/a.whl?hmac=Zq7": "htps://host/a.whl?***",
    "http://host/a?d=b; c=a&hmac=Zq7 is gone": "http://host/a?*** is gone",
    "with url: /a.whl?x=Zq7 (404)": "with url: /a.whl?*** (404)",
    '{"password" = "Zq7 \\" Zq7", "a" = 1}': '{"password" = "***", "a" = 1}',
    "join --token Zq7 SecretAccessKey=Zq7 now": "join --token *** SecretAccessKey=*** now",
    "Authorization: Basic Zq7": "Authorization: ***",
    "bare Zq7k/Zq7l, cut Zq7abcde/Z...": "bare ***, cut ***...",
    "escaped Zq7abcde%2fZq7fghij%2BZq7": "escaped ***",
}
KEPT = [
    "http://host:80/a, http://[::a]:80 and https://host.example/a@v1",
    "celery://shop:app?slots=2 file:///a@b me@host",
    "tiktoken==1 has no token for parallel r\N{LATIN SMALL LETTER E WITH ACUTE}sum\N{EM DASH}why? 5%",
]


@pytest.fixture
def host(tmp_path: Path) -> Iterator[str]:
    """A server without any package."""
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=str(tmp_path))
    with http.server.HTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def failure(cluster: Cluster, **arguments: Any) -> str:
    with cluster.client(**arguments) as client, pytest.raises(isthmus.InitializerFailed) as raised:
        client.submit(abs, 1).result(DEADLINE_SECONDS)
    listed = json.dumps(cluster.listing("tasks", "--state", "ended"))
    assert MARK not in f"{raised.value} {listed} {cluster.log('scheduler')} {cluster.log('worker')}"
    return str(raised.value)


def test_uv_shows_no_secret_of_a_client(cluster, host, tmp_path, capfd):
    cluster.environment = {"UV_DEFAULT_INDEX": f"http://{host}/simple", "XDG_CACHE_HOME": str(tmp_path)}
    cluster.scheduler()
    cluster.worker()
    wheel = f"http://{host}/a-1-py3-none-any.whl"
    assert f"({wheel}?***)" in failure(cluster, packages=[f"a @ {wheel}?sig=Zq7%2F&x=Zq7"])
    # So long that the message is shortened in the middle of it.
    assert "Failed to download" in failure(cluster, packages=[f"a @ {wheel}?x={MARK * 1500}"])
    for settings, words in [
        (f'index = [{{url = "http://me:Zq7@{host}", explicit = "yes"}}]', "expected a boolean"),
        (f'index = "http://{MARK * 100}@{host}"', "index has to be a list"),
    ]:
        (tmp_path / "pyproject.toml").write_text(f'[project]\ndependencies = ["a"]\n[tool.uv]\n{settings}')
        assert words in failure(cluster, project=tmp_path)
    # The server logs its requests there too.
    assert all("GET" in one or "HEAD" in one for one in capfd.readouterr().err.splitlines() if MARK in one)


def test_the_index_of_a_worker_stays_out_of_the_journal(cluster, host, tmp_path):
    cluster.scheduler("--state", str(tmp_path / "state"))
    cluster.environment = {"UV_DEFAULT_INDEX": f"http://me:Zq7/Zq7@{host}/a", "XDG_CACHE_HOME": str(tmp_path)}
    cluster.worker()
    assert f"http://***@{host}/a" in failure(cluster, packages=["a"])
    cluster.client(packages=["a"]).enqueue(abs, 1)

    def stored() -> bytes:
        return b"".join(file.read_bytes() for file in (tmp_path / "state").iterdir())

    eventually(lambda: b"uv says" in stored(), "the failure is stored")
    assert b"Zq7/Zq7" not in stored()


def test_a_command_of_the_autoscaler_shows_no_secret(cluster):
    cases = CLEANED | {text: text for text in KEPT}
    cases |= {
        "wrapped http://me:Zq7\n  Zq7@host": "wrapped http://***@host",
        "wrapped Zq7abcde/Zq7fghij+\n  Zq7": "wrapped ***",
        f"long http://host/a?x={MARK * 200}": "long http://host/a?***",
        f"http://host/a?x={MARK * 9000} is too long": "is too long",
    }
    cluster.environment = ENVIRONMENT
    scaled = Scaled(cluster)
    commands = [
        ["sh", "-c", 'cat "$0" >&2; exit 3', str(cluster.directory / str(number))]
        for number in range(len(cases))
    ]
    for command, text in zip(commands, cases, strict=True):
        Path(command[-1]).write_text(text, "utf-8")
    scaled.start(
        *(scaled.commands() | {"name": f"p{number}", "list": one} for number, one in enumerate(commands))
    )

    def reasons() -> list[str]:
        return [pool["reason"].partition("code 3: ")[2] for pool in scaled.report()["pools"]]

    eventually(lambda: all(reasons()), "all commands have failed")
    assert reasons() == list(cases.values())
    assert MARK not in cluster.log("scheduler")


def test_the_log_of_a_backend_has_no_secret(cluster, tmp_path):
    (tmp_path / "noisy.py").write_text(
        "import os\nos.write(1, b'out amqp://me:Zq7@host\\n')\n"
        "os.write(2, b'last amqp://me:Zq7@host')\nos._exit(1)"
    )
    cluster.scheduler()
    cluster.environment = {"PYTHONPATH": str(tmp_path)}
    cluster.expected_dead.add("backend")
    arguments = "worker", "--connect", cluster.address, "--backend", "celery://noisy:app"
    cluster.start("backend", *arguments).wait(DEADLINE_SECONDS)
    assert "out amqp://***@host\nlast amqp://***@host" in cluster.log("backend")


def test_no_log_has_the_argument_that_an_error_quotes(cluster):
    class Account:
        def __init__(self, password, mark):
            if mark.exists():
                raise ValueError(password)
            mark.touch()

        def crash(self, password):
            print(password, file=sys.stderr, flush=True)
            os._exit(1)

    cluster.scheduler()
    cluster.worker(slots=2)
    client = cluster.client()
    job = client.enqueue(int, MARK)
    with pytest.raises(ValueError, match=MARK):
        job.result(DEADLINE_SECONDS)
    client.schedule("login", "0 3 * * *", int, MARK)
    assert cluster.verb("schedules", "login", "--run-now").returncode == 0
    account = client.actor(Account, MARK, cluster.directory / "mark", restarts=2)
    assert account.crash(MARK).exception(DEADLINE_SECONDS)
    for words in (f"{job.id} (int) has failed: ValueError", "login has failed", "cannot restart"):
        eventually(lambda words=words: words in cluster.log("scheduler"), f"the log says {words}")
    assert MARK not in cluster.log("scheduler") + cluster.log("worker")
