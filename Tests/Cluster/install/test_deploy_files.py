"""The files for systemd, containers and Kubernetes. test_prometheus.py runs the units' command lines."""

import contextlib
import json
import re
import ssl
from urllib.error import HTTPError
from urllib.request import urlopen

import kubernetes_validate
import pytest
from kit.cluster import BINARY, ROOT, eventually
from kit.deploy import DEPLOY, deploy, kubernetes_arguments, manifests, pod, run, systemd_arguments, unit


@pytest.mark.needs("systemd")
def test_systemd_accepts_the_units(tmp_path):
    for path in (DEPLOY / "systemd").iterdir():
        (tmp_path / path.name).write_text(path.read_text().replace("/opt/isthmus/bin/isthmus", str(BINARY)))
    # An unknown setting is only a warning, which names its unit.
    assert "isthmus-" not in run("systemd-analyze", "verify", *tmp_path.glob("*.service"))


def test_the_manifests_fit_the_schema_of_kubernetes():
    documents = manifests("scheduler") + manifests("worker") + manifests("autoscaler/rbac")
    assert [kubernetes_validate.validate(one, "1.35", strict=True) for one in documents] == ["1.35"] * 6


def test_no_two_pods_run_on_one_state_folder():
    (owner,) = (one for one in manifests("scheduler") if one["kind"] != "Service")
    # Unlike a Deployment with its default strategy, it ends the old pod first.
    assert (owner["kind"], owner["spec"]["replicas"]) == ("StatefulSet", 1)


def option(arguments, name):
    return arguments[arguments.index(name) + 1]


def test_the_limits_of_the_pods_are_above_their_bounds():
    def size(text):
        number, letter = re.match(r"(\d+)([MG])i", text).groups()
        return int(number) << {"M": 20, "G": 30}[letter]

    def bounds(role, *names):
        return sum(size(option(kubernetes_arguments(role), f"--{name}")) for name in names)

    head, node = (pod(role)["containers"][0]["resources"]["limits"] for role in ("scheduler", "worker"))
    assert size(head["memory"]) >= 2 * bounds(
        "scheduler", "object-memory", "scheduler-memory", "broker-memory"
    )
    executors = ["memory-max"] * int(node["cpu"])
    assert size(node["memory"]) > bounds("worker", "object-memory", "cache-memory", *executors)


def test_all_ports_are_named_and_both_units_fit_on_one_machine():
    names = {
        "scheduler": ("--listen", "--chunk-port", "--dashboard-listen"),
        "worker": ("--transfer-listen", "--cache-port"),
    }

    def ports(arguments_of, role):
        return {int(option(arguments_of(role), name).rpartition(":")[2]) for name in names[role]}

    assert len(ports(systemd_arguments, "scheduler") | ports(systemd_arguments, "worker")) == 5
    for role in names:
        listed = {port["containerPort"] for port in pod(role)["containers"][0]["ports"]}
        assert listed == ports(kubernetes_arguments, role)


def test_a_pod_of_the_autoscaler_can_read_its_key():
    manual = (ROOT / "docs/deploy/scaling.md").read_text().replace("{name}", "node")
    made = json.loads(re.search("'''(.*?)'''", manual, re.DOTALL)[1])
    head = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "node"}}
    kubernetes_validate.validate(head | made, "1.35", strict=True)
    assert made["spec"]["securityContext"]["fsGroup"] == pod("worker")["securityContext"]["fsGroup"]
    assert made["spec"]["volumes"][0]["secret"] == pod("worker")["volumes"][0]["secret"]


def test_tasks_in_a_pod_have_more_shared_memory_than_a_container_gets():
    manual = (ROOT / "docs/deploy/scaling.md").read_text()
    for spec in (pod("worker"), json.loads(re.search("'''(.*?)'''", manual, re.DOTALL)[1])["spec"]):
        mounts = {one["mountPath"]: one["name"] for one in spec["containers"][0]["volumeMounts"]}
        assert {"name": mounts["/dev/shm"], "emptyDir": {"medium": "Memory"}} in spec["volumes"]


@pytest.mark.needs("namespaces")
def test_make_clean_empties_the_mount_points_of_the_dev_container(tmp_path):
    script = """mkdir .build .venv dist; mount -t tmpfs none .build; mount -t tmpfs none .venv
        mkdir .build/deep; touch .build/deep/a .venv/.hidden dist/a; make -s -f "$0" clean; find . | sort"""
    command = ["unshare", "-rm", "sh", "-ec", f'cd "$1"; {script}', ROOT / "Makefile", tmp_path]
    assert run(*command).split() == [".", "./.build", "./.venv"]


def test_a_worker_is_not_killed_while_it_drains():
    for arguments, grace in [
        (systemd_arguments("worker"), unit("worker")["TimeoutStopSec"]),
        (kubernetes_arguments("worker"), pod("worker")["terminationGracePeriodSeconds"]),
    ]:
        assert int(grace) > int(arguments[arguments.index("--drain-timeout") + 1])


def test_the_image_has_the_command_and_the_user_of_the_pods():
    image = dict(re.findall(r"^([A-Z]+) (.*)", (DEPLOY / "Containerfile").read_text(), re.MULTILINE))
    assert json.loads(image["ENTRYPOINT"]) == ["isthmus"]
    assert "scheduler" in run(BINARY, *json.loads(image["CMD"]))
    for role in ("scheduler", "worker"):
        assert image["USER"] == "{runAsUser}:{runAsGroup}".format_map(pod(role)["securityContext"])


def test_the_command_lines_of_the_pods_make_a_cluster_that_passes_its_probes(cluster):
    url = deploy(cluster, kubernetes_arguments)
    assert cluster.client().submit(pow, 2, 10).result(60) == 1024
    trust = ssl.create_default_context(cafile=cluster.directory / "dashboard/tls.crt")
    for name in ("startupProbe", "livenessProbe", "readinessProbe"):
        probe = pod("scheduler")["containers"][0][name]["httpGet"]
        assert url.startswith(probe["scheme"].lower() + "://")

        def passes(path=probe["path"]):
            with contextlib.suppress(HTTPError), urlopen(url + path, context=trust, timeout=60):
                return True
            return False

        eventually(passes, f"the {name} passes")
