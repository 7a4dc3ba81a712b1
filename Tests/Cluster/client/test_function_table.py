"""Each function of `kit.function_table` gives through each verb what its plain call gives."""

from __future__ import annotations

import pytest
from kit.function_table import check_table, write_table


@pytest.mark.parametrize(
    "place", ["script", *(pytest.param(place, marks=pytest.mark.full) for place in ("module", "notebook"))]
)
@pytest.mark.long_cases("notebook")
def test_each_verb_gives_what_the_plain_call_gives(cluster, tmp_path, place):
    write_table(tmp_path)
    if place == "module":
        cluster.environment["PYTHONPATH"] = str(tmp_path)
    cluster.scheduler()
    cluster.worker(slots=4)
    check_table(place, tmp_path, cluster.address)
