"""Makes an exception of what Swift has thrown in a closure or in the body of `with`.

The Python exception of the first failed call, or of one of the last 8, comes back as the original object.
`CancellationError` in `with`, and any error in a closure whose call is cancelled, becomes `TaskCancelled`.
Other errors become `SwiftError`, an `Exception` with the error's text and `swift_type`.
"""

from __future__ import annotations

from typing import Any

import _isthmus
from isthmus_bridge.cancellation import TaskCancelled
from isthmus_bridge.executors.objects import scopes
from isthmus_bridge.executors.objects.limits import RAISED_KEPT_MAX

from ...base.exceptions import IsthmusError


class SwiftError(IsthmusError):
    """An error of Swift, with its text."""

    swift_type = ""
    swift_callback = 0
    """By this, Swift finds the original error if Python does not catch this one."""


def remember(error: BaseException, scope: scopes.Scope) -> None:
    """The running task, a call in this scope, ends with this exception."""
    if (attempt := _isthmus.running()) is None:
        return
    # It may pass through the Swift code of each block around it, and come back.
    for raised in [block.raised for block in scope.chain()[:-1]]:
        raised[f"{attempt[0]:016x}-{attempt[1]}"] = error
        if len(raised) > RAISED_KEPT_MAX + 1:
            # The first one stays, because a task group of Swift throws that.
            del raised[list(raised)[1]]


def exception(kind: str, *parts: Any) -> BaseException:
    """The exception for a description by `PythonFunction.told`."""
    if kind == "cancelled":
        return TaskCancelled()
    if kind == "raise":
        made = parts[0]() if isinstance(parts[0], type) and issubclass(parts[0], BaseException) else parts[0]
        return made if isinstance(made, BaseException) else TypeError(f"{made!r} is not an exception")
    swift_type, text, callback, task = parts
    for scope in scopes.present().chain():
        if task in scope.raised:
            return scope.raised[task]
    error = SwiftError(text)
    error.swift_type, error.swift_callback = swift_type, callback
    return error
