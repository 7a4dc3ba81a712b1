"""Asks an executable for its signatures. docs/internals/swift-signatures.md has the format."""

from __future__ import annotations

import json
import os
import subprocess
from typing import Any, Final

#: An object of the description.
Node = dict[str, Any]

VERSION: Final = 1
#: A program may load a model before it calls `registry.main()`; one that is no registry may never end.
ANSWER_SECONDS: Final = 60
#: So much of the end of standard error is shown, which is where a program says why it stops.
SHOWN_CHARACTERS_MAX: Final = 2_000

_ANSWER: Final = "isthmus signatures: "
_PROBES: Final = "isthmus probes: "


def describe(executable: str) -> Node:
    """The description of a registry. Raises `ValueError`."""
    avoided: list[str] = []
    while True:
        done = _run(executable, avoided)
        if done.returncode == 0 and (answer := _last(_ANSWER, done.stdout)):
            return _parsed(executable, answer)
        trapped = _last(_PROBES, done.stderr)
        if not trapped or trapped in avoided:
            break
        avoided.append(trapped)
    said = "\n".join(line for line in done.stderr.split("\n") if not line.startswith(_PROBES)).strip()
    ending = f"signal {-done.returncode}" if done.returncode < 0 else f"status {done.returncode}"
    raise ValueError(
        f"{executable} ended with {ending}, and did not describe its functions: it has to call "
        "`await registry.main()`, and be built with this version of Isthmus"
        + (f". It said:\n{said[-SHOWN_CHARACTERS_MAX:]}" if said else "")
    )


def _run(executable: str, avoided: list[str]) -> subprocess.CompletedProcess[str]:
    path = os.path.abspath(executable) if os.path.exists(executable) else executable
    try:
        return subprocess.run(
            [path, "--isthmus-signatures", *avoided],
            # The backtrace of a trap takes seconds, and a type may decode its keys in the order of a set.
            env=os.environ | {"SWIFT_BACKTRACE": "enable=no", "SWIFT_DETERMINISTIC_HASHING": "1"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=ANSWER_SECONDS,
            check=False,
        )
    except OSError as error:
        raise ValueError(
            f"{executable} cannot be started: {error.strerror}. Give the path of the built executable, "
            "such as .build/release/Functions"
        ) from None
    except subprocess.TimeoutExpired:
        raise ValueError(
            f"{executable} did not describe its functions within {ANSWER_SECONDS} seconds: it has to call "
            "`await registry.main()` before it does other work"
        ) from None


def _last(mark: str, output: str) -> str:
    # Not `splitlines`, which also splits at characters that JSON leaves in its strings.
    lines = reversed(output.split("\n"))
    return next((line.removeprefix(mark) for line in lines if line.startswith(mark)), "")


def _parsed(executable: str, answer: str) -> Node:
    try:
        description: Node = json.loads(answer)
        version = description["version"]
    except (ValueError, KeyError, TypeError) as error:
        raise ValueError(f"the description that {executable} printed cannot be read: {error!r}") from None
    if version != VERSION:
        raise ValueError(
            f"{executable} describes its functions in version {version}, and this Isthmus reads version "
            f"{VERSION}: use the same release for both"
        )
    return description
