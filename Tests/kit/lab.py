"""Machines that share nothing but the installed software, on a network that can fail.

    def test_something(lab):
        lab.cluster("w1", "w2")

        def program():
            with connect() as client:
                return client.submit(pow, 2, 5).result()

        assert lab["laptop"].call(program).result() == 32

Each has a network, a name, a boot id, process ids, a monotonic clock, /tmp, /dev/shm and a home of its own.
There is no route out of the lab.
"""

from __future__ import annotations

import ast
import contextlib
import inspect
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import uuid
from pathlib import Path

import pytest
from benchmarks.soak.hosts import network

import isthmus
from kit.cluster import BINARY, DEADLINE_SECONDS, IMPORT_PATH, children_of, eventually, without_default_state
from kit.mounts import cover
from kit.needs import require

NAMES = ("head", "standby", "store", "laptop", "w1", "w2", "w3")
ADDRESS = "tcp://head:7077"


def connect(address=ADDRESS, **options):
    """For a program on a machine: a client with that machine's key."""
    return isthmus.Client(address, keys="~/keys/client.key", **options)


def pause(place):
    """For a program on a machine: wait until the test has left `Process.paused(place)`."""
    print(f"paused at {place}", flush=True)
    sys.stdin.readline()


class Process:
    """A program on a machine. Its output and errors go to one log."""

    def __init__(self, command, environment, log):
        self.path = log
        with log.open("wb") as file:
            self.nsenter = subprocess.Popen(
                command, env=environment, stdin=subprocess.PIPE, stdout=file, stderr=file, bufsize=0
            )

    @property
    def log(self):
        return self.path.read_text(errors="replace")

    def says(self, text, seconds=DEADLINE_SECONDS):
        """The first line that contains the text, once there is one."""
        eventually(lambda: text in self.log or self.nsenter.poll() is not None, f"it says {text}", seconds)
        assert text in self.log, self.log[-4000:]
        return next(line for line in self.log.splitlines() if text in line)

    def ready(self):
        return json.loads(self.says('"pid":'))

    @contextlib.contextmanager
    def paused(self, place):
        self.says(f"paused at {place}")
        yield
        self.nsenter.stdin.write(b"\n")

    def signal(self, number):
        for pid in children_of(self.nsenter.pid):
            os.kill(pid, number)
        # nsenter stops together with its child.
        if number == signal.SIGCONT:
            self.nsenter.send_signal(number)

    def wait(self, seconds=DEADLINE_SECONDS):
        return self.nsenter.wait(seconds)

    def result(self, seconds=2 * DEADLINE_SECONDS):
        """What the function of `Machine.call` has returned, which must be a literal."""
        assert self.wait(seconds) == 0, self.log[-4000:]
        return ast.literal_eval(self.says("returned: ").partition("returned: ")[2])


class Machine:
    """The test sees its /tmp at `disk`, its home at `home`, and its /etc/hosts at `hosts_file`."""

    def __init__(self, lab, name):
        self.lab, self.name, self.host, self.processes = lab, name, lab.hosts[name], []
        self.address, self.disk = self.host.address, lab.folder / name
        self.home, self.hosts_file = self.disk / f"home-{name}", self.disk / ".hosts"
        (self.home / "keys").mkdir(0o700, parents=True)
        self.environment = {
            "HOME": f"/tmp/{self.home.name}",
            "PATH": os.pathsep.join([str(Path(sys.executable).parent), os.defpath]),
            "LANG": "C.UTF-8",
            "OMP_NUM_THREADS": "1",
            "ISTHMUS_BINARY": str(BINARY),
            "ISTHMUS_PYTHON": sys.executable,
            "PYTHONPATH": IMPORT_PATH,
        }
        uptime = 50_000 * (1 + NAMES.index(name))
        own = ["--mount", "--uts", "--ipc", "--pid", "--time"]
        unshare = ["unshare", *own, f"--monotonic={uptime}", "--mount-proc", "--kill-child"]
        command, pipe = [*self.host.prefix, *unshare, "sh", "-ec", self._boot_script()], subprocess.PIPE
        self._keeper = subprocess.Popen(command, cwd=self.disk, stdin=pipe, stdout=pipe)
        assert self._keeper.stdout.readline(), f"{name} has not started"
        target = f"--target={children_of(self._keeper.pid)[0]}"
        self.prefix = [shutil.which("nsenter"), target, "--user", "--preserve-credentials", "--net", *own]
        self.prefix += ["env", f"--chdir={self.environment['HOME']}"]

    def _boot_script(self):
        names = "".join(f"{host.address} {name}\n" for name, host in self.lab.hosts.items())
        files = {
            "/etc/hosts": f"127.0.0.1 localhost\n{names}",
            "/etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files\n",
            "/proc/sys/kernel/random/boot_id": f"{uuid.uuid4()}\n",
        }
        lines = [f"hostname {self.name}"]
        for path, text in files.items():
            (self.disk / f".{Path(path).name}").write_text(text)
            lines.append(f"mount -n --bind .{Path(path).name} {path}")
        # The disk comes first, because it may lie in one of the others.
        lines.append(cover("/tmp", "--rbind", self.disk))
        lines += [cover(at, "-t", "tmpfs", "none") for at in ("/dev/shm", "/var/tmp")]
        # The shell reaps orphans while it waits. When it ends, the kernel ends all others on the machine.
        return "\n".join([*lines, "echo", "cat", "true"])

    def power_off(self):
        self._keeper.stdin.close()
        for process in self.processes:
            # One that is stopped would not reap its child.
            process.nsenter.send_signal(signal.SIGCONT)
            process.wait()
        self._keeper.wait()

    def start(self, *command, env=None):
        log = self.lab.folder / f"{self.name}-{len(self.processes)}.log"
        process = Process([*self.prefix, *map(str, command)], self.environment | (env or {}), log)
        self.processes.append(process)
        return process

    def call(self, function, *arguments, env=None, python=sys.executable):
        """Run the source of a function as a script, which also knows `isthmus`, `connect` and `pause`."""
        self.give_keys("client.key")
        sources = [textwrap.dedent(inspect.getsource(one)) for one in (connect, pause, function)]
        last = f"print('\\nreturned:', repr({function.__name__}(*{arguments!r})))"
        script = self.home / f"program_{len(self.processes)}.py"
        script.write_text("\n".join([f"import os, sys, time, isthmus\n{ADDRESS = }", *sources, last]))
        return self.start(python, "-u", script.name, env=env)

    def give_keys(self, *names):
        for name in names:
            if not (self.home / "keys" / name).exists():
                shutil.copy(self.lab.folder / "keys" / name, self.home / "keys")

    def scheduler(self, *arguments, listen="tcp://0.0.0.0:7077"):
        self.give_keys("scheduler.key", "authorized")
        command = without_default_state("scheduler", "--listen", listen, "--keys", "~/keys", *arguments)
        return self.start(BINARY, *command)

    def worker(self, *arguments, address=ADDRESS, slots=1, env=None):
        """A worker that has only its own key, and the label `host`."""
        self.give_keys("worker.key")
        own = ("--keys", "~/keys/worker.key", "--slots", slots, "--label", f"host={self.name}")
        return self.start(BINARY, "worker", "--connect", address, *own, *arguments, env=env)

    def redis(self):
        require("redis")
        settings = ("--protected-mode", "no", "--appendonly", "yes", "--appendfsync", "always", "--save", "")
        self.start("redis-server", "--bind", self.address, *settings).says("Ready to accept")
        return f"redis://{self.name}:6379"

    def cut(self, *others, but_to_ports=()):
        """Drop all packets from and to these machines (default: all), except for those of their TCP ports."""
        peers = ",".join(self.lab.hosts[name].address for name in others or NAMES)
        chains = ""
        for hook, device, end in (("input", "iif", "s"), ("output", "oif", "d")):
            rules = "".join(f"tcp {end}port {port} accept; " for port in but_to_ports)
            rules += f'{device} "eth0" ip {end}addr {{ {peers} }} drop;'
            chains += f"chain {hook} {{ type filter hook {hook} priority 0; {rules} }}; "
        subprocess.run([*self.host.prefix, "nft", f"table inet cut {{ {chains} }}"], check=True)

    def mend(self):
        self.host.remove_filter("cut")

    def throttle(self, rate):
        """Limit what this machine sends, for example to "1mbit"."""
        bucket = ("tbf", "rate", rate, "burst", "64k", "latency", "100ms")
        subprocess.run(
            [*self.host.prefix, "tc", "qdisc", "replace", "dev", "eth0", "root", *bucket], check=True
        )


class Lab(dict):
    """The machines of `NAMES`. Each starts when it is first named."""

    def __init__(self, folder, hosts):
        self.folder, self.hosts = folder, hosts
        subprocess.run([BINARY, "keys", "--directory", folder / "keys"], check=True, capture_output=True)

    def __missing__(self, name):
        return self.setdefault(name, Machine(self, name))

    def cluster(self, *workers, scheduler=("--worker-lease", "30"), slots=1):
        """A scheduler on `head`, these workers, and a `laptop` that reaches only the scheduler's port."""
        self["head"].scheduler(*scheduler).ready()
        for worker in [self[name].worker(slots=slots) for name in workers]:
            worker.ready()
        self["laptop"].cut(but_to_ports=[7077])


@contextlib.contextmanager
def open_lab():
    require("machines", "iproute2", "nftables")
    with tempfile.TemporaryDirectory(prefix="isthmus-lab-") as folder, network(list(NAMES)) as hosts:
        made = Lab(Path(folder), hosts)
        try:
            yield made
        finally:
            for machine in made.values():
                machine.power_off()
                # pytest shows this if the test has failed.
                for process in machine.processes:
                    print(f"---- {process.path.name}\n{process.log[-4000:]}")


@pytest.fixture
def lab():
    with open_lab() as made:
        yield made
