"""The committed gRPC code was generated from the committed .proto files.

The test compares hashes, because building the generator takes minutes.
"""

from __future__ import annotations

import hashlib
from pathlib import Path

API = Path(__file__).resolve().parents[2] / "Sources" / "Operations" / "ControlAPI"


def test_generated_code_matches_the_protos() -> None:
    lines = (API / "Generated" / "protos.sha256").read_text().splitlines()
    recorded = {name: digest for digest, name in map(str.split, lines)}
    found = {
        str(path.relative_to(API / "Protos")): hashlib.sha256(path.read_bytes()).hexdigest()
        for path in (API / "Protos").rglob("*.proto")
    }
    assert found == recorded, "a .proto has changed: run `make proto` and commit what it writes"
