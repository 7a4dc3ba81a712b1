"""The code, environment and restarts of one client, and the setups that bring them to executors."""

from __future__ import annotations

import copy
import logging
import os
import pickle
import threading
import weakref
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from isthmus_bridge.runtime.shipping import sessions
from isthmus_bridge.runtime.shipping.folders import File
from isthmus_bridge.runtime.shipping.modules import WORKING

from ..._protocol import client_records, wire
from ...errors import LimitExceeded
from . import files
from .limits import RESTARTS_MAX, SENT_BYTES_MAX, VARIABLE_BYTES_MAX

if TYPE_CHECKING:
    from ..._session.threads.engine import Engine

#: A flag of a setup: the task that contains this client has had the same, so tasks can run inside it.
_IS_INHERITED: Final = 1


class Code(NamedTuple):
    """The files of a session after one of its restarts, or from its beginning."""

    session: int
    restart: int
    files: Mapping[str, File]


class Shipment:
    """What the executors of one session are told. Raises `TypeError` or `ValueError` for bad arguments."""

    def __init__(
        self,
        py_modules: Sequence[files.Module],
        working_dir: str | os.PathLike[str] | None,
        env: Mapping[str, str] | None,
        max_tasks: int | None,
    ) -> None:
        self.env = _checked_env(env)
        self.max_tasks = _checked_max_tasks(max_tasks)
        self.sources = files.sources(py_modules, working_dir)
        self.has_working_dir = WORKING in self.sources
        self.files: Mapping[str, File] = files.read(self.sources)
        #: The request for an environment; see `packages.py`.
        self.packages = ""
        #: Whether its client shows how the environment is built. One that has inherited it does not.
        self.shows_progress = False
        #: The sessions from which it descends, with their restarts, which count for this one too.
        self._inherited: dict[int, int] = {}
        self._is_of_task = False
        #: The initializer of its client with the arguments, which jobs take along.
        self.initializer: tuple[Callable[..., object], tuple[Any, ...]] | None = None
        #: Whether it has defined a schedule or served a queue since its last restart.
        self.has_jobs = False
        self._for_job: tuple[int, bytes, bytes] | None = None
        self._session = self._restarts = self._sent_bytes = 0
        self._lock = threading.Lock()

    def inherit(self, tenant: sessions.Tenant) -> None:
        """Take over what the running task has, unless this client was given code or variables of its own."""
        self._inherited = {session: number for session, number in tenant.restarts.items() if number}
        self.packages = self.packages or tenant.packages
        if self.sources or self.env:
            return
        self._is_of_task = not self.max_tasks and self.packages == tenant.packages
        self.env, self.has_working_dir = tenant.env, tenant.has_working_dir
        self.files = sessions.tenants.files
        if self._has_folder:
            self._inherited = dict(tenant.restarts)

    def for_new_session(self) -> Shipment:
        """The present state, for a detached client or a forked child."""
        other = copy.copy(self)
        if self._restarts or self._has_folder:
            other._inherited = self._inherited | {self._session: self._restarts}
        other._restarts, other._lock = 0, threading.Lock()
        return other

    @property
    def _has_folder(self) -> bool:
        return bool(self.files) or self.has_working_dir

    @property
    def has_code(self) -> bool:
        """Whether files are shipped, or packages asked for."""
        return self._has_folder or bool(self.packages)

    @property
    def code(self) -> Code:
        """The present files."""
        with self._lock:
            return Code(self._session, self._restarts, self.files)

    def restart_with(self, code: Code, engine: Engine) -> int:
        """The number of a restart after which this session had these files. It may have to send them."""
        present = self.code
        if code.session == present.session:
            return code.restart
        if code.files == present.files:
            return present.restart
        self.restart(engine, code.files)
        number = self._restarts
        self.restart(engine, present.files)
        return number

    def begin(self, engine: Engine) -> None:
        """Send the first setup of a session, if it needs one. It must come before the initializer."""
        self._session, self._sent_bytes = engine.session_id, _size(self.files)
        of_engine[engine] = self
        if self.has_code or self.env or self.max_tasks or self._inherited:
            _send(
                engine, self.files, _IS_INHERITED if self._is_of_task else 0, env=self.env,
                has_working_dir=self.has_working_dir, max_tasks=self.max_tasks,
                inherited=list(self._inherited.items()), packages=self.packages,
            )  # fmt: skip

    def for_job(self) -> tuple[int, bytes, bytes]:
        """The codec, arguments and digest of the setup that gives a job the present code, if it needs one.

        They are made once for each restart, because each `enqueue` asks for them.
        """
        from hashlib import blake2b

        with self._lock:
            if self._for_job is None:
                codec, data = self.for_new_session()._whole_setup()
                self._for_job = codec, data, blake2b(data).digest()
            return self._for_job

    def _whole_setup(self) -> tuple[int, bytes]:
        # Equal jobs of different clients have equal arguments.
        restarts = [pair for pair in self._inherited.items() if pair[1]]
        if not (self.has_code or self.env or self.max_tasks or restarts):
            return wire.NEUTRAL, b""
        return _arguments(
            self.files, env=self.env, has_working_dir=self.has_working_dir, max_tasks=self.max_tasks,
            inherited=restarts, packages=self.packages,
        )  # fmt: skip

    def read_again(self) -> Mapping[str, File]:
        """The files as they are now."""
        return files.read(self.sources) if self.sources else self.files

    def restart(self, engine: Engine, given: Mapping[str, File] | None = None) -> None:
        """Ask for new executors with the given files or the present ones. If this raises, nothing changes."""
        with self._lock:
            now = self.read_again() if given is None else given
            changed = {name: file for name, file in now.items() if self.files.get(name) != file}
            sent = self._sent_bytes + _size(changed)
            if self._restarts >= RESTARTS_MAX or sent > SENT_BYTES_MAX:
                raise LimitExceeded(
                    f"a client can restart its executors {RESTARTS_MAX} times and send "
                    f"{SENT_BYTES_MAX >> 20} MiB of code in all; this would be restart {self._restarts + 1}, "
                    f"with {sent} bytes: create a new client"
                )
            # Counted first: after an interrupt, a number may be missing, but must not be used twice.
            self._restarts, self._sent_bytes = self._restarts + 1, sent
            _send(engine, changed, 0, removed=sorted(self.files.keys() - now), restart=self._restarts)
            self.files, self._for_job = now, None
            had_jobs, self.has_jobs = self.has_jobs, False
        if had_jobs:
            logging.getLogger("isthmus").warning(
                "restart_executors() does not change served queues and schedules: define them again%s",
                "" if self.has_code else ", or call restart_all_executors()",
            )

    def content_of(self, path: str) -> bytes | None:
        """What was shipped of a local file; None if it was not."""
        for top, source in self.sources.items():
            if path == source or path.startswith(source + os.sep):
                file = self.files.get(top + path[len(source) :])
                if file is not None:
                    return file[0]
        return None


#: The shipment of each session.
of_engine: Final[weakref.WeakKeyDictionary[Engine, Shipment]] = weakref.WeakKeyDictionary()


def shipment_of(
    py_modules: Sequence[files.Module],
    working_dir: str | os.PathLike[str] | None,
    env: Mapping[str, str] | None,
    max_tasks: int | None,
    tenant: sessions.Tenant | None,
    packages: Sequence[str] = (),
    project: str | os.PathLike[str] | None = None,
) -> Shipment:
    """The shipment of a new client."""
    shipment = Shipment(py_modules, working_dir, env, max_tasks)
    if packages != () or project is not None:
        from .packages import request

        shipment.packages = request(packages, project, shipment.sources.values())
        shipment.shows_progress = bool(shipment.packages)
    if tenant is not None:
        shipment.inherit(tenant)
    return shipment


def _call(new: Mapping[str, File], packages: str = "", **more: Any) -> tuple[tuple[str], dict[str, Any]]:
    mark = f"{sessions.WITH_PACKAGES}{packages}\n" if packages else sessions.FORMAT
    more["files"] = {name: content for name, (content, _) in new.items()}
    more["executable"] = [name for name, (_, is_executable) in new.items() if is_executable]
    return (mark,), more


def _arguments(new: Mapping[str, File], **more: Any) -> tuple[int, bytes]:
    from isthmus_bridge.values import neutral

    args, kwargs = _call(new, **more)
    try:
        # Swift executors read it too, for the Python tasks that their functions submit.
        return wire.NEUTRAL, neutral.pack({"args": list(args), "kwargs": kwargs})
    except neutral.NeutralError:
        # A name or a variable is not in UTF-8. Such a function warns that it cannot pass them on.
        return wire.PICKLE, pickle.dumps((args, kwargs), 5)


def _send(engine: Engine, new: Mapping[str, File], flags: int, **more: Any) -> None:
    codec, data = _arguments(new, **more)
    payload, attachments = wire.payload(codec, data, ())
    outbox = engine.outbox
    with outbox.lock:
        # Each setup has a function of its own, by which a durable session tells them apart.
        number = outbox.define(wire.KIND_PYTHON, wire.PICKLE, pickle.dumps(sessions.set_up, 5))
        body = client_records.setup(number, payload)[wire.RECORD_HEADER_BYTES :]
        outbox.add(wire.record(wire.SETUP, body, flags, len(attachments)), attachments)


def _size(some: Mapping[str, File]) -> int:
    return sum(len(content) for content, _ in some.values())


def _checked_env(env: Mapping[str, str] | None) -> dict[str, str]:
    # The messages show no values, which may be secrets.
    if env is not None and not isinstance(env, Mapping):
        raise TypeError(f'env is a dict of strings, as {{"MODE": "test"}}, not a {type(env).__name__}')
    for name, value in (env or {}).items():
        if not isinstance(name, str) or not isinstance(value, str):
            wrong = f"the value of {name!r} has" if isinstance(name, str) else f"the name {name!r} has"
            kind = type(value if isinstance(name, str) else name).__name__
            raise TypeError(f"the names and values of env are strings; {wrong} the type {kind}")
        if not name or "=" in name or "\0" in name + value:
            raise ValueError(
                f"env: {name!r} cannot be set: a name is not empty and has no '=', and no NUL occurs"
            )
        if len(os.fsencode(f"{name}={value}")) >= VARIABLE_BYTES_MAX:
            raise ValueError(f"env: {name!r} has {VARIABLE_BYTES_MAX >> 10} KiB or more: send it as a file")
    # A worker reads only plain texts from the pickle of a job, and no member of a `StrEnum`.
    return {str.__str__(name): str.__str__(value) for name, value in (env or {}).items()}


def _checked_max_tasks(count: int | None) -> int:
    """The errors are those of `ProcessPoolExecutor`."""
    if count is None:
        return 0
    if isinstance(count, bool) or not isinstance(count, int):
        raise TypeError("max_tasks_per_child must be an integer")
    if count <= 0:
        raise ValueError("max_tasks_per_child must be >= 1")
    return count
