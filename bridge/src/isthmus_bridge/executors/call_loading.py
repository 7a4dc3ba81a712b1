"""Loads the function and the arguments of a task in an executor, and says why that has failed."""

from __future__ import annotations

import struct
from typing import TYPE_CHECKING, Any

import _isthmus
from isthmus_bridge import cancellation
from isthmus_bridge.pickles.namespaces import loading
from isthmus_bridge.runtime import stale_imports
from isthmus_bridge.tasks import calls, endings
from isthmus_bridge.tasks.endings import OutcomeError

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["load_again", "load_call"]


def load_call(
    functions: calls.Functions,
    session: int,
    function: int,
    arguments: calls.Payload,
    dependencies: Sequence[calls.Payload],
) -> tuple[Any, Sequence[Any], dict[str, Any]]:
    """The function, the arguments and the keywords of a call."""
    is_first = function and (session, function) not in functions.loaded
    call = functions.load(session, function) if function else None
    try:
        carried, args, kwargs = calls.load_arguments(
            session, arguments, dependencies, with_callable=not function
        )
    finally:
        # The rate of a job counts from here. The arguments of a first call may import modules too.
        if is_first:
            _isthmus.loaded(struct.pack(">QQ", session, function))
    if loading.found:
        functions.share()
    return call if function else carried, args, kwargs


def load_again(
    functions: calls.Functions,
    error: BaseException,
    session: int,
    function: int,
    arguments: calls.Payload,
    dependencies: Sequence[calls.Payload],
) -> tuple[Any, Sequence[Any], dict[str, Any]]:
    """Load a call that has failed only because the import system was out of date, or else end it."""
    functions.drop_found()
    if not stale_imports.may_load_now(error):
        raise _loading_failed(error) from error
    try:
        return load_call(functions, session, function, arguments, dependencies)
    except (cancellation.TaskCancelled, KeyboardInterrupt):
        raise
    except BaseException as again:
        raise _loading_failed(again) from again


def _loading_failed(error: BaseException) -> OutcomeError:
    if isinstance(error, calls.FunctionError):
        return OutcomeError(endings.FUNCTION_NOT_LOADABLE, error)
    if isinstance(error, calls.ArgumentsError):
        return OutcomeError(endings.ARGUMENTS_NOT_LOADABLE, error)
    told = calls.ArgumentsError(calls.loading_failed("the arguments", error))
    told.__cause__ = error
    return OutcomeError(endings.ARGUMENTS_NOT_LOADABLE, told)
