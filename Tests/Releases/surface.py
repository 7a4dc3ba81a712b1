"""What the product offers to programs, as lines of text that begin with their kind; see test_surface.py."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from http import HTTPStatus
from pathlib import Path
from typing import Any

import python_surface
from google.protobuf import descriptor_pb2
from kit.cluster import BINARY, DEADLINE_SECONDS, ROOT, Cluster, eventually
from kit.dashboard import Dashboard
from kit.gossip import Members
from stored_kit import scaling_options, temporary_cluster

import isthmus

sys.path.insert(0, str(ROOT / "dev" / "parity"))

import public_names


def swift() -> Iterator[str]:
    yield from public_names.swift_declarations(ROOT / "Sources/Libraries/Isthmus")
    for module in ("IsthmusEmbedded", "IsthmusGraph", "IsthmusLifecycle", "IsthmusRedis", "IsthmusTracing"):
        for name in public_names.swift_declarations(ROOT / "Sources/Libraries" / module):
            yield f"{module}:{name}"


def metrics() -> Iterator[str]:
    """Their kinds and labels. The catalog is read, because a cluster shows only those that have a value."""
    (catalog,) = ROOT.glob("Sources/**/MetricCatalog.swift")
    entry = r'entry\(\s*\.(\w+),\s*"(\w+)",\s*"[^"]*"([^)]*)\)'
    for kind, name, rest in re.findall(entry, catalog.read_text()):
        labels, _, suffix = (re.findall(r'"(\w+)"', part) for part in rest.partition("suffix:"))
        # Rules use a name without its suffix, and Prometheus with it.
        yield from (f"isthmus_{name}{end} {kind}" for end in ["", *suffix])
        yield from (f"isthmus_{name}{{{label}}}" for label in labels)


def http() -> Iterator[str]:
    """The routes of the dashboard, without the files of its page."""
    with temporary_cluster() as cluster:
        dashboard = Dashboard.start(cluster)
        for path in ("/", "/api", "/events", "/healthz", "/metrics", "/readyz"):
            if dashboard.status(path) not in {HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED}:
                yield f"GET {path}"
        index = json.loads(dashboard.text("/api"))
        yield from (f"GET /api/{name}" for name in index["views"])
        yield from (f"POST /api/{name}" for name in index["actions"])


def environment() -> Iterator[str]:
    for pattern in ("Sources/**/*.swift", "python/src/**/*.py", "bridge/src/**/*.py"):
        for path in ROOT.glob(pattern):
            yield from re.findall(r'"(ISTHMUS_[A-Z_]+)"', path.read_text())


def grpc() -> Iterator[str]:
    folder = ROOT / "Sources/Operations/ControlAPI/Protos"
    with tempfile.NamedTemporaryFile() as file:
        protoc = [
            sys.executable,
            "-m",
            "grpc_tools.protoc",
            f"-I{folder}",
            f"--descriptor_set_out={file.name}",
        ]
        subprocess.run([*protoc, *folder.rglob("*.proto")], check=True)
        descriptors = descriptor_pb2.FileDescriptorSet.FromString(Path(file.name).read_bytes())
    for proto in descriptors.file:
        yield from _proto_types(proto.package, proto.message_type, proto.enum_type)
        for service in proto.service:
            for call in service.method:
                request = "stream " * call.client_streaming + call.input_type
                response = "stream " * call.server_streaming + call.output_type
                yield f"{proto.package}.{service.name}/{call.name}({request}) {response}"


def _proto_types(scope: str, messages: Any, enums: Any) -> Iterator[str]:
    for enum in enums:
        yield from (f"{scope}.{enum.name}.{value.name} = {value.number}" for value in enum.value)
    for message in messages:
        name = f"{scope}.{message.name}"
        yield name
        yield from _proto_types(name, message.nested_type, message.enum_type)
        for field in message.field:
            kind = field.type_name or field.Type.Name(field.type).removeprefix("TYPE_").lower()
            repeated = "repeated " * (field.label == field.LABEL_REPEATED)
            yield f"{name}.{field.name} = {field.number} {repeated}{kind}"


def commands() -> Iterator[str]:
    """Verbs, their flags and the values of these. What may be left out stands in brackets."""
    for verb in _described(BINARY)["subcommands"]:
        name = verb["commandName"]
        simulator = BINARY.with_name("isthmus-simulator")
        yield from _command(f"isthmus {name}", _described(simulator) if name == "simulate" else verb)
    yield from _command("isthmus", _described(BINARY) | {"subcommands": []})
    for module in ("isthmus.backend_worker", "isthmus.graph"):
        usage = _output(sys.executable, "-m", module, "--help")
        yield from (f"{module} {flag}" for flag in re.findall(r"--[a-z-]*[a-z](?![a-z-])", usage))


def _output(*command: Any) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def _described(executable: Path) -> dict[str, Any]:
    described: dict[str, Any] = json.loads(_output(executable, "--experimental-dump-help"))["command"]
    return described


def _command(title: str, command: dict[str, Any]) -> Iterator[str]:
    yield title
    positions = 0
    for argument in command.get("arguments", []):
        if argument["kind"] == "positional":
            positions += 1
            names = [f"ARGUMENT{positions}"]
        else:
            names = [("--" if each["kind"] == "long" else "-") + each["name"] for each in argument["names"]]
        for name in names:
            usage = name + " VALUE" * (argument["kind"] == "option") + "..." * argument["isRepeating"]
            yield f"{title} [{usage}]" if argument["isOptional"] else f"{title} {usage}"
            yield from (f"{title} {name}={value}" for value in argument.get("allValues", []))
    for verb in command.get("subcommands", []):
        yield from _command(f"{title} {verb['commandName']}", verb)


def json_fields() -> Iterator[str]:
    """The fields that each verb prints for a cluster in which no list of objects is empty."""
    for answers in (_answers, _answers_of_services, _answers_of_jobs, _answers_of_operations):
        with temporary_cluster() as cluster:
            for title, answer in answers(cluster):
                yield from _fields(f"{title} ", answer)


def _answers(cluster: Cluster) -> Iterator[tuple[str, Any]]:
    def printed(name: str, field: str) -> Any:
        def found() -> Any:
            whole = [line for line in cluster.log(name).splitlines() if line[:1] + line[-1:] == "{}"]
            return next(
                (each for each in map(json.loads, whole) if field in each and "level" not in each), None
            )

        return eventually(found, f"{name} prints its line")

    yield "version", json.loads(_output(BINARY, "version", "--json"))
    cluster.start(
        "up", "up", "--directory", str(cluster.directory / "up"), "--slots", "1", "--python", sys.executable
    )
    cluster.scheduler("--unservable-grace", "never")
    cluster.worker("--gpus", "1")
    for name in ("up", "scheduler", "worker"):
        yield name, printed(name, "pid")
    client = cluster.client()
    with client.detached("batch") as batch:
        ended = batch.submit(print, "some output")
        ended.result(DEADLINE_SECONDS)
    unplaced = client.options(affinity={"no": "worker"}).submit(abs, 1)
    waiting = client.submit(abs, unplaced)
    client.flush(DEADLINE_SECONDS)
    eventually(lambda: (cluster.nodes()[0]["usage"] or {}).get("executors"), "the worker reports its usage")
    for verb in ("status", "nodes", "backends", "tasks", "results"):
        yield verb, cluster.listing(verb)
    yield "explain", cluster.listing("explain", waiting.task_id)
    yield "stack", cluster.listing("stack", waiting.task_id)
    yield "output", cluster.listing("output", ended.task_id)
    yield "results NAME", cluster.listing("results", "batch")
    yield "results NAME --forget", cluster.listing("results", "batch", "--forget")
    yield "cancel", cluster.listing("cancel", waiting.task_id)
    # Its exit status depends on what it finds on this machine.
    doctor = [str(BINARY), "doctor", cluster.address, "--python", sys.executable, "--json"]
    yield "doctor", json.loads(subprocess.run(doctor, check=False, stdout=subprocess.PIPE).stdout)
    yield "restart-executors", cluster.listing("restart-executors")
    yield "drain", cluster.listing("drain", "worker")


def _answers_of_services(cluster: Cluster) -> Iterator[tuple[str, Any]]:
    cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    client.queue("queue").put(1).result(DEADLINE_SECONDS)
    client.counter("counter").add()
    client.event("event").set()
    client.cache("cache").put("key", 1)
    client.schedule("schedule", "0 3 1 1 *", abs, 1)
    actor = client.actor(list, name="actor")
    actor.append(1).result(DEADLINE_SECONDS)
    with client.lock("lock"), client.topic("topic").subscribe():
        for verb in ("queues", "locks", "schedules", "actors", "caches"):
            yield verb, cluster.listing(verb)
    for flag in ("--peek", "--purge", "--refill", "--pause", "--resume"):
        yield f"queues NAME {flag}", cluster.listing("queues", "queue", flag)
    for flag in ("--pause", "--resume", "--run-now", "--remove"):
        yield f"schedules NAME {flag}", cluster.listing("schedules", "schedule", flag)


def _answers_of_jobs(cluster: Cluster) -> Iterator[tuple[str, Any]]:
    cluster.scheduler()
    cluster.worker()
    job = cluster.client().enqueue(isthmus.command("false"))
    eventually(lambda: job.status().ended, "the job fails")
    yield "jobs", cluster.listing("jobs")
    yield "jobs --by-error", cluster.listing("jobs", "--by-error")
    yield "jobs show", cluster.listing("jobs", "show", job.id, "--arguments")
    # During the pause, the retried job stays unfinished.
    yield "jobs pause", cluster.listing("jobs", "pause", "--function", "false")
    for verb in ("retry", "cancel"):
        yield f"jobs {verb}", cluster.listing("jobs", verb, job.id)
    eventually(lambda: job.status().ended, "the job is cancelled")
    yield "jobs delete", cluster.listing("jobs", "delete", job.id)
    yield "jobs resume", cluster.listing("jobs", "resume", "--function", "false")


def _answers_of_operations(cluster: Cluster) -> Iterator[tuple[str, Any]]:
    members = Members(cluster)
    options = (*scaling_options(cluster), "--dashboard-listen", "127.0.0.1:0")
    yield "scheduler", members.scheduler("scheduler", *options)
    listing = members.at("scheduler").listing
    eventually(lambda: listing("scaling")["decisions"], "the autoscaler decides")
    eventually(lambda: listing("members")["members"], "the scheduler gossips")
    for verb in ("scaling", "members"):
        yield verb, listing(verb)
    # Whether an alert fires, and what `top` leaves out, depend on the machine and the moment.
    alerts = listing("alerts")
    yield "alerts", dict.fromkeys(alerts) | {"rules": [dict.fromkeys(rule) for rule in alerts["rules"]]}
    yield "top", dict.fromkeys(listing("top"))


def _fields(path: str, value: Any) -> Iterator[str]:
    if isinstance(value, list):
        for each in value:
            yield from _fields(f"{path}[]", each)
    # The keys of labels are data.
    elif isinstance(value, dict) and not path.endswith(".labels"):
        for name, each in value.items():
            yield f"{path}.{name}"
            yield from _fields(f"{path}.{name}", each)


KINDS: dict[str, Callable[[], Iterator[str]]] = {
    "python": python_surface.public_entries,
    "swift": swift,
    "command": commands,
    "json": json_fields,
    "grpc": grpc,
    "http": http,
    "metric": metrics,
    "environment": environment,
}


def lines() -> list[str]:
    return [f"{kind} {entry}" for kind, read in KINDS.items() for entry in sorted(set(read()))]
