"""The dashboard's HTTP server: who gets in, what it answers, and what it does not put up with."""

import contextlib
import select
import socket
import subprocess

import cluster_tasks as tasks
import pytest
from kit.cluster import BINARY, ROOT, eventually
from kit.dashboard import CERTIFICATE, TLS, Dashboard, next_event, token_file

from isthmus import Client


@pytest.fixture
def dashboard(cluster):
    return Dashboard.start(cluster, "--dashboard-host", "Jobs.example", "--log-level", "trace")


def test_data_needs_a_token_which_is_never_logged(cluster, dashboard):
    for path in ["/api?", "/api/overview?", "/metrics?", "/events?now=overview&"]:
        tokens = ["", "0" * 32, dashboard.token[:-1], dashboard.token, dashboard.read_token]
        assert [dashboard.status(path, token=token) for token in tokens] == [401, 401, 401, 200, 200]
        assert dashboard.status(f"{path}token={dashboard.token}", token="") == 200
    assert cluster.log("scheduler").count(dashboard.token) == 1, "only the ready line has it"


def test_neither_an_id_nor_an_empty_filter_means_all_jobs(cluster, dashboard):
    job = cluster.client().enqueue(abs, -1, delay=3_600)
    assert job.cancel()
    for query, status in ("id=*", 404), ("id=", 400), ("error=", 400), ("function=", 400), ("state=", 400):
        assert dashboard.status(f"/api/change_jobs?do=delete&{query}", "POST") == status
    assert job.status().state == "cancelled"
    assert dashboard.status("/api/change_jobs?do=delete&state=cancelled", "POST") == 200
    assert not cluster.client().jobs()


def test_an_action_needs_post_and_an_operator(dashboard):
    def is_silenced():
        return any(rule["silenced_until_us"] for rule in dashboard.view("alerts")["rules"])

    path = f"/api/silence?rule={dashboard.view('alerts')['rules'][0]['name']}&for=1h"
    assert dashboard.status(path) == 405
    assert dashboard.status(path, "POST", dashboard.read_token) == 403
    assert dashboard.status(path, "POST", Origin="https://other.example") == 403
    assert "is an action" in dashboard.text("/events?a=silence")
    assert not is_silenced()
    assert dashboard.status(path, "POST") == 200
    assert is_silenced()


def test_foreign_hosts_and_origins_are_refused(dashboard):
    for host in ["localhost:9000", "[::1]:9000", "127.0.0.1", "jobs.EXAMPLE:443"]:
        assert dashboard.status("/api", Host=host, Origin=f"http://{host}") == 200, host
    assert dashboard.status("/api", Origin="https://jobs.example") == 200, "a proxy has replaced the host"
    for host in ["other.example", "127.0.0.1.other.example", "localhost.other.example", "192.0.2.7", ""]:
        assert dashboard.status("/api", Host=host) == dashboard.status("/", Host=host) == 403, host
    for origin in [
        "null",
        "http://other.example",
        "http://127.0.0.1:1",
        "https://jobs.example.other.example",
    ]:
        assert dashboard.status("/api", Origin=origin) == dashboard.status("/metrics", Origin=origin) == 403


def test_another_port_needs_the_word_of_the_browser(dashboard):
    ours, site = {"X-Isthmus-Authorization": f"Bearer {dashboard.token}"}, "Sec-Fetch-Site"
    proxied = {"Host": "jobs.example", "Origin": "http://jobs.example:8080"}
    for headers, status in [
        (ours, 200),
        ({site: "same-origin"}, 200),
        ({}, 403),
        (ours | {site: "same-site"}, 403),
        (ours | {"Origin": "http://other.example"}, 403),
        (ours | {"Host": "other.example"}, 403),
    ]:
        assert dashboard.status("/api", **proxied | headers) == status, headers
    assert dashboard.status("/api", "OPTIONS", **proxied) == 403
    assert dashboard.status("/api", token="of-a-proxy", **ours) == 200
    assert dashboard.status("/api", token="", **dict.fromkeys(ours, "Bearer wrong")) == 403


def test_the_environment_names_the_proxy_of_an_embedded_cluster(monkeypatch):
    monkeypatch.setenv("ISTHMUS_DASHBOARD_HOST", "hub.example, Lab.example")
    with Client(slots=1, dashboard=True) as client:
        dashboard = Dashboard(client.dashboard_url)
        assert [dashboard.status("/api", Host=f"{name}.example") for name in ("lab", "other")] == [200, 403]


def test_probes_and_scrapes_work_by_any_address_and_during_a_drain(cluster, dashboard, tmp_path):
    pod = {"Host": "192.0.2.7:7080"}
    eventually(lambda: dashboard.status("/readyz", token="", **pod) == 200, "it is ready")
    eventually(lambda: "\nisthmus_leader 1" in dashboard.text("/metrics", **pod), "it has metrics")
    cluster.worker()
    future = cluster.client().submit(tasks.wait_for_file, str(tmp_path / "gate"))
    eventually(lambda: dashboard.view("tasks")["tasks"], "the task runs")
    cluster.expected_dead |= {"scheduler", "worker"}
    cluster.processes["scheduler"].terminate()
    eventually(lambda: "stopping" in dashboard.text("/readyz"), "it is not ready")
    assert [dashboard.status(path, token="", **pod) for path in ("/readyz", "/healthz")] == [503, 200]
    (tmp_path / "gate").touch()
    future.result(60)


def test_wrong_requests_are_told_why(dashboard):
    for path, status, words in [
        ("/api/nothing", 404, "overview"),
        ("/api/tasks?limit=0", 400, "whole number"),
        ("/api/tasks?a+b%2B=1", 400, "a b+"),
        ("/api/tasks?limit=1&limit=2", 400, "twice"),
        ("/api/task?id=%ff%", 400, "id of a task"),
        ("/api/task?%ff=%ff", 400, "error"),
        ("/events", 400, "views"),
        ("/events?%22=overview", 400, "letters"),
        ("/panels/../app.js", 404, "nothing is here"),
    ]:
        assert (dashboard.status(path), words in dashboard.text(path)) == (status, True), path
    assert dashboard.status("/api/cancel", "POST", body="id=1") == 413
    # The connection may be reset before the refusal is read.
    with contextlib.suppress(ConnectionError):
        assert dashboard.status("/healthz", Cookie="x" * 70_000) == 400
    assert dashboard.status("/healthz", "HEAD", Cookie="x" * 30_000) == 200


def test_every_file_of_the_page_is_served_as_it_is(dashboard):
    page = ROOT / "Sources/Operations/Dashboard/Page"
    for file in page.rglob("*.*"):
        with dashboard.open(f"/{file.relative_to(page)}".removesuffix("index.html"), token="") as response:
            assert response.read() == file.read_bytes(), f"list {file.name} in CDashboardPage.c"
            assert "default-src 'none'" in response.headers["Content-Security-Policy"]


def test_pages_share_answers_and_get_only_changes(dashboard):
    path = "/events?now=overview&list=queues&wrong=tasks%3Flimit%3D0"
    with dashboard.open(path) as one, dashboard.open("/events?now=overview") as other:
        first = next_event(one)
        assert first["list"] == {"queues": []}
        assert "limit" in first["wrong"]["error"]
        assert next_event(one).keys() <= {"now"}
        times = {one: set(), other: set()}

        def shared():
            for page, seen in times.items():
                seen.update(answer["now_us"] for answer in next_event(page).values())
            return times[one] & times[other]

        eventually(shared, "both have got an answer of the same microsecond")


def test_too_many_pages_leave_room_for_probes(dashboard):
    path = "/events?list=queues"
    with contextlib.ExitStack() as pages:
        assert {pages.enter_context(dashboard.open(path)).status for _ in range(200)} == {200}
        assert (dashboard.status(path), dashboard.status("/healthz")) == (503, 200)
    eventually(lambda: dashboard.status(path) == 200, "closed pages are noticed")


def test_peers_that_neither_ask_nor_read_are_dropped(cluster, dashboard):
    views = "&".join(f"v{number}=metrics" for number in range(16))
    with (
        dashboard.open("/events?now=overview") as healthy,
        socket.socket() as stalled,
        socket.create_connection(("127.0.0.1", dashboard.port), 60) as idle,
    ):
        idle.sendall(b"GET /healthz HT")
        stalled.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1024)
        stalled.connect(("127.0.0.1", dashboard.port))
        stalled.sendall(
            f"GET /events?{views}&token={dashboard.token} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode()
        )
        client, reset = cluster.client(), select.poll()
        reset.register(stalled, select.POLLERR)

        def is_dropped():
            client.counter("keeps the metrics changing").add(1)
            # HTTP ignores an empty line, and a closed socket answers it with a reset.
            try:
                stalled.sendall(b"\r\n")
            except ConnectionError:
                return True
            return reset.poll(250)

        eventually(is_dropped, "the page is dropped")
        assert idle.recv(100) == b""
        now = dashboard.view("overview")["now_us"]
        eventually(lambda: next_event(healthy).get("now", {}).get("now_us", 0) > now, "other pages go on")


def test_tls_with_tokens_from_files(cluster, tmp_path):
    old, new, reader = (letter * 40 for letter in "onr")
    dashboard = Dashboard.start(
        cluster, *TLS, "--dashboard-tokens", token_file(tmp_path / "all", old),
        "--dashboard-read-tokens", token_file(tmp_path / "read", reader),
    )  # fmt: skip
    assert dashboard.url == dashboard.read_only_url == f"https://127.0.0.1:{dashboard.port}/"
    assert dashboard.status("/api/drain", "POST", reader) == 403
    with dashboard.open("/events?now=overview", token=old) as page:
        next_event(page)
        token_file(tmp_path / "all", new)
        eventually(lambda: not page.readline(), "the page of a revoked token gets no more")
    assert [dashboard.status("/metrics", token=token) for token in (old, new, reader)] == [401, 200, 200]
    with dashboard.open("/events?now=overview", token=new) as page:
        next_event(page)
        cluster.expected_dead.add("scheduler")
        cluster.processes["scheduler"].terminate()
        assert cluster.processes["scheduler"].wait(60) == 0, "an open page does not hold it"
    assert not any(token in cluster.log("scheduler") for token in (old, new, reader))


def test_connections_that_arrive_while_it_stops_do_no_harm(cluster, dashboard):
    cluster.expected_dead.add("scheduler")
    cluster.processes["scheduler"].terminate()
    with contextlib.suppress(ConnectionError):
        for _ in range(5_000):
            socket.create_connection(("127.0.0.1", dashboard.port), 60).close()
    assert cluster.processes["scheduler"].wait(60) == 0


def refusal(cluster, *arguments):
    command = [BINARY, "scheduler", "--directory", cluster.directory / "refused", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode > 0
    return done.stderr


def test_wrong_options_are_refused(cluster):
    # The files are missing, so these could not listen even without the check.
    for half in ["--dashboard-tokens missing", "--dashboard-certificate missing --dashboard-key missing"]:
        assert "other machines" in refusal(cluster, "--dashboard-listen", "0.0.0.0:0", *half.split())
    for arguments, words in [
        (["--dashboard-listen", "7080"], "HOST:PORT"),
        (["--dashboard-host", "jobs"], "needs --dashboard"),
        (["--dashboard", "--dashboard-host", "jobs:80"], "without scheme, port"),
        (["--dashboard", *TLS[:2]], "go together"),
        (["--dashboard", *TLS[:3], CERTIFICATE], "two PEM files"),
        (["--dashboard", "--dashboard-tokens", "missing"], "token file"),
    ]:
        assert words in refusal(cluster, *arguments)


def test_only_the_default_port_gives_way(cluster):
    first, second = (Dashboard.start(cluster, name=name, port=None) for name in ("first", "second"))
    assert (first.status("/api"), second.status("/api"), second.status("/api", token=first.token)) == (
        200,
        200,
        401,
    )
    assert "another address" in refusal(cluster, "--dashboard-listen", f"127.0.0.1:{first.port}")


def test_an_embedded_cluster_has_a_dashboard_on_request():
    with Client(slots=1, dashboard=True) as client:
        client.submit(abs, -1).result(60)
        eventually(
            lambda: Dashboard(client.dashboard_url).view("overview")["succeeded"], "it counts the task"
        )
        assert f"<a href='{client.dashboard_url}'" in client._repr_html_()
        assert client.dashboard_url._repr_html_() in client._repr_html_()
        with pytest.raises(TypeError, match="--dashboard"):
            Client(client.address, dashboard=True)
    with pytest.raises(TypeError, match="True or False"):
        Client(dashboard=":8787")
    with Client(slots=1) as client:
        assert client.dashboard_url == ""
