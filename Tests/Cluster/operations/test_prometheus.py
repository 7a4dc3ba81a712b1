"""A real Prometheus, with the files in deploy/, scrapes a cluster with the command lines of the units."""

import json
import re
import shutil
from urllib.parse import urlencode
from urllib.request import Request, urlopen

import pytest
import yaml
from kit.cluster import ROOT, eventually
from kit.deploy import DEPLOY, READ_TOKEN, deploy, run, systemd_arguments

from isthmus import metrics

#: dev/setup.sh unpacks them here.
TOOLS = ROOT / ".venv/prometheus/usr/bin"
AWKWARD = "<script>alert('x')</script> \"quoted\" \\n\\ \r\n} 1\nü"


def start_prometheus(cluster, url):
    """Returns a function that evaluates a query."""
    folder = shutil.copytree(DEPLOY / "prometheus", cluster.directory / "prometheus")
    (folder / "isthmus.token").write_text(READ_TOKEN + "\n")
    path = folder / "prometheus.yml"
    run(TOOLS / "promtool", "check", "config", path)
    settings = yaml.safe_load(path.read_text())
    settings["global"]["scrape_interval"] = "1s"
    settings["scrape_configs"][0]["static_configs"][0]["targets"] = [url.removeprefix("http://")]
    path.write_text(yaml.safe_dump(settings))
    flags = [
        f"--config.file={path}",
        f"--storage.tsdb.path={folder}/data",
        "--web.listen-address=127.0.0.1:0",
    ]
    cluster.start("prometheus", *flags, binary=TOOLS / "prometheus")
    eventually(lambda: "Server is ready" in cluster.log("prometheus"), "Prometheus is ready")
    listening = eventually(
        lambda: re.search(r'"Listening on".* address=(\S+)', cluster.log("prometheus")), "Prometheus listens"
    )

    def query(expression):
        with urlopen(f"http://{listening[1]}/api/v1/query?{urlencode({'query': expression})}") as answer:
            return json.load(answer)["data"]["result"]

    return query


@pytest.mark.needs("prometheus")
def test_prometheus_reads_any_label_and_answers_each_query_of_grafana(cluster):
    def record(text):
        metrics.histogram("rows", {"table": text}, buckets=[1, 10]).record(7)
        metrics.counter("files_total", {"table": text}).add(3)

    url = deploy(cluster, systemd_arguments)
    query = start_prometheus(cluster, url)
    client = cluster.client()
    # This worker uses TCP, and has no key for a client.
    client.options(name=AWKWARD).submit(record, AWKWARD).result(60)
    client.queue(AWKWARD).put(1)

    for expression, label in [
        ("rows_sum == 7", "table"),
        ("histogram_quantile(1, rows_bucket) == 10", "table"),
        ("files_total == 3", "table"),
        ("isthmus_task_run_seconds_count == 1", "function"),
        ("isthmus_queue_messages == 1", "queue"),
    ]:
        found = eventually(lambda expression=expression: query(expression), expression)
        assert [series["metric"][label] for series in found] == [AWKWARD]

    panels = json.loads((DEPLOY / "grafana/isthmus.json").read_text())["panels"]
    expressions = [target["expr"] for panel in panels for target in panel["targets"]]
    of_rules = re.findall(r"isthmus_\w+", (DEPLOY / "prometheus/isthmus-rules.yml").read_text())
    for expression in expressions + of_rules:
        filled = expression.replace("$cluster", "default").replace("$__rate_interval", "1m")
        eventually(lambda filled=filled: query(filled), filled)

    with urlopen(Request(f"{url}/metrics", headers={"Authorization": f"Bearer {READ_TOKEN}"})) as answer:
        assert run(TOOLS / "promtool", "check", "metrics", input=answer.read().decode()) == ""


@pytest.mark.needs("prometheus")
def test_each_rule_fires_only_for_the_cluster_that_has_its_problem(tmp_path):
    schedulers = [
        ("well", {"up": 1, "isthmus_leader": 1, "isthmus_workers": 1, "isthmus_tasks_unfinished": 1}),
        ("well", {"up": 1, "isthmus_leader": 0, "isthmus_workers": 0, "isthmus_tasks_unfinished": 1}),
        ("empty", {"up": 1, "isthmus_leader": 1, "isthmus_workers": 0, "isthmus_tasks_unfinished": 1}),
        ("standby", {"up": 1, "isthmus_leader": 0}),
        ("gone", {"up": 0}),
    ]
    firing = [
        ("NoWorkers", "empty"),
        ("NoLeader", "standby"),
        ("NoLeader", "gone"),
        ("SchedulerDown", "gone"),
    ]
    series = [
        {"series": f'{name}{{job="isthmus",cluster="{cluster}",instance="{at}"}}', "values": f"{value}+0x10"}
        for at, (cluster, values) in enumerate(schedulers)
        for name, value in values.items()
    ]
    check = {
        "expr": 'count by (alertname, cluster) (ALERTS{alertstate="firing"})',
        "eval_time": "8m",
        "exp_samples": [
            {"labels": f'{{alertname="Isthmus{name}",cluster="{cluster}"}}', "value": 1}
            for name, cluster in firing
        ],
    }
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [check]}
    path = tmp_path / "test.yml"
    path.write_text(
        json.dumps({"rule_files": [str(DEPLOY / "prometheus/isthmus-rules.yml")], "tests": [test]})
    )
    assert "SUCCESS" in run(TOOLS / "promtool", "test", "rules", path)
