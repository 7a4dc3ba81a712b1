"""The one number for everything that running processes exchange.

See "The protocol number" in docs/internals/wire-protocol.md.
"""

from __future__ import annotations

import sys
from typing import Final

# The package sets its version before it imports any of its modules.
_RELEASE: Final[str] = sys.modules["isthmus"].__version__

PROTOCOL_VERSION: Final = 2
#: The field of a hello with the sender's release.
RELEASE_FIELD: Final = {"release": _RELEASE}


def mismatch(peer: str, number: int, release: object, own: str) -> str:
    """The message for a peer with another number. `release` is the peer's, or None if it has named none."""
    # Protocol 1 has no field for the release.
    named = release or ("0.5.0 or earlier" if number == 1 else "of an unknown release")
    return (
        f"{peer} speaks protocol {number} (Isthmus {named}), and {own} speaks protocol {PROTOCOL_VERSION} "
        f"(Isthmus {_RELEASE}): install the same release of Isthmus for both, rebuild Swift programs with "
        "it, and restart them"
    )
