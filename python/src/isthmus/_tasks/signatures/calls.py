"""Signatures of `submit` and `map` for type checkers and editors. They do not exist at run time.

A call without futures among its arguments is checked like a call of the function itself. A future can replace
any argument, also inside a list or dict. No type can express this replacement for all parameters of a
function, so there are overloads by the number of arguments:

- Up to three positional arguments are counted and checked, with a future checked as its value.
- With more arguments, or with containers of futures, only the type of the result is known.
- Either all keyword arguments are futures or none is, unless there is also a positional future.
"""

# The overloads that accept futures follow more general ones, and are used only if those do not match.
# mypy: disable-error-code="overload-cannot-match,overload-overlap"

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterable, Iterator
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, ParamSpec, TypeVar, overload

if TYPE_CHECKING:
    import concurrent.futures
    from typing import Concatenate

    from typing_extensions import TypedDict, Unpack

    from ..._base.durations import Duration
    from ...future import Future
    from ...options import SwiftFunction
    from ..endings import HasEnding
    from . import async_calls
    from .argument_types import ArgumentMissing, DaskCollection, Held

    A = TypeVar("A")
    B = TypeVar("B")
    C = TypeVar("C")
    F = TypeVar("F", bound="concurrent.futures.Future[Any] | HasEnding")
    P = ParamSpec("P")
    T = TypeVar("T")

    class Reading(TypedDict, total=False):
        """How `map` reads its iterables; see `Client.map`."""

        progress: bool | str
        timeout: Duration | None
        chunksize: int | None
        buffersize: int | None

    class Waited(NamedTuple, Generic[F]):
        """The result of `wait`."""

        done: set[F]
        not_done: set[F]

    def as_completed(fs: Iterable[F], timeout: Duration | None = None) -> Iterator[F]:
        """Yield futures and jobs as they complete; see `concurrent.futures.as_completed`."""

    def wait(
        fs: Iterable[F | DaskCollection] | DaskCollection,
        timeout: Duration | None = None,
        return_when: str = ...,
    ) -> Waited[F]:
        """Like `concurrent.futures.wait`, also for jobs. A Dask collection stands for its parts."""

    class Calls:
        """The signatures of `submit`, `submit_async` and `map`."""

        submit_async = async_calls.submit_async

        @overload
        def submit(
            self, fn: Callable[P, Coroutine[Any, Any, T]], /, *args: P.args, **kwargs: P.kwargs
        ) -> Future[T]: ...

        @overload
        def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]: ...

        @overload
        def submit(self, fn: SwiftFunction, /, *args: Any, **kwargs: Any) -> Future[Any]: ...

        # Futures among positional arguments.

        @overload
        def submit(
            self, fn: Callable[[A], Coroutine[Any, Any, T]], a: A | Future[A] | Held, /
        ) -> Future[T]: ...

        @overload
        def submit(self, fn: Callable[[A], T], a: A | Future[A] | Held, /) -> Future[T]: ...

        @overload
        def submit(
            self,
            fn: Callable[[A, B], Coroutine[Any, Any, T]],
            a: A | Future[A] | Held,
            b: B | Future[B] | Held,
            /,
        ) -> Future[T]: ...

        @overload
        def submit(
            self, fn: Callable[[A, B], T], a: A | Future[A] | Held, b: B | Future[B] | Held, /
        ) -> Future[T]: ...

        @overload
        def submit(
            self,
            fn: Callable[[A, B, C], Coroutine[Any, Any, T]],
            a: A | Future[A] | Held,
            b: B | Future[B] | Held,
            c: C | Future[C] | Held,
            /,
        ) -> Future[T]: ...

        @overload
        def submit(
            self,
            fn: Callable[[A, B, C], T],
            a: A | Future[A] | Held,
            b: B | Future[B] | Held,
            c: C | Future[C] | Held,
            /,
        ) -> Future[T]: ...

        # Arguments that are containers of futures. With four or more arguments only the result type is
        # checked.

        @overload
        def submit(self, fn: Callable[[Any], Coroutine[Any, Any, T]], a: Held, /) -> Future[T]: ...

        @overload
        def submit(self, fn: Callable[[Any], T], a: Held, /) -> Future[T]: ...

        @overload
        def submit(
            self, fn: Callable[[Any, Any], Coroutine[Any, Any, T]], a: Held, b: Any, /
        ) -> Future[T]: ...

        @overload
        def submit(self, fn: Callable[[Any, Any], T], a: Held, b: Any, /) -> Future[T]: ...

        @overload
        def submit(
            self, fn: Callable[[Any, Any], Coroutine[Any, Any, T]], a: Any, b: Held, /
        ) -> Future[T]: ...

        @overload
        def submit(self, fn: Callable[[Any, Any], T], a: Any, b: Held, /) -> Future[T]: ...

        @overload
        def submit(
            self, fn: Callable[[Any, Any, Any], Coroutine[Any, Any, T]], a: Held, b: Any, c: Any, /
        ) -> Future[T]: ...

        @overload
        def submit(self, fn: Callable[[Any, Any, Any], T], a: Held, b: Any, c: Any, /) -> Future[T]: ...

        @overload
        def submit(
            self, fn: Callable[[Any, Any, Any], Coroutine[Any, Any, T]], a: Any, b: Held, c: Any, /
        ) -> Future[T]: ...

        @overload
        def submit(self, fn: Callable[[Any, Any, Any], T], a: Any, b: Held, c: Any, /) -> Future[T]: ...

        @overload
        def submit(
            self, fn: Callable[[Any, Any, Any], Coroutine[Any, Any, T]], a: Any, b: Any, c: Held, /
        ) -> Future[T]: ...

        @overload
        def submit(self, fn: Callable[[Any, Any, Any], T], a: Any, b: Any, c: Held, /) -> Future[T]: ...

        @overload
        def submit(
            self,
            fn: Callable[..., Coroutine[Any, Any, T]],
            a: Any,
            b: Any,
            c: Any,
            d: Any,
            /,
            *args: Any,
            **kwargs: Any,
        ) -> Future[T]: ...

        @overload
        def submit(
            self, fn: Callable[..., T], a: Any, b: Any, c: Any, d: Any, /, *args: Any, **kwargs: Any
        ) -> Future[T]: ...

        # No overload above matched and there are no keywords: an argument is missing, see `ArgumentMissing`.

        @overload
        def submit(self, fn: Callable[..., Any], /) -> ArgumentMissing: ...

        @overload
        def submit(
            self, fn: Callable[Concatenate[A, ...], Any], a: A | Future[A] | Held, /
        ) -> ArgumentMissing: ...

        @overload
        def submit(
            self,
            fn: Callable[Concatenate[A, B, ...], Any],
            a: A | Future[A] | Held,
            b: B | Future[B] | Held,
            /,
        ) -> ArgumentMissing: ...

        @overload
        def submit(
            self,
            fn: Callable[Concatenate[A, B, C, ...], Any],
            a: A | Future[A] | Held,
            b: B | Future[B] | Held,
            c: C | Future[C] | Held,
            /,
        ) -> ArgumentMissing: ...

        # All keywords are futures.

        @overload
        def submit(self, fn: Callable[..., T], /, **kwargs: Future[Any] | Held) -> Future[T]: ...

        @overload
        def submit(
            self,
            fn: Callable[Concatenate[A, ...], T],
            a: A | Future[A] | Held,
            /,
            **kwargs: Future[Any] | Held,
        ) -> Future[T]: ...

        @overload
        def submit(
            self,
            fn: Callable[Concatenate[A, B, ...], T],
            a: A | Future[A] | Held,
            b: B | Future[B] | Held,
            /,
            **kwargs: Future[Any] | Held,
        ) -> Future[T]: ...

        @overload
        def submit(
            self,
            fn: Callable[Concatenate[A, B, C, ...], T],
            a: A | Future[A] | Held,
            b: B | Future[B] | Held,
            c: C | Future[C] | Held,
            /,
            **kwargs: Future[Any] | Held,
        ) -> Future[T]: ...

        # Futures among the positional arguments, and keywords of any kind.

        @overload
        def submit(
            self,
            fn: Callable[Concatenate[A, ...], Coroutine[Any, Any, T]],
            a: Future[A] | Held,
            /,
            **kwargs: Any,
        ) -> Future[T]: ...

        @overload
        def submit(
            self,
            fn: Callable[Concatenate[A, B, ...], Coroutine[Any, Any, T]],
            a: Future[A] | Held,
            b: B | Future[B] | Held,
            /,
            **kwargs: Any,
        ) -> Future[T]: ...

        @overload
        def submit(
            self,
            fn: Callable[Concatenate[A, B, ...], Coroutine[Any, Any, T]],
            a: A,
            b: Future[B] | Held,
            /,
            **kwargs: Any,
        ) -> Future[T]: ...

        @overload
        def submit(
            self, fn: Callable[Concatenate[A, ...], T], a: Future[A] | Held, /, **kwargs: Any
        ) -> Future[T]: ...

        @overload
        def submit(
            self,
            fn: Callable[Concatenate[A, B, ...], T],
            a: Future[A] | Held,
            b: B | Future[B] | Held,
            /,
            **kwargs: Any,
        ) -> Future[T]: ...

        @overload
        def submit(
            self, fn: Callable[Concatenate[A, B, ...], T], a: A, b: Future[B] | Held, /, **kwargs: Any
        ) -> Future[T]: ...

        def submit(self, fn: Any, /, *args: Any, **kwargs: Any) -> Any:
            """Call a function on the cluster; see `Client.submit`."""

        @overload
        def map(
            self,
            fn: Callable[[A], Coroutine[Any, Any, T]],
            a: Iterable[A],
            /,
            **how: Unpack[Reading],
        ) -> Iterator[T]: ...

        @overload
        def map(
            self,
            fn: Callable[[A], T],
            a: Iterable[A],
            /,
            **how: Unpack[Reading],
        ) -> Iterator[T]: ...

        @overload
        def map(
            self,
            fn: Callable[[A, B], T],
            a: Iterable[A],
            b: Iterable[B],
            /,
            **how: Unpack[Reading],
        ) -> Iterator[T]: ...

        @overload
        def map(
            self,
            fn: Callable[[A, B, C], T],
            a: Iterable[A],
            b: Iterable[B],
            c: Iterable[C],
            /,
            **how: Unpack[Reading],
        ) -> Iterator[T]: ...

        @overload
        def map(
            self,
            fn: Callable[..., T],
            a: Iterable[Any],
            b: Iterable[Any],
            c: Iterable[Any],
            d: Iterable[Any],
            /,
            *rest: Iterable[Any],
            **how: Unpack[Reading],
        ) -> Iterator[T]: ...

        @overload
        def map(
            self,
            fn: SwiftFunction,
            /,
            *iterables: Iterable[Any],
            **how: Unpack[Reading],
        ) -> Iterator[Any]: ...

        def map(self, fn: Any, /, *iterables: Any, **how: Any) -> Any:
            """Like the built-in `map`; see `Client.map`."""

else:

    class Calls:
        """An empty base class: the methods are defined by the derived class."""
