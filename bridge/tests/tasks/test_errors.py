"""How exceptions are sent: as objects if they can be reconstructed, and otherwise as text."""

from __future__ import annotations

import pickle
import subprocess
import sys
import threading
import traceback
from email.message import Message
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import pytest

from isthmus_bridge.base.limits import EXCEPTION_BASES_MAX
from isthmus_bridge.tasks import calls, results
from isthmus_bridge.tasks.chunks import run_neutral_chunk
from isthmus_bridge.tasks.errors import describe
from isthmus_bridge.values import columns, neutral


class TwoArgumentsError(Exception):
    """Passes only one text, made from both arguments, to its base."""

    def __init__(self, first: str, second: int) -> None:
        super().__init__(f"{first}{second}")
        self.second = second


class DefaultedError(Exception):
    """Python's default pickling reconstructs it without an error, but with another message."""

    def __init__(self, code: int, text: str = "unknown") -> None:
        super().__init__(f"{code}: {text}")
        self.code = code


class SlottedError(Exception):
    __slots__ = ("__hidden", "code", "unset")

    def __init__(self, code: int) -> None:
        super().__init__(str(code))
        self.code = code
        self.__hidden = code + 1

    def hidden(self) -> int:
        return self.__hidden


class FileError(ValueError, OSError):
    """Has the memory layout of its second base, whose `__init__` sets `errno` and `filename`."""

    def __init__(self, code: int, path: str, extra: str) -> None:
        super().__init__(code, "no such thing", path)
        OSError.__init__(self, code, "no such thing", path)
        self.extra = extra


class OwnNewError(Exception):
    def __new__(cls, first: int, second: int) -> OwnNewError:  # noqa: PYI034
        return super().__new__(cls, first + second)

    def __init__(self, first: int, second: int) -> None:
        super().__init__(first + second)


class OwnReduceError(Exception):
    """Defines its own pickling."""

    def __init__(self, first: int, second: int) -> None:
        super().__init__(first + second)
        self.both = (first, second)

    def __reduce__(self) -> tuple[Any, ...]:
        return OwnReduceError, self.both


class SelfReferenceError(Exception):
    """Contains a reference to itself."""

    def __init__(self, first: int, second: int) -> None:
        super().__init__(first + second)
        self.me = self


class UnpicklableError(Exception):
    """Contains an object that cannot be pickled."""

    def __init__(self, first: int, second: int) -> None:
        super().__init__(first + second)
        self.lock = threading.Lock()


class BrokenStrError(Exception):
    def __init__(self, first: int, second: int) -> None:
        super().__init__(first + second)

    def __str__(self) -> str:
        raise RuntimeError("no words")


def raised(error: BaseException, cause: BaseException | None = None) -> BaseException:
    try:
        raise error from cause
    except BaseException as caught:
        return caught


def sent(error: BaseException) -> Any:
    pickled = describe(raised(error)).pickled
    assert pickled is not None
    restored = pickle.loads(pickled)
    assert type(restored) is type(error)
    assert restored.args == error.args
    return restored


def test_a_constructor_with_other_parameters_than_args() -> None:
    restored = sent(TwoArgumentsError("a", 2))
    assert str(restored) == "a2"
    assert restored.second == 2


def test_a_constructor_that_would_change_the_message() -> None:
    restored = sent(DefaultedError(5))
    assert str(restored) == "5: unknown"
    assert restored.code == 5


def test_attributes_in_slots() -> None:
    restored = sent(SlottedError(7))
    assert (restored.code, restored.hidden()) == (7, 8)
    assert not hasattr(restored, "unset")


def test_attributes_of_built_in_base_classes() -> None:
    error = FileError(2, "/missing", "more")
    restored = sent(error)
    assert (restored.errno, restored.filename, restored.extra) == (2, "/missing", "more")
    assert str(restored) == str(error)


def test_a_class_with_its_own_new() -> None:
    assert str(sent(OwnNewError(1, 2))) == "3"


def test_a_class_with_its_own_reduce() -> None:
    assert sent(OwnReduceError(1, 2)).both == (1, 2)


def test_a_reference_to_itself() -> None:
    restored = sent(SelfReferenceError(1, 2))
    assert restored.me is restored


def test_an_exception_whose_str_fails() -> None:
    assert sent(BrokenStrError(1, 2)).args == (3,)


def test_exceptions_among_the_arguments_of_another() -> None:
    pickled = describe(raised(ValueError(TwoArgumentsError("in", 1)))).pickled
    assert pickled is not None
    (inner,) = pickle.loads(pickled).args
    assert (type(inner), str(inner), inner.second) == (TwoArgumentsError, "in1", 1)


@pytest.mark.skipif(sys.version_info < (3, 11), reason="groups and notes came with Python 3.11")
def test_groups_and_notes() -> None:
    inner = TwoArgumentsError("in", 1)
    inner.add_note("a note")  # type: ignore[attr-defined]
    group = ExceptionGroup("many", [inner, SlottedError(3)])  # noqa: F821
    group.add_note("another")
    pickled = describe(raised(group)).pickled
    assert pickled is not None
    restored = pickle.loads(pickled)
    assert restored.message == "many"
    assert restored.__notes__ == ["another"]
    assert [type(error) for error in restored.exceptions] == [TwoArgumentsError, SlottedError]
    assert restored.exceptions[0].__notes__ == ["a note"]
    assert restored.exceptions[1].code == 3


def test_tracebacks_include_causes() -> None:
    failure = describe(raised(TwoArgumentsError("a", 2), raised(KeyError("the cause"))))
    assert "KeyError: 'the cause'" in failure.traceback
    assert "direct cause" in failure.traceback
    assert failure.pickled is not None
    restored = pickle.loads(failure.pickled)
    assert "TwoArgumentsError: a2" in "".join(traceback.format_exception(type(restored), restored, None))


def restored_copy(error: BaseException) -> Any:
    pickled = describe(raised(error)).pickled
    assert pickled is not None
    restored = pickle.loads(pickled)
    assert type(restored) is type(error)
    assert str(error) in "".join(traceback.format_exception(type(restored), restored, None))
    return restored


def test_an_http_error_loses_only_its_connection() -> None:
    with open(__file__, "rb") as body:
        restored = restored_copy(HTTPError("http://127.0.0.1/", 404, "Not Found", Message(), body))
    assert (restored.code, restored.reason, restored.fp) == (404, "Not Found", None)


def test_what_cannot_be_pickled_is_left_out_at_any_depth() -> None:
    class BusyError(Exception):
        def __str__(self) -> str:
            return f"{self.lock} is busy"

    inner, busy = KeyError(threading.Lock()), BusyError()
    outer = ConnectionError([inner])
    outer.lock = busy.lock = threading.Lock()
    outer.code, outer.itself = 7, outer
    restored = pickle.loads(describe(raised(outer)).pickled or b"")
    assert (type(restored), vars(restored)) == (ConnectionError, {"code": 7})
    assert type(restored.args[0][0]) is KeyError
    restored_copy(busy)
    restored_copy(UnpicklableError(1, 2))


class ExitingError(Exception):
    def __reduce__(self) -> Any:
        return sys.exit, (3,)

    def __str__(self) -> str:
        return sys.exit(4)


def test_exceptions_whose_methods_exit_keep_their_class() -> None:
    failure = describe(raised(ExitingError()))
    assert type(pickle.loads(failure.pickled or b"")) is ExitingError
    assert failure.class_name.endswith("ExitingError")
    assert failure.message == "<no message: its str() raised SystemExit>"


def test_a_local_exception_class() -> None:
    class LocalError(TwoArgumentsError):
        pass

    pickled = describe(raised(LocalError("a", 2))).pickled
    assert pickled is not None
    restored: Any = pickle.loads(pickled)
    assert (type(restored).__name__, str(restored), restored.second) == ("LocalError", "a2", 2)


def test_an_exception_class_of_the_main_module_is_pickled_by_value() -> None:
    program = (
        "import sys; sys.path.insert(0, sys.argv[1])\n"
        "from isthmus_bridge.tasks.errors import describe\n"
        "class E(Exception):\n"
        "    def __init__(self, a, b):\n"
        "        super().__init__(f'{a}{b}')\n"
        "sys.stdout.buffer.write(describe(E('x', 1)).pickled)\n"
    )
    bridge = str(Path(__file__).resolve().parents[2] / "src")
    done = subprocess.run([sys.executable, "-c", program, bridge], capture_output=True, check=True)
    assert str(pickle.loads(done.stdout)) == "x1"


def test_the_summary_of_an_exception_names_its_bases() -> None:
    parts = {kind: data for kind, _, data, _ in results.exception_parts(FileError(2, "/missing", "more"))}
    summary = neutral.unpack(memoryview(parts[results.SUMMARY_PART]))
    assert summary["class"] == f"{__name__}.FileError"
    assert summary["bases"] == [
        f"{__name__}.FileError",
        "ValueError",
        "OSError",
        "Exception",
        "BaseException",
    ]


def test_the_number_of_named_bases_is_limited() -> None:
    kind: type[Exception] = Exception
    for number in range(100):
        kind = type(f"Deep{number}", (kind,), {})
    bases = describe(kind()).bases
    assert len(bases) == EXCEPTION_BASES_MAX
    assert bases[0].endswith("Deep99")


def test_tracebacks_of_causes_omit_frames_of_the_bridge() -> None:
    functions = calls.Functions()
    functions.define(1, 1, (calls.NEUTRAL, neutral.pack("no_such_module:f"), ()))
    with pytest.raises(calls.FunctionError) as caught:
        functions.load(1, 1)
    told = describe(caught.value).traceback
    assert "isthmus_bridge/" not in told
    assert "ModuleNotFoundError: No module named 'no_such_module'" in told


@pytest.mark.parametrize("count", [0, 1, 15, 16, 70_000])
def test_neutral_chunks(count: int) -> None:
    values, failure = neutral.unpack(neutral.pack(run_neutral_chunk(abs, [[-n for n in range(count)]])))
    assert (columns.unpacked(values), failure) == (list(range(count)), None)


@pytest.mark.parametrize("wrap", [lambda x: x, lambda x: {"a": x}], ids=["itself", "nested"])
def test_neutral_chunks_keep_the_values_of_a_reused_result(wrap: Any) -> None:
    buffer = [0]

    def fill(number: int) -> object:
        buffer[0] = number
        return wrap(buffer)

    values, _ = neutral.unpack(neutral.pack(run_neutral_chunk(fill, [range(10)])))
    assert columns.unpacked(values) == [wrap([n]) for n in range(10)]


def test_neutral_chunks_report_failures() -> None:
    values, failure = neutral.unpack(neutral.pack(run_neutral_chunk(int, [["1", "2", "x", "4"]])))
    assert columns.unpacked(values) == [1, 2]
    assert (failure["class"], failure["problem"]) == ("ValueError", False)
    assert "invalid literal" in failure["traceback"]
    made: list[object] = [1, 2j, 3]
    values, failure = neutral.unpack(neutral.pack(run_neutral_chunk(lambda n: made[n], [[0, 1, 2]])))
    assert values == [1]
    assert failure["problem"] is True
    assert "complex has no neutral form" in failure["message"]


def test_an_exception_with_a_deep_traceback_keeps_its_class_beside_tblib() -> None:
    program = """
import pickle, tblib.pickling_support
from isthmus_bridge.tasks.errors import describe
tblib.pickling_support.install()
def endless(): endless()
try:
    endless()
except RecursionError as error:
    print(type(pickle.loads(describe(error).pickled)).__name__)
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "RecursionError\n"
