"""Errors of Redis are told by their code, and those that pass are waited out, in both languages."""

from __future__ import annotations

import contextlib
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, eventually, temporary_cluster
from kit.ports import free_port
from kit.proxy import Proxy
from kit.redis_server import RedisServer

import isthmus

IN_A_SCRIPT_OF_REDIS_6 = "ERR Error running script (call to f_0a1b): @user_script:7: @user_script: 7: -"


@pytest.fixture(scope="module")
def shared():
    with temporary_cluster() as cluster, RedisServer(cluster.directory) as server:
        cluster.scheduler()
        yield cluster, cluster.client(), server


@contextlib.contextmanager
def swift(cluster, role, url, name):
    command = [RELEASE / "RedisPeer", role, cluster.address, url, name]
    environment = {**cluster.environment, "SWIFT_BACKTRACE": "enable=no"}
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment
    ) as process:
        try:
            yield lambda: process.communicate(timeout=2 * DEADLINE_SECONDS)[0]
        finally:
            process.kill()


def count(plain, code):
    # Only newer versions of redis-py parse this field.
    return int(re.search(r"\d+", str(plain.info("errorstats").get(f"errorstat_{code}", 0)))[0])


@pytest.mark.parametrize("code", ["NOREPLICAS", "READONLY", "MASTERDOWN"])
def test_even_a_first_request_is_repeated(shared, code):
    cluster, client, server = shared
    jobs = client.queue(code, broker=server.url)
    with server.plain() as plain, ThreadPoolExecutor() as threads:
        plain.config_resetstat()
        plain.config_set("replica-serve-stale-data", "no" if code == "MASTERDOWN" else "yes")
        if code == "NOREPLICAS":
            plain.config_set("min-replicas-to-write", 1)
        else:
            plain.slaveof("127.0.0.1", free_port())
        with swift(cluster, "try", server.url, code) as printed:
            try:
                eventually(lambda: count(plain, code) >= 3, "Swift repeats its request")
                opening = threads.submit(client.queue, f"{code}-new", broker=server.url)
                puts = [jobs.put(number) for number in range(3)]
                eventually(lambda: count(plain, code) >= 12, "both repeat theirs")
            finally:
                plain.config_set("min-replicas-to-write", 0)
                plain.slaveof()
            assert printed().startswith("works")
    assert opening.result().peek() == []
    assert len({put.result(DEADLINE_SECONDS) for put in puts}) == 3
    assert [message.value for message in jobs.peek()] == [0, 1, 2]


class Declining(Proxy):
    """Answers the first calls of scripts itself, with errors that a single Redis cannot be made to give."""

    def __init__(self, port):
        codes = ["LOADING", "BUSY", "TRYAGAIN", "CLUSTERDOWN", "MISCONF"]
        self.errors = [*codes, IN_A_SCRIPT_OF_REDIS_6 + "NOREPLICAS", "ERR max number of clients"]
        super().__init__(port)

    def pump(self, source, sink):
        with contextlib.suppress(OSError), source, sink:
            while data := source.recv(65_536):
                if b"EVALSHA" in data and self.errors:
                    source.sendall(f"-{self.errors.pop()} for the key NOAUTH OOM WRONGTYPE\r\n".encode())
                else:
                    sink.sendall(data)


def test_other_errors_that_pass(shared):
    cluster, client, server = shared
    with contextlib.closing(Declining(server.port)) as proxy:
        with swift(cluster, "try", f"redis://127.0.0.1:{proxy.port}", "others") as printed:
            assert printed().startswith("works")
        assert not proxy.errors
    with contextlib.closing(Declining(server.port)) as proxy:
        client.queue("others", broker=f"redis://127.0.0.1:{proxy.port}").put(1).result(DEADLINE_SECONDS)
        assert not proxy.errors
    assert [message.value for message in client.queue("others", broker=server.url).peek()] == [1]


@pytest.mark.parametrize("name", ["OAUTH-events", "NOAUTH", "READONLY", "WRONGTYPE", "maxmemory"])
def test_a_name_in_an_error_is_no_code(shared, name):
    cluster, client, server = shared
    with server.plain() as plain:
        plain.xgroup_create(f"{name}-1", "billing", mkstream=True)
    with pytest.raises(isthmus.ServiceError, match="consumer group 'billing'") as caught:
        client.queue(f"{name}-1", broker=server.url).get(DEADLINE_SECONDS)
    assert caught.value.code == "invalid"
    with swift(cluster, "relay", server.url, f"{name}-1") as printed:
        assert "billing" in printed()


@pytest.mark.timing
def test_the_state_store_waits_for_replicas(cluster, tmp_path):
    with RedisServer(tmp_path) as server, server.plain() as plain:
        cluster.scheduler("--state", server.url, "--leader-lease", "1")
        client = cluster.client()
        jobs = client.queue("jobs")
        jobs.put(0).result(DEADLINE_SECONDS)
        plain.config_set("min-replicas-to-write", 1)
        put = jobs.put(1)
        eventually(lambda: "deposed" in cluster.log("scheduler"), "the lease ends")
        assert "min-replicas-to-write" in cluster.log("scheduler")
        plain.config_set("min-replicas-to-write", 0)
        put.result(DEADLINE_SECONDS)
        assert [message.value for message in jobs.peek()] == [0, 1]
        client.shutdown()


@pytest.mark.long
def test_a_large_message_over_a_slow_link(shared):
    cluster, client, server = shared
    with contextlib.closing(Proxy(server.port, 125_000)) as proxy:
        url = f"redis://127.0.0.1:{proxy.port}"
        jobs, done = client.queue("slow", broker=url), client.queue("slow-done", broker=server.url)
        jobs.put({"order": 1, "note": "x" * 2_000_000}).result(60)
        jobs.put({"order": 2, "note": "last"}).result(60)
        assert len(jobs.peek()[0].value["note"]) == 2_000_000
        with swift(cluster, "relay", url + "?lease=60", "slow") as printed:
            assert printed() == ""
        assert [message.value["order"] for message in done.peek()] == [2, 3]


@pytest.mark.parametrize(
    ("options", "cure"),
    [
        (("--appendonly", "no", "--appendfsync", "everysec"), "set appendonly yes and appendfsync always"),
        (("--maxmemory-policy", "volatile-lru"), "set maxmemory-policy noeviction"),
        (("--rename-command", "CONFIG", ""), "allow the user +config|get"),
    ],
)
def test_a_redis_that_can_lose_messages_is_refused_unless_the_url_allows_it(shared, tmp_path, options, cure):
    cluster, client, _ = shared
    words = f"{cure}, or accept the risk with allow_loss=yes in the URL"
    with RedisServer(tmp_path, *options) as server:
        allowing = f"{server.url}?allow_loss=yes"
        with pytest.raises(isthmus.ServiceError, match=re.escape(words)):
            client.queue("orders", broker=server.url)
        client.queue("orders", broker=allowing).put(1).result(DEADLINE_SECONDS)
        with swift(cluster, "try", f"{server.url} {allowing}", "prices") as printed:
            refused, allowed = printed().splitlines()
    assert words in refused
    assert allowed.startswith("works")
