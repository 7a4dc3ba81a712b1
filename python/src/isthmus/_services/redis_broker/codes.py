"""The code of an error that Redis has replied. The rest of its text may quote names, and means nothing."""

from __future__ import annotations

import re
from typing import Final

#: After these, the same command may succeed, though nothing is changed on this side.
PASSING: Final = frozenset({
    "BUSY", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "MAXCLIENTS", "MISCONF", "NOREPLICAS", "READONLY",
    "TRYAGAIN", "UNBLOCKED",
})  # fmt: skip

#: redis-py removes the codes for which it has a class. Which ones it has depends on its version.
_CLASSES: Final = {
    "AskError": "ASK",
    "AuthenticationError": "WRONGPASS",
    "AuthenticationWrongNumberOfArgsError": "WRONGPASS",
    "BusyLoadingError": "LOADING",
    "ClusterCrossSlotError": "CROSSSLOT",
    "ClusterDownError": "CLUSTERDOWN",
    "MasterDownError": "MASTERDOWN",
    "MovedError": "MOVED",
    "NoPermissionError": "NOPERM",
    "NoScriptError": "NOSCRIPT",
    "OutOfMemoryError": "OOM",
    "ReadOnlyError": "READONLY",
    "TryAgainError": "TRYAGAIN",
}
#: Errors that Redis gives the general code `ERR`, by their first words.
_UNCODED: Final = {
    "max number of clients": "MAXCLIENTS",
    "Invalid stream ID": "STREAMID",
    "AUTH <password> called": "WRONGPASS",
    "Protocol error: unauthenticated": "NOAUTH",
    "The user executing the script": "NOPERM",
    "ACL failure in script": "NOPERM",
}
#: Redis 6 puts the place in the script first.
_PLACE: Final = re.compile(r"\AError running script \(call to \w+\): (?:@?user_script: ?\d+: )*-?(?:ERR )?")


def code_of(error: Exception) -> str:
    """Such as "NOREPLICAS", also if a command in a script has failed with it. Else its first word."""
    text = _PLACE.sub("", str(error))
    found = (code for words, code in _UNCODED.items() if text.startswith(words))
    return _CLASSES.get(type(error).__name__) or next(found, text.partition(" ")[0])
