"""Keys are added and revoked while the scheduler runs, and only their holders notice."""

from __future__ import annotations

import os
import shutil
import stat
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cluster_tasks as tasks
import pytest
import zmq
from kit.cluster import BINARY, DEADLINE_SECONDS, eventually
from kit.network import Network
from kit.ports import free_port
from kit.state import lines

import isthmus


def edit(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [BINARY, "keys", "--directory", folder, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=DEADLINE_SECONDS)


def connect(network: Network, name: str) -> isthmus.Client:
    client = isthmus.Client(network.address, keys=network.cluster.directory / "keys" / f"{name}.key")
    network.cluster.clients.append(client)
    return client


def await_log(network: Network, words: str) -> None:
    eventually(lambda: words in network.cluster.log("scheduler"), f"the scheduler says {words}")


@pytest.mark.parametrize("is_durable", [False, pytest.param(True, marks=pytest.mark.long)])
def test_only_the_holders_of_revoked_keys_are_disturbed(cluster, is_durable):
    folder, keys = cluster.directory, cluster.directory / "keys"
    network = Network.start(cluster, own=("--state", str(folder / "state")) if is_durable else ())
    network.workers("stays")
    assert edit(keys, "--add", "guest").returncode == 0
    assert edit(keys, "--add", "spot", "--role", "worker").returncode == 0
    await_log(network, "spot")
    cluster.worker("--keys", str(keys / "spot.key"), name="spot", address=network.address)
    own, guest, gate = connect(network, "client"), connect(network, "guest"), folder / "gate"
    logs = [folder / "first", folder / "second"]
    running = [own.submit(tasks.append_and_wait, str(log), str(gate)) for log in logs]
    eventually(lambda: all(map(lines, logs)), "each worker runs a task")
    assert guest.lock("held").acquire(timeout=DEADLINE_SECONDS)
    waiting = guest.submit(tasks.double, 1)

    cluster.expected_dead.add("spot")
    assert "Revoked guest" in edit(keys, "--revoke", "guest").stdout
    assert "gossip" in edit(keys, "--revoke", "spot").stdout
    with pytest.raises(isthmus.SessionRefused, match="revoked"):
        waiting.result(DEADLINE_SECONDS)
    assert cluster.processes["spot"].wait(DEADLINE_SECONDS) == 1
    assert "revoked" in cluster.log("spot")
    with pytest.raises(isthmus.SessionRefused, match="does not accept"):
        connect(network, "guest")

    gate.touch()
    assert [future.result(DEADLINE_SECONDS) for future in running] == ["done", "done"]
    assert sorted(len(lines(log)) for log in logs) == [1, 2]
    assert own.lock("held").acquire(timeout=DEADLINE_SECONDS)
    assert "connection to the scheduler is gone" not in cluster.log("stays")


def test_a_key_stays_revoked_with_a_standby_that_has_the_old_list(cluster, redis):
    keys = cluster.make_keys()
    assert edit(keys, "--add", "guest").returncode == 0
    old_keys = shutil.copytree(keys, cluster.directory / "old")
    addresses = {name: f"tcp://127.0.0.1:{free_port()}" for name in ("leader", "standby")}
    for name, folder, sign in (("leader", keys, "scheduler leads"), ("standby", old_keys, "listens")):
        cluster.start(
            name, "scheduler", "--directory", str(cluster.directory / name), "--listen", addresses[name],
            "--keys", str(folder), "--state", redis,
        )  # fmt: skip
        eventually(lambda name=name, sign=sign: sign in cluster.log(name), f"the {name} is ready")
    assert "Revoked guest" in edit(keys, "--revoke", "guest").stdout
    cluster.kill("leader")
    eventually(lambda: "scheduler leads" in cluster.log("standby"), "the standby leads")
    isthmus.Client(addresses["standby"], keys=keys / "client.key").shutdown()
    with pytest.raises(isthmus.SessionRefused, match="does not accept"):
        isthmus.Client(addresses["standby"], keys=keys / "guest.key")

    with_guest = (old_keys / "authorized").read_text()
    for changes, text in enumerate([(keys / "authorized").read_text(), with_guest], 1):
        (old_keys / "authorized").write_text(text)
        eventually(lambda n=changes: cluster.log("standby").count("keys has changed") == n, "it has the list")
    isthmus.Client(addresses["standby"], keys=keys / "guest.key").shutdown()


def test_a_connection_without_a_session_ends_with_its_key(cluster):
    network, keys = Network.start(cluster), cluster.directory / "keys"
    values = dict(line.encode().split() for line in (keys / "client.key").read_text().splitlines())
    with zmq.Context() as context, context.socket(zmq.DEALER) as peer:
        peer.linger, peer.curve_serverkey = 0, values[b"scheduler"]
        peer.curve_publickey, peer.curve_secretkey = values[b"public"], values[b"secret"]
        with peer.get_monitor_socket(zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED) as events:
            peer.connect(network.address)
            assert events.poll(DEADLINE_SECONDS * 1_000)
            events.recv_multipart()
            assert edit(keys, "--revoke", "client").returncode == 0
            assert events.poll(DEADLINE_SECONDS * 1_000)
            peer.disable_monitor()


def test_a_list_that_is_not_whole_changes_nothing(cluster):
    network, keys = Network.start(cluster), cluster.directory / "keys"
    listed, client = keys / "authorized", connect(network, "client")
    assert edit(keys, "--add", "late").returncode == 0
    await_log(network, "added=late")
    late, whole = connect(network, "late"), listed.read_text()
    other = shutil.copytree(keys, cluster.directory / "other")
    assert edit(other, "--add", "stranger").returncode == 0
    shutil.copy(other / "stranger.key", keys)
    with_stranger = (other / "authorized").read_text()
    for damage, words in [
        (lambda: listed.write_text(""), "has no key"),
        (lambda: listed.write_text(whole[: whole.index(" worker\n") + 3]), "ends in the middle of line 3"),
        (lambda: listed.write_text(with_stranger + "client\n"), "line 7: this is not"),
        (listed.unlink, "No such file"),
    ]:
        damage()
        await_log(network, words)
        late.queue("alive").put(1).result(DEADLINE_SECONDS)
        with pytest.raises(isthmus.SessionRefused, match="does not accept"):
            connect(network, "stranger")
    assert connect(network, "late").is_open

    # An editor renames one key, deletes the last line, and writes no line end.
    listed.touch(0o600)
    listed.write_text("\n".join(whole.splitlines()[:-1]).replace(" client\n", " renamed\n"))
    eventually(lambda: not late.is_open, "the deleted key is revoked")
    assert client.queue("alive").get(timeout=DEADLINE_SECONDS).value == 1


#: A user and a group that this process is not.
SERVICE = 54_321


def give_away(keys: Path, user: int, mode: int) -> None:
    for path in keys.iterdir():
        os.chown(path, user, SERVICE)
        path.chmod(mode)
    os.chown(keys, user, SERVICE)
    keys.chmod(0o750)


def access_of(*paths: Path) -> set[tuple[int, int, int]]:
    return {(one.st_uid, one.st_gid, stat.S_IMODE(one.st_mode)) for one in map(Path.stat, paths)}


@pytest.mark.needs("root")
def test_root_revokes_a_key_of_a_scheduler_that_reads_through_its_group(cluster):
    keys, home = cluster.make_keys(), cluster.directory / "home"
    guest = shutil.copy(keys / "client.key", cluster.directory)
    give_away(keys, 0, 0o640)
    home.mkdir(0o700)
    os.chown(home, SERVICE, SERVICE)
    cluster.directory.chmod(0o755)
    # The user changes only after the program is open, because the checkout may be private.
    as_service = f"""if True:
        import os, sys
        program = os.open(sys.argv[1], os.O_RDONLY)
        os.setgroups([]), os.setgid({SERVICE}), os.setuid({SERVICE})
        os.execve(program, sys.argv[1:], os.environ)
    """
    arguments = ("--directory", str(home), "--listen", "tcp://127.0.0.1:0", "--keys", str(keys))
    cluster.start("scheduler", "scheduler", *arguments, prefix=(sys.executable, "-c", as_service))
    address = cluster.ready("scheduler")["addresses"][-1]

    assert "admits late" in edit(keys, "--add", "late").stdout
    cluster.clients.append(isthmus.Client(address, keys=keys / "late.key"))
    assert "Revoked client" in edit(keys, "--revoke", "client").stdout
    with pytest.raises(isthmus.SessionRefused, match="does not accept"):
        isthmus.Client(address, keys=guest)
    assert access_of(keys / "authorized") == {(0, SERVICE, 0o640)}

    (keys / "authorized").chmod(0o600)
    done = edit(keys, "--revoke", "late")
    assert (done.returncode, "Revoked" in done.stdout) == (1, False)
    assert "late can still connect" in done.stderr
    eventually(lambda: "Permission denied" in cluster.log("scheduler"), "the scheduler says why")


@pytest.mark.needs("root")
@pytest.mark.parametrize(("user", "mode"), [(0, 0o440), (SERVICE, 0o600)])
def test_owner_group_and_mode_stay(cluster, user, mode):
    keys = cluster.make_keys()
    files = [keys / name for name in ("authorized", "scheduler.key", "worker.key")]
    for path in files:
        path.write_text(
            "".join(f"{line}\n" for line in path.read_text().splitlines() if "gossip " not in line)
        )
    give_away(keys, user, mode)
    for arguments in [("--add-gossip",), ("--add", "spot", "--role", "worker"), ("--revoke", "client")]:
        done = edit(keys, *arguments)
        assert done.returncode == 0, done.stderr
        assert access_of(*files) == {(user, SERVICE, mode)}
    files[0].chmod(0o644)
    assert "chmod o= it" in edit(keys, "--revoke", "spot").stderr


def test_a_linked_list_stays_linked_and_nothing_is_claimed_without_a_scheduler(cluster):
    keys, shared = cluster.make_keys(), cluster.directory / "shared"
    (keys / "authorized").rename(shared)
    (keys / "authorized").symlink_to(shared)
    done = edit(keys, "--revoke", "client")
    assert (done.returncode, "Revoked" in done.stdout) == (0, False)
    assert "No scheduler has confirmed" in done.stdout
    assert (keys / "authorized").is_symlink()
    assert "client" not in shared.read_text()


def test_editors_take_turns_and_refuse_mistakes(cluster):
    keys, names = cluster.make_keys(), [f"team-{number}" for number in range(6)]
    with ThreadPoolExecutor(len(names)) as threads:
        assert {done.returncode for done in threads.map(lambda name: edit(keys, "--add", name), names)} == {0}
    before = {path: path.read_bytes() for path in keys.iterdir()}
    assert set(names) < set(lines(keys / "authorized"))
    assert {stat.S_IMODE(path.stat().st_mode) for path in before} == {0o600}
    for arguments, words in [
        (("--add", "team-0"), "has a key named team-0"),
        (("--add", "scheduler"), "never overwritten"),
        (("--add", "../outside"), "letters"),
        (("--add", "new", "--role", "scheduler"), "client, worker or operator"),
        (("--revoke", "taem-0"), "team-0, team-1"),
        (("--revoke", "team-0", "--add", "new"), "only one"),
    ]:
        done = edit(keys, *arguments)
        assert done.returncode != 0
        assert words in done.stderr
    assert before == {path: path.read_bytes() for path in keys.iterdir()}
