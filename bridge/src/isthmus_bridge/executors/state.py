"""Restores the process state that a task may change, before the next task runs.

After each task, the executor checks whether anything has changed. Changes to the process are recorded by
replacements of libc functions (`Sources/Worker/CProcessState`), so this check costs almost nothing. The few
relevant values inside Python are compared. Only if something has changed is the complete state checked and
restored.

Changes made by a session's initializer are intended for the session's tasks, so they become the session's
baseline. Some changes made by an import join the baselines of all sessions.
"""

from __future__ import annotations

import contextlib
import fcntl
import gc
import io
import os
import resource
import signal
import sys
import threading
from _locale import LC_ALL, setlocale
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

import _isthmus
from isthmus_bridge.base.limits import RECURSION_MAX
from isthmus_bridge.executors import import_changes
from isthmus_bridge.executors.builtin_names import BuiltinNames, watch
from isthmus_bridge.runtime import authkey, finalization
from isthmus_bridge.runtime.shipping.sessions import Tenant, tenants

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

__all__ = ["Baseline", "Keeper"]

_LIMITS = tuple(sorted({value for name, value in vars(resource).items() if name.startswith("RLIMIT_")}))
_SIGNALS = tuple(sorted(signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}))
_ENVIRONMENT = 1
_STREAMS = (
    ("<stdin>", "r", "surrogateescape"),
    ("<stdout>", "w", "surrogateescape"),
    ("<stderr>", "w", "backslashreplace"),
)
_UNBUFFERED = bool(os.environ.get("PYTHONUNBUFFERED"))
_USED_UP = "it has run the max_tasks_per_child of a client, or the max_calls of a function"
_FIRST_KEPT = 200
"""Copies of descriptors have numbers above those that a program might use and close explicitly."""

hosts_actor = False
"""Whether this process belongs to an actor. It then keeps the actor's code, and is never replaced."""
hosts_tasks = False
"""Whether threads or coroutines share this process now. A replacement waits until they have ended."""


class Baseline(NamedTuple):
    """The process state at the start of a task."""

    directory: int
    """A descriptor of the working directory, because the directory may be renamed in the meantime."""
    place: tuple[int, int]
    """The device and inode of the working directory."""
    environment: dict[bytes, bytes]
    limits: tuple[tuple[int, int], ...]
    mask: int
    handlers: tuple[Any, ...]
    blocked: frozenset[int]
    locale: str
    cpus: frozenset[int]
    priority: int
    path: list[str]
    streams: tuple[Any, Any, Any]
    recursion: int
    authkey: bytes | None
    hooks: tuple[Any, Any]
    """The functions set with `sys.settrace` and `sys.setprofile`."""
    hooks_of_threads: tuple[Any, Any]
    """The functions set with `threading.settrace` and `threading.setprofile`."""
    collects: bool
    """Whether the garbage collector is enabled."""
    builtins: BuiltinNames


class RestoreError(Exception):
    """Something cannot be restored. The message says what."""


_keepers: list[Keeper] = []


def keep_for_session() -> None:
    """What the running task has changed so far stays for its session, as if an initializer had done it."""
    if running := _isthmus.running():
        _keepers[0].end_setup(running[0])
        # This records a change, since the one for `max_tasks_per_child` was just forgotten.
        os.umask(_keepers[0].current.mask)


def end_after_task() -> None:
    """Let the worker replace this executor when the running task has ended, unless tasks share it."""
    if _isthmus.running() and not hosts_actor and not hosts_tasks:
        _keepers[0].use_up()


def move_to_new_process(why: str) -> NoReturn:
    """Give back the running task, which has done nothing yet, and let the worker replace this executor."""
    finalization.exit_here(finalization.ENDING + why)


class Keeper:
    """Stores the baselines of this process, and restores what tasks have changed."""

    def __init__(self) -> None:
        self._environ = os.environ
        self._path = sys.path
        self._descriptors = [(number, *_copied(number)) for number in (0, 1, 2)]
        self.current = self._snapshot()
        self._default = self.current
        self.sessions: dict[int, Baseline] = {}
        """The baselines of sessions whose initializers have changed something, and of all tenants."""
        self._is_used_up = False
        """Whether a session's `max_tasks_per_child` has been reached."""
        self._aside: list[Baseline] = []
        """The baseline and the state of each task inside which another one runs."""
        _keepers.append(self)
        tenants.for_all_tasks = self.rebase
        import_changes.install(_isthmus.running, lambda: not hosts_actor)
        _limit_recursion()
        _isthmus.watch_state()

    def has_changed(self) -> bool:
        """Whether a task has changed something that libc does not record.

        Runs for each task, so it is short.
        """
        current = self.current
        stdin, stdout, stderr = current.streams
        return (
            sys.stdout is not stdout
            or sys.stderr is not stderr
            or sys.stdin is not stdin
            or sys.getrecursionlimit() != current.recursion
            or sys.path is not self._path
            # Unchanged items are identical, so this compares a few pointers.
            or sys.path != current.path
            or gc.isenabled() is not current.collects
            or os.environ is not self._environ
            or threading._trace_hook is not None  # type: ignore[attr-defined]
            or threading._profile_hook is not None
            or watch.changed
        )

    def end_setup(self, session: int) -> None:
        """An initializer has ended. Its changes become the baseline of its session."""
        self._restore_descriptors()
        if hosts_actor:
            return
        self._keep_imports()
        taken = self._snapshot()
        if taken[1:] == self._default[1:] and session not in tenants.by_session:
            os.close(taken.directory)
            self.sessions.pop(session, None)
            self.current = self._default
        else:
            before = self.sessions.get(session)
            if before is not None:
                os.close(before.directory)
            self.sessions[session] = self.current = taken
        _isthmus.watch_state()

    def use(self, session: int) -> None:
        """Switch to the baseline of a session before one of its tasks runs.

        Raises `RestoreError` if the task needs a new process.
        """
        if hosts_actor:
            tenants.is_frozen = True
            return
        wanted = self.sessions.get(session, self._default)
        if wanted is not self.current:
            self.current = wanted
            self.restore(_ENVIRONMENT)
        if tenants.by_session or self._is_used_up:
            tenant = tenants.by_session.get(session)
            tenants.use(tenant)
            if not hosts_tasks and _isthmus.running() is not None:
                self._begin_task(tenant)

    def _begin_task(self, tenant: Tenant | None) -> None:
        if self._is_used_up:
            _retire(_USED_UP)
        if tenant is not None and tenant.tasks_left is not None:
            tenant.tasks_left -= 1
            if tenant.tasks_left <= 0:
                self.use_up()

    def use_up(self) -> None:
        """The running task is the last one of this process."""
        self._is_used_up = True
        # This records a change, so `restore` is called when the task has ended.
        os.umask(self.current.mask)

    def forget_session(self, session: int) -> None:
        """Drop the baseline of a session that has ended."""
        tenants.forget(session)
        gone = self.sessions.pop(session, None)
        if gone is None:
            return
        if gone is self.current:
            self.current = self._default
            self.restore(_ENVIRONMENT)
        os.close(gone.directory)

    def rebase(self, change: Callable[[], object]) -> None:
        """Make a change that applies to all tasks."""
        self.current = self._default
        self.restore(_ENVIRONMENT)
        change()
        self._default = self.current = self._snapshot()
        _isthmus.watch_state()

    @contextlib.contextmanager
    def set_aside(self) -> Iterator[None]:
        """Give a task that runs inside another one a fresh state, and afterwards the other one its own."""
        self._keep_imports()
        base, outer = self.current, None
        if _isthmus.changed() or self.has_changed():
            outer = self._snapshot()
            self.restore(_ENVIRONMENT)
        # The stack is already that deep.
        recursion = min(self._default.recursion + _stack_depth(), RECURSION_MAX)
        self.current = base._replace(recursion=recursion)
        sys.setrecursionlimit(recursion)
        self._aside += base, outer or base
        try:
            yield
        finally:
            changed = _isthmus.changed()
            if changed or self.has_changed():
                self.restore(changed)
            own, base = self._aside.pop(), self._aside.pop()
            self.current = base
            sys.setrecursionlimit(base.recursion)
            if outer is not None:
                self.current = own
                self.restore(_ENVIRONMENT)
                self.current = base
                os.close(outer.directory)
                # This records a change, so everything is restored when the outer task has ended.
                os.umask(outer.mask)

    def restore(self, changed: int | None) -> None:
        """Restore everything. `changed` is the recorded change.

        Raises `RestoreError` if something cannot be restored.
        """
        if self._is_used_up and not hosts_actor and not hosts_tasks and _isthmus.running() is None:
            _retire(_USED_UP)
        self._keep_imports()
        base = self.current
        self._restore_descriptors()
        self._restore_process(base)
        self._restore_environment(base, bool((changed or 0) & _ENVIRONMENT))
        self._restore_python(base)
        _isthmus.watch_state()

    def restore_streams(self) -> None:
        """Restore descriptors 1 and 2, so that buffers can be flushed into the executor's files."""
        self._restore_descriptors()

    def restore_hooks(self) -> None:
        """Restore trace functions and builtins first, because they would affect the executor's own code."""
        trace, profile = self.current.hooks
        while True:
            try:
                if sys.gettrace() is not trace or sys.getprofile() is not profile:
                    sys.settrace(None)
                    sys.setprofile(None)
                    sys.settrace(trace)
                    sys.setprofile(profile)
                self.current.builtins.restore_names()
                return
            except BaseException:
                # A trace function raised an exception while it was being replaced, so Python has removed it.
                trace = profile = None

    def _keep_imports(self) -> None:
        while import_changes.pending:
            change = import_changes.pending.popleft()
            bases = [self._default, self.current, *self.sessions.values(), *self._aside]
            self._renew({id(base): _changed(base, change) for base in bases})

    def _renew(self, renewals: dict[int, Baseline]) -> None:
        """Replace the baselines with these ids."""
        self.sessions = {session: renewals.get(id(base), base) for session, base in self.sessions.items()}
        others = self._default, self.current, *self._aside
        self._default, self.current, *self._aside = (renewals.get(id(base), base) for base in others)

    def _snapshot(self) -> Baseline:
        if sys.platform != "linux":
            raise OSError("executors run only on Linux")
        directory = os.open(".", os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
        mask = os.umask(0o22)
        os.umask(mask)
        place = os.fstat(directory)
        return Baseline(
            directory=directory,
            place=(place.st_dev, place.st_ino),
            environment=dict(os.environb),
            limits=tuple(map(resource.getrlimit, _LIMITS)),
            mask=mask,
            handlers=tuple(map(signal.getsignal, _SIGNALS)),
            blocked=frozenset(signal.pthread_sigmask(signal.SIG_BLOCK, ())),
            locale=setlocale(LC_ALL, None),
            cpus=frozenset(os.sched_getaffinity(0)),
            priority=os.getpriority(os.PRIO_PROCESS, 0),
            path=sys.path[:],
            streams=(sys.stdin, sys.stdout, sys.stderr),
            recursion=sys.getrecursionlimit(),
            authkey=authkey.current(),
            hooks=(sys.gettrace(), sys.getprofile()),
            hooks_of_threads=(threading.gettrace(), threading.getprofile()),
            collects=gc.isenabled(),
            builtins=BuiltinNames(),
        )

    def _restore_descriptors(self) -> None:
        for number, copy, identity in self._descriptors:
            if _identity(number) != identity:
                os.dup2(copy, number)

    def _restore_process(self, base: Baseline) -> None:
        for which, limits in zip(_LIMITS, base.limits, strict=True):
            if resource.getrlimit(which) != limits:
                _try(f"resource limit {which}", resource.setrlimit, which, limits)
        signal.setitimer(signal.ITIMER_REAL, 0)
        for number, handler in zip(_SIGNALS, base.handlers, strict=True):
            if handler is not None and signal.getsignal(number) is not handler:
                signal.signal(number, handler)
        signal.pthread_sigmask(signal.SIG_SETMASK, base.blocked)
        if _place() != base.place:
            _try("the working directory", os.fchdir, base.directory)
        os.umask(base.mask)
        if sys.platform == "linux" and frozenset(os.sched_getaffinity(0)) != base.cpus:
            _try("the cpus", os.sched_setaffinity, 0, base.cpus)
        if os.getpriority(os.PRIO_PROCESS, 0) != base.priority:
            _try("the priority", os.setpriority, os.PRIO_PROCESS, 0, base.priority)
        if setlocale(LC_ALL, None) != base.locale:
            setlocale(LC_ALL, base.locale)

    def _restore_environment(self, base: Baseline, anew: bool) -> None:
        os.environ = self._environ  # noqa: B003 - the object itself, which a task has replaced
        kept = os.environb
        if anew:
            # This also removes variables that C code has set without Python's knowledge.
            _isthmus.clear_environment()
        for name in [name for name in kept if name not in base.environment]:
            del kept[name]
        for name, value in base.environment.items():
            if anew or kept.get(name) != value:
                kept[name] = value

    def _restore_python(self, base: Baseline) -> None:
        sys.path = self._path
        if sys.path != base.path:
            sys.path[:] = base.path
        if sys.getrecursionlimit() != base.recursion:
            sys.setrecursionlimit(base.recursion)
        authkey.put(base.authkey)
        self.restore_hooks()
        trace, profile = base.hooks_of_threads
        threading.settrace(trace)
        threading.setprofile(profile)
        if gc.isenabled() != base.collects:
            (gc.enable if base.collects else gc.disable)()
        sys.stdin, sys.stdout, sys.stderr = base.streams
        if any(map(_is_closed, base.streams)):
            self._reopen(base.streams)

    def _reopen(self, streams: tuple[Any, Any, Any]) -> None:
        """Create new streams for closed ones, and use them in all baselines that contain these."""
        now = {
            id(stream): _stream(number) if _is_closed(stream) else stream
            for number, stream in enumerate(streams)
        }

        def renewed(base: Baseline) -> Baseline:
            stdin, stdout, stderr = (now.get(id(stream), stream) for stream in base.streams)
            return base._replace(streams=(stdin, stdout, stderr))

        renewals = {
            id(base): renewed(base) for base in (self._default, self.current, *self.sessions.values())
        }
        self._renew(renewals)
        sys.stdin, sys.stdout, sys.stderr = self.current.streams


def _changed(base: Baseline, change: import_changes.Change) -> Baseline:
    settings = import_changes.Settings(base.environment, base.path, base.locale, base.recursion)
    return base._replace(**change.applied(settings)._asdict())


def _retire(why: str) -> NoReturn:
    """Ask for a new process, although nothing is wrong with this one."""
    raise RestoreError(finalization.ENDING + why)


def _stack_depth() -> int:
    depth, frame = 0, sys._getframe()
    while frame.f_back is not None:
        depth, frame = depth + 1, frame.f_back
    return depth


def _try(what: str, action: Callable[..., object], *args: Any) -> None:
    try:
        action(*args)
    except (OSError, ValueError) as error:
        raise RestoreError(f"a task has changed {what}, which cannot be restored: {error}") from error


def _copied(number: int) -> tuple[int, tuple[int, int] | None]:
    """A copy of a descriptor for restoring it, and its identity.

    A closed descriptor is replaced by /dev/null.
    """
    identity = _identity(number)
    if identity is None:
        return os.open(os.devnull, os.O_RDWR | os.O_CLOEXEC), _identity(number)
    return fcntl.fcntl(number, fcntl.F_DUPFD_CLOEXEC, _FIRST_KEPT), identity


def _identity(number: int) -> tuple[int, int] | None:
    try:
        found = os.fstat(number)
    except OSError:
        return None
    return found.st_dev, found.st_ino


def _place() -> tuple[int, int] | None:
    try:
        found = os.stat(".")
    except OSError:
        return None
    return found.st_dev, found.st_ino


def _is_closed(stream: Any) -> bool:
    try:
        return bool(stream.closed)
    except ValueError:
        # The buffer was detached.
        return True
    except AttributeError:
        return False


def _stream(number: int) -> Any:
    """Create a standard stream like those with which the executor begins."""
    name, mode, errors = _STREAMS[number]
    raw: Any = io.FileIO(number, mode, closefd=False)
    raw.name = name
    buffer: Any = raw
    if mode == "r":
        buffer = io.BufferedReader(raw)
    elif not _UNBUFFERED:
        buffer = io.BufferedWriter(raw)
    stream = io.TextIOWrapper(buffer, "utf-8", errors, line_buffering=number != 0, write_through=_UNBUFFERED)
    if number == 1:
        sys.__stdout__ = stream  # type: ignore[misc]
    elif number == 2:
        sys.__stderr__ = stream  # type: ignore[misc]
    return stream


def _limit_recursion() -> None:
    """Limit `sys.setrecursionlimit`, so that a runaway recursion ends before it has used up all memory."""
    plain = sys.setrecursionlimit

    def setrecursionlimit(limit: int, /) -> None:
        plain(min(limit, RECURSION_MAX))

    setrecursionlimit.__doc__ = plain.__doc__
    sys.setrecursionlimit = setrecursionlimit
