"""Writes a journal with forgotten options to `stored/options/1`, which test_upgrade.py reads.

Run `PYTHONPATH=Tests python Tests/Cluster/support/write_options.py`.
"""

from __future__ import annotations

import os
import platform
from unittest import mock

from kit.cluster import STORED, temporary_cluster

import isthmus
from isthmus._base import limits

OPTIONS = STORED / "options"


def main() -> None:
    state = OPTIONS / "1"
    state.mkdir(parents=True, mode=0o700)
    with (
        mock.patch.object(platform, "node", return_value="host"),
        mock.patch.dict(os.environ, LOGNAME="user"),
        mock.patch.multiple(limits, OPTION_SETS_KEPT_MAX=1, DEFINITION_NUMBER_MAX=2),
        temporary_cluster() as cluster,
    ):
        cluster.scheduler("--state", str(state))
        with cluster.client() as client, client.detached("requests") as batch:
            for number, name in enumerate(["one", "two", "three"]):
                batch.options(name=name).submit(isthmus.swift("add1"), number)
    (state / "pid").unlink()


if __name__ == "__main__":
    main()
