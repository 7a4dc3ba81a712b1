"""Files and flags as people type them, and as other systems hand them over."""

import json
import os
import re
import subprocess
import sys

import pytest
from kit.cluster import BINARY, eventually

import isthmus

SAVED = {
    "crlf": lambda text: text.replace("\n", "\r\n").encode(),
    "bom": lambda text: text.encode("utf-8-sig"),
    "utf-16": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "blanks": lambda text: (" \t\n  " + text.replace(" ", " \t ").replace("\n", "  \n \n")).encode(),
}


def run(*arguments, **options):
    command = [BINARY, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=60, **options)


@pytest.fixture
def keys(tmp_path):
    assert run("keys", "--directory", tmp_path / "keys").returncode == 0
    return tmp_path / "keys"


def ready_line(cluster, name):
    found = eventually(lambda: re.search(r"(?m)^(\{.*)\n", cluster.log(name)), "it is ready")
    return json.loads(found[1])


def serve_a_task(cluster, keys, host="127.0.0.1", *options):
    cluster.scheduler("--listen", f"tcp://{host}:0", "--keys", str(keys), *options)
    (address,) = (one for one in ready_line(cluster, "scheduler")["addresses"] if one.startswith("tcp"))
    assert address.startswith("tcp://127.0.0.1:")
    cluster.worker("--keys", str(keys / "worker.key"), f"--transfer-listen=tcp://{host}:0", address=address)
    with isthmus.Client(address, keys=keys / "client.key") as client:
        return client.submit(pow, 2, 10).result(60)


@pytest.mark.parametrize("way", SAVED)
def test_key_files_read_alike_however_they_were_saved(cluster, keys, way):
    for path in keys.iterdir():
        path.write_bytes(SAVED[way](path.read_text()))
    assert serve_a_task(cluster, keys) == 1024


def test_a_wrong_line_is_named(cluster, keys):
    authorized = keys / "authorized"
    authorized.write_text(authorized.read_text() + "\r\nclient short ada\r\n")
    done = run("scheduler", "--directory", cluster.directory, "--listen", "tcp://127.0.0.1:0", "--keys", keys)
    assert done.returncode == 1
    assert f"{authorized}, line 6:" in done.stderr


@pytest.mark.parametrize("way", SAVED)
def test_the_line_of_a_short_token_is_named_however_the_file_was_saved(tmp_path, way):
    file = tmp_path / "token"
    file.touch(mode=0o600)
    file.write_bytes(SAVED[way]("a" * 64 + "\nshort\n"))
    done = run("status", "--control", "https://127.0.0.1:1", "--token-file", file)
    assert f"{file}, line {4 if way == 'blanks' else 2}: the token is shorter" in done.stderr


def test_a_volume_may_have_the_bits_of_a_group_of_the_process(cluster, keys, tmp_path):
    state = tmp_path / "state"
    state.mkdir()
    state.chmod(0o2770)
    for path in keys.iterdir():
        path.chmod(0o440)
    assert serve_a_task(cluster, keys, "127.0.0.1", "--state", str(state)) == 1024


@pytest.mark.needs("root")
def test_the_bits_of_another_group_are_refused(cluster, keys, tmp_path):
    state = tmp_path / "state"
    state.mkdir()
    for path, mode in ((state, 0o770), (keys / "client.key", 0o640), (keys / "worker.key", 0o640)):
        os.chown(path, -1, max(os.getegid(), *os.getgroups(), 0) + 1)
        path.chmod(mode)
    assert (
        "other users can change"
        in run("scheduler", "--directory", cluster.directory, "--state", state).stderr
    )
    assert "chmod 600" in run("worker", "--connect=tcp://127.0.0.1:1", "--keys", keys / "worker.key").stderr
    with pytest.raises(isthmus.ClusterError, match="chmod 600"):
        isthmus.Client("tcp://127.0.0.1:1", keys=keys / "client.key")


def test_a_host_name_can_be_listened_at(cluster, keys):
    assert serve_a_task(cluster, keys, "localhost") == 1024


def test_a_tilde_is_the_home_folder(tmp_path):
    done = run("keys", "--directory=~/k", cwd=tmp_path, env=os.environ | {"HOME": str(tmp_path / "home")})
    assert done.returncode == 0, done.stderr
    assert (tmp_path / "home" / "k" / "client.key").exists()
    assert not (tmp_path / "~").exists()


def test_state_that_is_in_a_folder_named_tilde_stays_in_use(cluster, tmp_path):
    (tmp_path / "~" / "state").mkdir(parents=True, mode=0o700)
    prefix = ("env", "-C", str(tmp_path), f"HOME={tmp_path / 'home'}")
    cluster.start("one", "scheduler", "--directory", str(cluster.directory), "--state=~/state", prefix=prefix)
    ready_line(cluster, "one")
    assert (tmp_path / "~" / "state" / "segment-1").exists()


def test_commas_separate_labels_but_a_value_may_be_a_list(cluster):
    cluster.scheduler()
    cluster.worker("--label", "zone=a,disk=ssd, cards=x,y")
    options = cluster.client().options(affinity={"zone": "a", "disk": "ssd", "cards": "x,y"})
    assert options.submit(pow, 2, 10).result(60) == 1024


@pytest.mark.parametrize(("text", "count"), [("2gb", 2 * 10**9), ("2G", 2 * 10**9), (".5 gi", 2**29)])
def test_a_size_means_the_same_in_the_command_and_in_python(cluster, text, count):
    cluster.scheduler()
    cluster.worker("--resource", f"memory={text}")
    (node,) = cluster.nodes()
    assert {each["name"]: each["offered"] for each in node["resources"]}["memory"] == count
    client = cluster.client()
    assert client.options(resources={"memory": text}).submit(pow, 2, 10).result(60) == 1024


def test_a_worker_offers_the_memory_of_its_machine():
    with isthmus.Client(slots=1) as client:
        assert client.options(resources={"memory": "100MB"}).submit(pow, 2, 10).result(60) == 1024
        assert "of memory" in str(client.options(resources={"memory": "90TB"}).submit(int).exception(60))


@pytest.mark.parametrize(("address", "cause"), [("spark", "spark"), ("futures?slotts=2", "slotts")])
def test_a_wrong_backend_is_raised_by_the_client(address, cause):
    with pytest.raises(isthmus.ClusterError, match=rf"(?s)isthmus.backend_worker: .*{cause}"):
        isthmus.Client(slots=1, backends=[address])


def test_a_cluster_with_a_wrong_backend_prints_no_ready_line(cluster):
    done = run("up", "--directory", cluster.directory, "--python", sys.executable, "--backend", "spark")
    assert (done.returncode, done.stdout) == (1, "")
    assert "spark cannot be offered" in done.stderr


def test_quiet_backends_say_only_why_they_give_up(cluster):
    """A Swift program shares its standard error with its embedded cluster."""
    cluster.environment = {"ISTHMUS_QUIET_BACKENDS": "1", "ISTHMUS_LOG": "warning"}
    arguments = ("up", "--directory", str(cluster.directory), "--python", sys.executable, "--slots", "1")
    done = run(*arguments, "--backend", "spark", env=os.environ | cluster.environment)
    assert re.search(r"cannot be offered: isthmus.backend_worker: .*spark", done.stderr)
    cluster.start("up", *arguments, "--backend", "futures?slots=1")
    ready_line(cluster, "up")
    assert cluster.client().options(backend="futures", fallback=False).submit(pow, 2, 10).result(60) == 1024
    # The scheduler itself warns if the backend is slow to start.
    assert len([line for line in cluster.log("up").splitlines() if "a backend is away" not in line]) == 1
