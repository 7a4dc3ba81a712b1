"""The code, environment and restarts of one client, and the setups that bring them to executors."""

from __future__ import annotations

import copy
import os
import pickle
import sys
import threading
import weakref
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from isthmus_bridge.runtime import client_program
from isthmus_bridge.runtime.shipping import sessions
from isthmus_bridge.runtime.shipping.folders import File
from isthmus_bridge.runtime.shipping.modules import WORKING

from ..._protocol import client_records, wire
from ...errors import LimitExceeded
from . import files
from .limits import CODE_FILES_MAX, DESCRIPTIONS_MAX, RESTARTS_MAX, SENT_BYTES_MAX, VARIABLE_BYTES_MAX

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
        #: The sessions from which it descends, and whose folder it shares.
        self._inherited: set[int] = set()
        #: That of the task which contains its client, or of its batches. Otherwise it is a program itself.
        self._program: int | None = None
        self._is_of_task = False
        #: The initializer of its client with the arguments, which jobs take along.
        self.initializer: tuple[Callable[..., object], tuple[Any, ...]] | None = None
        #: Gives new code to each served queue and schedule that it has defined, by their services and names.
        self.served: dict[tuple[str, str], Callable[[Engine], None]] = {}
        #: The checksums of the modules that the program has loaded, by their paths.
        self._loaded: dict[str, int | None] = {}
        self._descriptions = 0
        self._is_detached = False
        self._for_job: tuple[int, bytes, bytes] | None = None
        self._session = self._restarts = self._sent_bytes = 0
        # An import under this lock may ask for a restart.
        self._lock = threading.RLock()

    def inherit(self, tenant: sessions.Tenant) -> None:
        """Take over what the running task has, unless this client was given code or variables of its own."""
        self._inherited = set(sessions.tenants.family)
        self._program = sessions.tenants.program
        self.packages = self.packages or tenant.packages
        if self.sources or self.env:
            return
        self._is_of_task = not self.max_tasks and self.packages == tenant.packages
        self.env, self.has_working_dir = tenant.env, tenant.has_working_dir
        self.files = sessions.tenants.files

    def for_new_session(self, *, is_detached: bool = False) -> Shipment:
        """The present state, for a detached client or a forked child."""
        other = copy.copy(self)
        if self._has_folder:
            other._inherited = self._inherited | {self._session}
        if is_detached:
            other._is_detached = True
            # The batches of one program share their executors, which outlive it and do not compare its files.
            own = self._program if self._program is not None and not self._restarts else None
            other._program = ((self._session + self._restarts if own is None else own) + 2**32) % 2**64
        other._restarts = other._descriptions = 0
        other.served = {}
        other._lock = threading.RLock()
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
        self.restart(engine, code.files, self._loaded)
        number = self._restarts
        self.restart(engine, present.files, self._loaded)
        return number

    def begin(self, engine: Engine) -> None:
        """Send the first setups of a session. They must come before the initializer."""
        self._session, self._sent_bytes = engine.session_id, _size(self.files)
        self._loaded = {} if "_isthmus" in sys.modules else _checksums(client_program.own_files().values())
        of_engine[engine] = self
        if self.has_code or self.env or self.max_tasks or self._program is not None:
            inherited = [[session] for session in sorted(self._inherited)]
            call = self._whole_setup(inherited=inherited, program=self._program)
            _send(engine, sessions.set_up, call, _IS_INHERITED if self._is_of_task else 0)
        self._describe(engine)

    def _describe(self, engine: Engine) -> None:
        """Tell executors the arguments and the modules of the program."""
        if engine.outbox.is_held_here() or engine.ledger.refusal is not None:
            return
        engine.outbox.after_submit = None
        self._descriptions += 1
        arguments = [str(argument) for argument in sys.argv], self._by_identity(self._loaded)
        call = wire.PICKLE, pickle.dumps((arguments, {}), 5)
        _send(engine, client_program.describe, call, _IS_INHERITED if self._is_of_task else 0)

    def _by_identity(self, loaded: Mapping[str, int | None]) -> dict[str, int]:
        """The files that executors compare. Tasks that outlive the program take them as they are."""
        if self._is_detached:
            return {}
        own = {client_program.identity(path): value for path, value in dict(loaded).items()}
        return client_program.checksums | {name: value for name, value in own.items() if value is not None}

    def is_outdated(self, path: str) -> bool:
        """Whether executors may have another version of this file."""
        shipped = self.files.get(self._name_of(path))
        if shipped is not None:
            with open(path, "rb") as file:
                return file.read() != shipped[0]
        return path in self._loaded and self._loaded[path] != client_program.checksum(path)

    def note_import(self, path: str, engine: Engine) -> None:
        """The program imports a file. Executors hear of all such files with its next task."""
        if path not in self._loaded and len(self._loaded) < client_program.FILES_MAX:
            self._loaded[path] = client_program.checksum(path)
            if self._descriptions < DESCRIPTIONS_MAX:
                engine.outbox.after_submit = partial(self._describe, engine)

    def for_job(self, initializer: bytes) -> tuple[int, bytes, bytes]:
        """The codec, arguments and digest of the setup that gives a job the present code.

        They are made once for each restart, because each `enqueue` asks for them. Jobs of equal programs have
        equal arguments, and share their executors. `initializer` is the digest of the client's.
        """
        from hashlib import blake2b

        with self._lock:
            if self._for_job is None:
                restart = (self._session, self._restarts) if self._restarts else None
                version = blake2b(ascii((_sources(), initializer, restart)).encode(), digest_size=8)
                codec, data = self._whole_setup(program=int.from_bytes(version.digest(), "little"))
                self._for_job = codec, data, blake2b(data).digest()
            return self._for_job

    def _whole_setup(self, program: int | None, **more: Any) -> tuple[int, bytes]:
        return _arguments(
            self.files, env=self.env, has_working_dir=self.has_working_dir, max_tasks=self.max_tasks,
            packages=self.packages, **more, **({} if program is None else {"program": program}),
        )  # fmt: skip

    def read_again(self) -> Mapping[str, File]:
        """The files as they are now."""
        return files.read(self.sources) if self.sources else self.files

    def has_edited_modules(self) -> bool:
        """Whether a module was edited since the program has loaded it."""
        return _checksums(self._loaded) != self._loaded

    def restart_for(self, path: str, engine: Engine) -> None:
        """The program loads an edited file. Its other modules stay as it has them."""
        with self._lock:
            kept = {self._name_of(other) for other in list(self._loaded) if other != path} & self.files.keys()
            now = {**self.read_again(), **{name: self.files[name] for name in kept}}
            self.restart(engine, now, self._loaded | _checksums([path]))

    def restart(
        self,
        engine: Engine,
        given: Mapping[str, File] | None = None,
        loaded: dict[str, int | None] | None = None,
    ) -> None:
        """Ask for new executors with the given files or the present ones. If this raises, nothing changes."""
        with self._lock:
            now = self.read_again() if given is None else given
            loaded = _checksums(self._loaded) if loaded is None else loaded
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
            removed = sorted(self.files.keys() - now)
            call = _arguments(
                changed, removed=removed, restart=self._restarts, checksums=self._by_identity(loaded)
            )
            _send(engine, sessions.set_up, call, 0)
            self.files, self._for_job = now, None
            self._loaded = loaded
        forget_results()
        for update in list(self.served.values()):
            update(engine)
        engine.push()

    def _name_of(self, path: str) -> str:
        """The name under which a local file was shipped; empty if it was not."""
        for top, source in self.sources.items():
            if path == source or path.startswith(source + os.sep):
                name = top + path[len(source) :]
                if name in self.files:
                    return name
        return ""


#: What has to `forget` the results of old code when a client of this process restarts executors.
memories: Final[weakref.WeakSet[Any]] = weakref.WeakSet()
#: The shipment of each session.
of_engine: Final[weakref.WeakKeyDictionary[Engine, Shipment]] = weakref.WeakKeyDictionary()


def forget_results() -> None:
    """Executors were replaced, so the results that this process remembers may be those of old code."""
    for memory in list(memories):
        memory.forget()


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


def _checksums(paths: Iterable[str]) -> dict[str, int | None]:
    return {path: client_program.checksum(path) for path in list(paths)}


def _sources() -> tuple[str, list[tuple[str, int]]]:
    """The script, and the modules beside it and its own modules: a job may import those that it has not."""
    import glob

    script = os.path.basename(getattr(sys.modules.get("__main__"), "__file__", None) or "")
    folders = {os.path.dirname(path) for path in client_program.own_files().values()}
    folders.update(map(os.path.abspath, sys.path[:1]))
    own = sorted(folder for folder in folders if client_program.is_own("", folder + os.sep))
    paths = [path for folder in own for path in sorted(glob.glob(f"{glob.escape(folder)}/*.py"))]
    found = _checksums(paths[:CODE_FILES_MAX])
    return script, sorted((os.path.basename(path), value or 0) for path, value in found.items())


def _send(engine: Engine, function: Callable[..., None], call: tuple[int, bytes], flags: int) -> None:
    payload, attachments = wire.payload(*call, ())
    outbox = engine.outbox
    with outbox.lock:
        # Each setup has a function of its own, by which a durable session tells them apart.
        number = outbox.define(wire.KIND_PYTHON, wire.PICKLE, pickle.dumps(function, 5))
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
