"""What operators see of jobs through the command and the views, also on a full disk."""

import json
import sys
from pathlib import Path

import job_tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, ROOT, eventually
from kit.dashboard import Dashboard, print_and_fail
from kit.needs import require

import isthmus


def test_the_command_has_the_filters_of_the_page_and_runs_jobs_now(cluster, tmp_path):
    cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    errors = ["HTTP 503 for order 1", "HTTP 503 for order 2", "HTTP 402 for order 3"]
    failed = [client.enqueue(print_and_fail, text, key=f"order-{n}") for n, text in enumerate(errors)]
    delayed = client.enqueue(abs, -1, delay=3600)
    patient = client.enqueue(job_tasks.invoice, tmp_path, 7, retries=1, backoff=3600)
    eventually(lambda: all(job.status().error for job in [*failed, patient]), "they fail")

    def ids(*words):
        return [job["id"] for job in cluster.listing("jobs", *words)["jobs"]]

    assert ids("--key", "order-1") == ids("--search", "order-1") == [failed[1].id]
    assert ids("--search", delayed.id) == [delayed.id]
    assert ids("--search", "no database") == [patient.id]
    assert ids("--state", "retryable") == [patient.id]
    assert "order-2" in cluster.verb("jobs").stdout
    rows = [line.split() for line in cluster.verb("jobs", "--by-error").stdout.splitlines()[1:]]
    assert [row[0] for row in rows] == ["2", "1"]
    assert cluster.verb("jobs", "delete", "--error-group", rows[0][3]).stdout == "deleted 2 jobs\n"
    assert ids("--state", "failed") == [failed[2].id]
    assert "16 hexadecimal" in cluster.verb("jobs", "delete", "--error-group", "503").stderr

    (tmp_path / "database").touch()
    assert f"jobs run-now {patient.id}" in cluster.verb("jobs", "show", patient.id).stdout
    assert cluster.verb("jobs", "run-now", "--all").stdout == "advanced 2 jobs\n"
    assert [job.result(DEADLINE_SECONDS) for job in (delayed, patient)] == [1, 2]


def test_metrics_count_the_jobs_of_all_functions(cluster):
    dashboard = Dashboard.start(cluster)
    client = cluster.client()
    for number in range(503):
        client.enqueue(isthmus.command(f"mail-{number}"), delay=3600)
    assert dashboard.view("job_counts")["all"]["functions"] == 503
    others = 'isthmus_jobs{function="(other)",state="scheduled"} 3\n'
    eventually(lambda: others in dashboard.text("/metrics"), "they are counted")
    assert dashboard.view("overview")["jobs"]["scheduled"] == 503


def test_the_page_on_security_names_each_action_of_the_dashboard(cluster):
    actions = json.loads(Dashboard.start(cluster).text("/api"))["actions"]
    section = (ROOT / "docs/deploy/security.md").read_text().split("## Dashboard tokens")[1].split("\n## ")[0]
    assert sorted(section.split("`")[1::2]) == sorted(actions)


def test_commands_and_views_name_a_full_disk(cluster, tmp_path):
    require("namespaces")
    state = tmp_path / "state"
    state.mkdir(mode=0o700)
    mount = f'mount -t tmpfs -o size=4m,mode=700 none {state} && exec "$@"'
    process = cluster.start(
        "up", "up", "--directory", str(cluster.directory), "--python", sys.executable, "--slots", "1",
        "--state", str(state), "--dashboard-listen", "127.0.0.1:0",
        prefix=("unshare", "-rm", "sh", "-c", mount, "sh"),
    )  # fmt: skip
    dashboard = Dashboard(cluster.ready("up")["dashboard"])
    client = cluster.client()
    job = client.enqueue(abs, 1, delay=3600)
    with cluster.client() as other, other.detached("night") as batch:
        batch.submit(abs, 1).result(DEADLINE_SECONDS)
    ballast = Path(f"/proc/{process.pid}/root{state}/ballast")
    with pytest.raises(OSError, match="No space left"):
        ballast.write_bytes(bytes(4 << 20))
    puts = [client.queue("large").put(bytes(200_000)) for _ in range(10)]
    assert "No space left" in str(puts[-1].exception(DEADLINE_SECONDS))

    for words in [("jobs",), ("jobs", "cancel", job.id), ("queues",)]:
        answer = cluster.verb(*words)
        assert answer.returncode == 1
        assert str(state) in answer.stderr
        assert "No space left" in answer.stderr
    assert "No space left" in dashboard.view("jobs")["error"]
    results = cluster.start("results", "results", "night", "--forget", "--control", str(cluster.directory))
    cluster.expected_dead.add("results")
    eventually(lambda: "No space left" in cluster.log("results"), "it says what it waits for")
    ballast.unlink()
    eventually(lambda: cluster.verb("jobs", "cancel", job.id).returncode == 0, "the journal is written again")
    assert results.wait(DEADLINE_SECONDS) == 0
    assert job.status().state == "cancelled"


def test_the_command_shows_the_steps_of_a_job_and_retries_it(cluster, tmp_path):
    cluster.scheduler()
    cluster.worker()
    job = cluster.client().enqueue(job_tasks.order_with_steps, tmp_path, "7\x1b[2J")
    eventually(lambda: job.status().ended, "it fails")
    table = cluster.verb("jobs", "show", job.id).stdout.partition("\n\n")[2]
    assert [line.split()[:4] for line in table.splitlines()] == [
        ["STEP", "FUNCTION", "STATE", "ATTEMPTS"],
        ["count", "builtins:len", "succeeded", "1"],
        ["pause", "(sleep)", "succeeded", "0"],
        ["invoice", "job_tasks:invoice", "failed", "1"],
    ]
    assert "has no database" in table
    assert "\x1b" not in table

    def steps():
        return cluster.listing("jobs", "show", job.id)["steps"]

    first = steps()
    assert first[0]["enqueued_us"] <= first[0]["ended_us"] <= first[2]["enqueued_us"]
    cluster.verb("jobs", "retry", job.id)
    eventually(lambda: job.status().ended, "it fails again")
    assert steps()[0] == first[0]
    (tmp_path / "database").touch()
    cluster.verb("jobs", "retry", job.id, "--anew")
    job.result(DEADLINE_SECONDS)
    assert steps()[0]["id"] != first[0]["id"]
