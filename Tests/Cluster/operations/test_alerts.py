"""Alerts of real faults, and their way to webhooks and commands."""

import contextlib
import http.server
import json
import os
import queue
import re
import signal
import socket
import ssl
import subprocess
import threading

import cluster_tasks as tasks
import pytest
from kit.cluster import BINARY, ROOT, eventually
from kit.monitor import api, control, metric, view
from redis import Redis

ALWAYS = '[[rule]]\nname = "empty"\nmetric = "isthmus_workers"\nwhen = "value < 1"\n'


@contextlib.contextmanager
def webhook(*statuses, tls=None):
    """Its address, and a queue of its requests. After the given statuses, it answers with 200."""
    requests, answers = queue.Queue(), iter(statuses)

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            requests.put(message | {"path": self.path, "token": self.headers["Authorization"]})
            self.send_response(next(answers, 200))
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}", requests
        finally:
            server.shutdown()


def start(cluster, text, *arguments, at_once=()):
    # That rule depends on the machine of the test.
    head = 'group_wait = 0\ndisable = ["disk_nearly_full"]\n'
    rules = "".join(f'\n[[rule]]\nname = "{name}"\nfor = 0\n' for name in at_once)
    path = cluster.directory / "alerts.toml"
    path.write_text(head + text + rules, encoding="utf-8-sig", newline="\r\n")
    return cluster.scheduler("--alerts", str(path), *arguments)


def firing(cluster):
    return {rule["name"] for rule in view(cluster, "alerts")["rules"] if rule["state"] == "firing"}


def test_a_lost_worker_is_told_everywhere_while_other_receivers_hang(cluster):
    with webhook() as (address, requests), socket.create_server(("127.0.0.1", 0)) as deaf:
        scheduler = start(
            cluster,
            f"""
            [[receiver]]
            webhook = "http://127.0.0.1:{deaf.getsockname()[1]}"
            timeout = "1h"
            [[receiver]]
            command = ["sleep", "3600"]
            timeout = "1h"
            [[receiver]]
            webhook = "{address}/hook?a=1"
            headers = {{ Authorization = "Bearer secret" }}
            """,
        )
        with control(cluster) as stub:
            events = stub.WatchEvents(api().messages.WatchEventsRequest(), timeout=120)
            cluster.worker(name="one")
            cluster.client().submit(abs, 1).result(60)
            next(events)
            cluster.kill("one")
            message = requests.get(timeout=60)
            assert next(event for event in events if event.HasField("alert")).alert.text == message["text"]
        assert (message["rule"], message["path"], message["token"]) == (
            "worker_lost",
            "/hook?a=1",
            "Bearer secret",
        )
        assert "worker=one" in message["text"]
        assert "Workers were lost" in cluster.log("scheduler")
        assert "start them again" in cluster.verb("alerts").stdout

        cluster.worker(name="one")
        assert requests.get(timeout=60)["status"] == "resolved"
        cluster.expected_dead.add("scheduler")
        scheduler.terminate()
        assert scheduler.wait(60) == 0


def test_a_name_is_no_markup_in_a_chat(cluster):
    name = "<!channel> & <http://other.example|here> @all"
    with webhook() as (address, requests):
        start(
            cluster,
            f'[[receiver]]\nwebhook = "{address}"\n[[rule]]\nname = "dead_letters"\nadvice = "<!here>"',
        )
        jobs = cluster.client().queue(name)
        jobs.put(1)
        jobs.get(60).nack(dead=True)
        message = requests.get(timeout=60)
    assert "=&lt;!channel&gt; &amp; &lt;http://other.example|here&gt; @\u200ball (1)" in message["text"]
    assert message["text"].endswith("<!here>")
    assert message["instances"][0]["labels"]["queue"] == name
    assert name in cluster.verb("alerts").stdout


def test_a_scheduler_that_stops_counts_its_undelivered_alerts(cluster):
    scheduler = start(cluster, '[[receiver]]\ncommand = ["false"]', at_once=["failures_rise"])
    cluster.worker()
    client = cluster.client()
    assert all(client.submit(int, "x").exception(60) for _ in range(5))
    eventually(lambda: "is tried again" in cluster.log("scheduler"), "a delivery has failed")
    cluster.expected_dead.add("scheduler")
    scheduler.terminate()
    scheduler.wait(60)
    assert "because the scheduler stops" in cluster.log("scheduler")


def test_a_name_reaches_a_command_as_text(cluster, tmp_path):
    saved, name = tmp_path / "saved", f"<script>\"'\r\n\0$(touch {cluster.directory}/made)`x`"
    script = 'cat > "$0.new"; printf %s "$ISTHMUS_ALERT_TEXT" >> "$0.new"; mv "$0.new" "$0"'
    command = json.dumps(["sh", "-c", script, str(saved)])
    start(cluster, f"[[receiver]]\ncommand = {command}", at_once=["failures_rise"])
    cluster.worker()
    client = cluster.client().options(name=name)
    assert all(client.submit(int, "x").exception(60) for _ in range(5))
    eventually(saved.exists, "the command has run")
    message, text = saved.read_text().splitlines()
    assert json.loads(message)["instances"][0]["labels"] == {"function": name}
    assert "$(touch" in text
    assert not (cluster.directory / "made").exists()


@pytest.mark.needs("openssl")
def test_a_webhook_with_tls_is_verified_and_tried_again(cluster, tmp_path):
    key, certificate = tmp_path / "key.pem", tmp_path / "certificate.pem"
    request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=test -addext"
    files = ["-keyout", key, "-out", certificate]
    subprocess.run([*request.split(), "subjectAltName=IP:127.0.0.1", *files], check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    with webhook(503, tls=tls) as (address, requests):
        trusting = f'[[receiver]]\nwebhook = "{address}/secret"\nauthority = "{certificate}"\n'
        start(cluster, f'{ALWAYS}{trusting}[[receiver]]\nwebhook = "{address}/untrusted"')
        assert [requests.get(timeout=60)["path"] for _ in range(2)] == ["/secret"] * 2
        eventually(lambda: "CERTIFICATE_VERIFY_FAILED" in cluster.log("scheduler"), "the other one fails")
    assert "status 503" in cluster.log("scheduler")
    assert "/secret" not in cluster.log("scheduler")


def test_dead_letters_a_full_store_and_a_stalled_queue(cluster):
    start(cluster, "", "--expect", "cpu=1,gpu=1", at_once=["queue_grows", "store_nearly_full"])
    cluster.worker("--object-memory", "32MiB", "--spill-max", "0")
    client = cluster.client()
    eventually(lambda: metric(cluster, "isthmus_tasks_stalled") == 0, "the monitor has looked")
    assert firing(cluster) == set()
    jobs = client.queue("jobs", max_deliveries=1)
    jobs.put(1)
    jobs.get(60).nack().result(60)
    kept = [client.submit(tasks.repeated, "a", 30), client.options(resources={"gpu": 1}).submit(abs, 1)]
    eventually(lambda: firing(cluster) == {"dead_letters", "store_nearly_full", "queue_grows"}, "all fire")

    assert "firing, silenced" in cluster.verb("alerts", "--silence", "dead_letters", "--for", "2h").stdout
    assert "dead letters" not in cluster.verb("top").stdout
    assert "no rule" in cluster.verb("alerts", "--silence", "dead").stderr
    kept.pop().cancel()
    kept.clear()
    cluster.verb("queues", "jobs", "--refill")
    eventually(lambda: not firing(cluster), "all are over")


@pytest.mark.timing
def test_a_redis_that_hangs_is_slow_and_then_leaves_no_leader(cluster, redis):
    start(cluster, "", "--state", redis, "--leader-lease", "6", at_once=["state_store_slow", "no_leader"])
    jobs = cluster.client().queue("jobs")
    jobs.put(1).result(60)
    eventually(lambda: metric(cluster, "isthmus_state_bytes"), "the state has a size")
    with Redis.from_url(redis) as connection:
        server = connection.info()["process_id"]
    os.kill(server, signal.SIGSTOP)
    try:
        sent = jobs.put(2)
        eventually(lambda: "no_leader" in firing(cluster), "the lease has ended")
    finally:
        os.kill(server, signal.SIGCONT)
    assert "The state store is slow" in cluster.log("scheduler")
    eventually(lambda: "no_leader" not in firing(cluster), "it leads again")
    sent.result(60)


def test_a_wrong_file_stops_the_start(tmp_path, cluster):
    path = tmp_path / "alerts.toml"
    for text, words in [
        (ALWAYS + 'severity = "high"', ':5: `severity` must be one of "info"'),
        ('\n[[receiver]]\ncommand = ["mail -s alert"]', ':3: "mail -s alert" is not an executable'),
        ('[[receiver]]\nwebhook = "127.0.0.1/hook"', ":2: `webhook` must be like"),
    ]:
        path.write_text(text)
        command = [BINARY, "scheduler", "--directory", cluster.directory, "--alerts", path]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        assert (done.returncode, done.stdout) == (2, "")
        assert f"{path}{words}" in done.stderr


def test_the_manual_has_valid_files_and_all_rules(tmp_path):
    page = (ROOT / "docs/deploy/monitoring.md").read_text()
    examples = re.findall(r"```toml\n(.*?)```", page, re.DOTALL)
    assert examples
    for text in examples:
        (tmp_path / "alerts.toml").write_text(text)
        listing = subprocess.check_output([BINARY, "alerts", "--check", tmp_path / "alerts.toml", "--json"])
        assert all(rule["name"] in page for rule in json.loads(listing)["rules"])
