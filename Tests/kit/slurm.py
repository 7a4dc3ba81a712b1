"""A private Slurm with one node, in namespaces of its own whose network has only the loopback device."""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from kit.cluster import ROOT, eventually
from kit.needs import require

FILES = ROOT / ".venv" / "slurm" / "usr"

CONFIGURATION = """
ClusterName=test
SlurmctldHost=localhost(127.0.0.1)
SlurmUser=root
AuthType=auth/none
CredType=cred/none
PluginDir={plugins}
StateSaveLocation={folder}
SlurmdSpoolDir={folder}
SlurmctldPidFile={folder}/slurmctld.pid
SlurmdPidFile={folder}/slurmd.pid
MailProg=/bin/true
MessageTimeout=60
ProctrackType=proctrack/linuxproc
SelectType=select/cons_tres
DefMemPerCPU=500
SchedulerParameters=batch_sched_delay=0,sched_interval=1
SlurmdParameters=config_overrides
ReturnToService=2
GresTypes=gpu,shard
NodeName=localhost NodeAddr=127.0.0.1 CPUs=8 RealMemory=8000 Gres=gpu:1,shard:4
PartitionName=main Nodes=localhost Default=YES
"""

# Slurm resolves no IPv4 address while 127.0.0.1 is the only one. The daemons read generic resources only
# under their own names, to which Debian adds a suffix.
DAEMONS = """
ip link set lo up && ip address add 127.0.0.2/8 dev lo && hostname localhost || exit
(exec -a slurmctld "$0"/slurmctld* -D) &
until sinfo; do sleep 0.1; done
(exec -a slurmd "$0"/slurmd* -D -d "$0"/slurmstepd*) &
echo started
wait
"""


@contextlib.contextmanager
def running_slurm(folder: Path) -> Iterator[tuple[str, ...]]:
    """Yields the prefix with which a command reaches it."""
    # Its daemons call setgroups, which `unshare -r` forbids.
    require("slurm", "root", "namespaces", "iproute2")
    (plugins,) = FILES.glob("lib/*/slurm-wlm")
    (folder / "slurm.conf").write_text(CONFIGURATION.format(plugins=plugins, folder=folder))
    # Any device file can stand for a GPU.
    (folder / "gres.conf").write_text("Name=gpu File=/dev/null\nName=shard Count=4\n")
    environment = ("env", f"SLURM_CONF={folder}/slurm.conf", f"LD_LIBRARY_PATH={plugins}")
    environment += (f"PATH={FILES}/bin:{os.environ['PATH']}",)
    # All daemons and jobs end with the first process of the namespace.
    apart = ("unshare", "--net", "--uts", "--pid", "--mount-proc", "--kill-child")
    command, log = [*environment, *apart, "bash", "-c", DAEMONS, str(FILES / "sbin")], folder / "log"
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as holder:
        try:
            eventually(lambda: "started" in log.read_text().splitlines(), "Slurm starts")
            prefix = ("nsenter", f"--target={holder.pid}", "--net", "--uts", *environment)
            eventually(lambda: b"idle " in subprocess.check_output([*prefix, "sinfo"]), "its node is idle")
            yield prefix
        finally:
            holder.kill()
            print(log.read_text()[-4000:])
