"""A new leader knows which results were dropped before it, and which keys were revoked."""

import shutil

import pytest
from kit.cluster import DEADLINE_SECONDS, STORED, eventually
from write_counts import drop_a_result_and_revoke_a_key, listening

import isthmus

OLD_KEY = "lists revoked keys, which stay refused"


def adds_a_snapshot(cluster, client):
    """The next leader then reads the counts and the keys from the snapshot."""
    client.submit(len, bytes(900_000)).result(DEADLINE_SECONDS)
    return not (cluster.directory / "state/segment-1").exists()


@pytest.mark.parametrize("version", [None, "1"])
def test_a_new_leader_warns_of_a_dropped_session_and_of_a_revoked_key(cluster, version):
    state = cluster.directory / "state"
    if version:
        shutil.copytree(STORED / "counts" / version, state)
        state.chmod(0o700)
        revoked = (state / "revoked").read_text()
    else:
        revoked = drop_a_result_and_revoke_a_key(cluster, state) + "\n"
    keys = cluster.make_keys()
    current = (keys / "authorized").read_text()
    for authorized in (current, current + revoked):
        (keys / "authorized").write_text(authorized)
        cluster.scheduler("--state", str(state), "--results-expiry", "never", *listening(keys))
        cluster.worker()
        with isthmus.Client(cluster.address) as client:
            with pytest.raises(isthmus.ServiceError, match="no longer keeps 1 of its tasks"):
                client.attach("night")
            kept = client.attach("night", skip_missing=True)
            assert len(kept) == 2
            if version is None and authorized == current:
                eventually(lambda: adds_a_snapshot(cluster, client), "a snapshot is taken")
        eventually(lambda: "scheduler leads" in cluster.log("scheduler"), "the scheduler leads")
        warnings = [line for line in cluster.log("scheduler").splitlines() if OLD_KEY in line]
        assert ["guest" in line for line in warnings] == ([] if authorized == current else [True])
        cluster.kill("scheduler")
        cluster.kill("worker")
