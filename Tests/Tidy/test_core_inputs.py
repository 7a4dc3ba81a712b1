"""A server changes a core only through `absorb`, `decide` and the methods that are listed here.

Any other input is an event, so that observers and the simulator's coverage see it. See
docs/internals/architecture.md.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

SOURCES = Path(__file__).resolve().parents[2] / "Sources"

#: The state machines, with their modules.
CORES = {
    "Scheduler": "SchedulerCore",
    "WorkerStateMachine": "WorkerCore",
    "Session": "SessionCore",
    "Gossip": "GossipCore",
    "Store": "ObjectCore",
    "Directory": "ObjectCore",
    "Scaler": "ScalingCore",
    "CacheNode": "CacheCore",
    "CacheMaster": "CacheCore",
}
#: Inputs whose caller needs an answer at once. An overloaded name is listed once for each method.
WITH_RESULT = {
    "Scheduler": "openSession openWorker submit put admitPut refuse awaitUpload finish finishInside adopt "
    "retireRefinements withdraw takeArrivalsAtGates noteLack move handOver letWorkerGather finishDirect",
    "WorkerStateMachine": "addFunction admit admit finish",
}
#: Inputs that contain an array, and the copy of an outcome, which is larger than an event may be.
WITHOUT_RESULT = {"Scheduler": "refine expect replay finish"}


def members(core: str) -> str:
    """The declaration of the type and its extensions."""
    text = "\n".join(path.read_text() for path in sorted(SOURCES.glob(f"*/{CORES[core]}/**/*.swift")))
    return "\n".join(
        re.findall(rf"^(?:\w+ )?(?:struct|extension) {core}\b.*?^}}", text, re.MULTILINE | re.DOTALL)
    )


@pytest.mark.parametrize("core", CORES)
def test_other_inputs_are_events(core: str) -> None:
    methods = re.findall(r"\bpackage mutating func (\w+)([^{]*)", members(core))
    with_result = [name for name, signature in methods if "->" in signature]
    without_result = [name for name, signature in methods if "->" not in signature]
    assert sorted(with_result) == sorted(WITH_RESULT.get(core, "").split())
    assert sorted(without_result) == sorted(["absorb", "decide", *WITHOUT_RESULT.get(core, "").split()])


@pytest.mark.parametrize("core", CORES)
def test_a_server_sets_no_variable(core: str) -> None:
    # The opening brace of a computed property comes before any `=`.
    assert not re.findall(r"^    package var \w+[^{\n]*(?:=.*)?$", members(core), re.MULTILINE)
