"""Finds code of a job that would run too early if the job gave up its process.

Giving up the process raises an exception at the wait. It would leave `with` blocks and run `finally` blocks
and bare handlers, while the step still needs what they remove. The bytecode says whether there are any. The
source cannot, because a job keeps its function when the script is edited.
"""

from __future__ import annotations

import dis
import functools
import gc
import inspect
import sys
from collections.abc import Iterator
from itertools import pairwise
from types import AsyncGeneratorType, CodeType, FrameType, GeneratorType
from typing import Any, Final

#: The attribute in which each kind of generator has its frame.
FRAMES: Final[dict[type, str]] = {GeneratorType: "gi_frame", AsyncGeneratorType: "ag_frame"}
#: The handlers of these packages are made for such an exception.
_MACHINERY: Final = ("isthmus", "isthmus_bridge", "asyncio")
_CODES_KEPT_MAX: Final = 256
#: They raise the exception again.
_RAISING: Final = ("RERAISE", "END_ASYNC_FOR", "CLEANUP_THROW")
#: The compiler's own handlers consist of these, which touch nothing but the frame.
_HARMLESS: Final = frozenset({
    "PUSH_EXC_INFO", "POP_EXCEPT", "POP_TOP", "DUP_TOP", "COPY", "SWAP", "NOP", "NOT_TAKEN", "EXTENDED_ARG",
    "LOAD_CONST", "STORE_FAST", "STORE_FAST_STORE_FAST", "DELETE_FAST", "CALL_INTRINSIC_1", "CHECK_EXC_MATCH",
})  # fmt: skip
_NAMING: Final = ("LOAD_GLOBAL", "LOAD_NAME", "LOAD_DEREF", "LOAD_FAST")
#: They jump to the next `except` clause if the exception does not match.
_MATCHING: Final = ("JUMP_IF_NOT_EXC_MATCH", "POP_JUMP_FORWARD_IF_FALSE", "POP_JUMP_IF_FALSE")
_LOCKING: Final = ("acquire", "release")
_GIVING_LOCALS: Final = frozenset({"locals", "vars"})
#: These types hide the coroutine or the generator that they run.
_WRAPPERS: Final = ("coroutine_wrapper", "async_generator_asend", "async_generator_athrow", "anext_awaitable")


def place(loop: Any) -> str | None:
    """The file and line at which this thread or a task of `loop` waits inside such code, if there is one."""
    own = ((frame, collects) for frame, collects in _frames(loop) if not is_machinery(_module(frame)))
    found = next((frame for frame, collects in own if collects or has_cleanup(frame)), None)
    return found and f"{found.f_code.co_filename}:{found.f_lineno}"


def place_before_release(loop: Any) -> str | None:
    """The file and line of a wait between `acquire` and `release`. The next attempt would wait for ever."""
    for frame, _ in _frames(loop):
        code = frame.f_code
        if is_machinery(_module(frame)) or not set(_LOCKING).issubset(code.co_names):
            continue
        passed = (one for one in _decoded(code)[0] if one.offset <= frame.f_lasti)
        calls = [one.argval for one in passed if one.opcode in dis.hasname and one.argval in _LOCKING]
        if calls[-1:] == ["acquire"]:
            return f"{code.co_filename}:{frame.f_lineno}"
    return None


def values_of_job(loop: Any) -> list[object]:
    """The values of the user's variables in this thread and in the tasks of `loop`."""
    own = (frame for frame, _ in _frames(loop) if not is_machinery(_module(frame)))
    return [value for frame in own for value in _variables(frame).values()]


def _variables(frame: FrameType) -> dict[str, object]:
    """Raises `LookupError` if the frame's function would notice that they are read."""
    code = frame.f_code
    if sys.version_info >= (3, 13) or not code.co_flags & inspect.CO_OPTIMIZED:
        return dict(frame.f_locals)
    # These versions copy the variables into a dictionary of the frame, which `locals` also returns.
    if not _GIVING_LOCALS.isdisjoint(code.co_names):
        for one, following in pairwise(_decoded(code)[0]):
            if one.opname == "LOAD_GLOBAL" and one.argval in _GIVING_LOCALS and "CALL" in following.opname:
                raise LookupError(f"{code.co_name} calls {one.argval}()")
    shared = frame.f_locals
    copy = dict(shared)
    # It would delay the finalizer of a variable that the job drops later. A debugger and `exec` write to it.
    if sys.gettrace() is None and {"exec", "eval"}.isdisjoint(code.co_names):
        shared.clear()
    return copy


def is_machinery(module: object) -> bool:
    """Whether the module with this name is made for the end of an attempt."""
    return str(module).partition(".")[0] in _MACHINERY


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _frames(loop: Any) -> Iterator[tuple[FrameType, bool]]:
    """Each frame, and whether it would take the exception of another task for its end, and go on."""
    frame: FrameType | None = sys._getframe()
    while frame is not None and not _module(frame).startswith("isthmus_bridge.executors."):
        yield frame, False
        frame = frame.f_back
    if loop is None:
        return
    import asyncio

    for task in asyncio.all_tasks(loop) - {asyncio.current_task(loop)}:
        frames = list(_awaiting_frames(task.get_coro()))
        waits = any(one.f_code is asyncio.wait.__code__ for one in frames)
        for one in frames:
            # The keywords of a call, here of `gather`, are a constant.
            keywords = (names for names in one.f_code.co_consts if isinstance(names, tuple))
            yield one, waits or any("return_exceptions" in names for names in keywords)


def _awaiting_frames(awaited: object) -> Iterator[FrameType]:
    if type(awaited).__name__ in _WRAPPERS:
        for inner in gc.get_referents(awaited):
            yield from _awaiting_frames(inner)
    for own, following in ("cr_frame", "cr_await"), ("gi_frame", "gi_yieldfrom"), ("ag_frame", "ag_await"):
        if (frame := getattr(awaited, own, None)) is not None:
            yield frame
            yield from _awaiting_frames(getattr(awaited, following))


@functools.lru_cache(_CODES_KEPT_MAX)
def _decoded(code: CodeType) -> tuple[list[dis.Instruction], list[tuple[int, int, int]]]:
    """The instructions, and for each handler the start and the end of what it covers, and its own start."""
    instructions = list(dis.get_instructions(code))
    entries = getattr(dis.Bytecode(code), "exception_entries", None)
    if entries is not None:
        return instructions, [(entry.start, entry.end, entry.target) for entry in entries]
    # Python 3.10 has no table. A handler comes after its block, and also after the block's `else`.
    setups = [one for one in instructions if one.opname.startswith("SETUP_") and one.opcode in dis.hasjrel]
    return instructions, [(one.offset, one.argval, one.argval) for one in setups]


def has_cleanup(frame: FrameType) -> bool:
    """Whether the frame is paused inside such code."""
    instructions, handlers = _decoded(frame.f_code)
    raising, seen = [frame.f_lasti], set()
    while raising:
        offset = raising.pop()
        for start, end, target in handlers:
            if start <= offset < end and target not in seen:
                seen.add(target)
                again = _passes(frame, instructions, target)
                if again is None:
                    return True
                raising.append(again)
    return False


def _passes(frame: FrameType, instructions: list[dis.Instruction], start: int) -> int | None:
    """The offset at which a handler raises the exception again. None if it might do anything else first."""
    loaded: list[object] = []
    for one in instructions:
        if one.offset < start or one.opname in _HARMLESS:
            continue
        if one.opname in _RAISING:
            return None if loaded else one.offset
        if one.opname in _MATCHING and len(loaded) == 1 and _is_narrow(loaded.pop()):
            start = one.argval
        elif not _load(frame, one, loaded):
            return None
    return None


def _load(frame: FrameType, one: dis.Instruction, loaded: list[object]) -> bool:
    """Evaluate a part of the expression after `except`. Returns False if it is none that is understood."""
    try:
        if one.opname.startswith(_NAMING):
            scopes = [] if one.opname == "LOAD_GLOBAL" else [_variables(frame)]
            scopes += frame.f_globals, frame.f_builtins
            loaded.append(next(scope[one.argval] for scope in scopes if one.argval in scope))
        elif one.opname == "LOAD_ATTR" and isinstance(loaded[-1], (type, type(sys))):
            loaded.append(getattr(loaded.pop(), one.argval))
        elif one.opname == "BUILD_TUPLE" and 0 < one.argval <= len(loaded):
            loaded[-one.argval :] = [tuple(loaded[-one.argval :])]
        else:
            return False
    except (StopIteration, LookupError, AttributeError, ImportError):
        return False
    return True


def _is_narrow(caught: object) -> bool:
    """Whether `except caught` lets all pass that is no `Exception`. The job's other tasks are cancelled."""
    if isinstance(caught, tuple):
        return all(map(_is_narrow, caught))
    return isinstance(caught, type) and issubclass(caught, Exception)
