"""What each session has asked of this executor: its code and variables, and a number of tasks.

Both clients send `set_up` as a setup: once before their initializer, and once for each restart, then only
with the files that have changed. The worker reads these too; see `SessionEnvironments.swift`. It gives a
process only sessions of one program, with equal code and variables, so those of the first are set for all.
"""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.base import gpus
from isthmus_bridge.runtime import client_program
from isthmus_bridge.runtime.log_records import LEVEL_VARIABLE, root_level
from isthmus_bridge.runtime.shipping import folders, modules

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

__all__ = ["FORMAT", "PLANNED", "WITH_PACKAGES", "Tenant", "set_up", "tenants"]

FORMAT: Final = "isthmus-code/1"
"""The first argument of `set_up`. It marks such a setup, and has a version because journals store it."""
WITH_PACKAGES: Final = FORMAT + " packages "
"""Takes its place, followed by one line with the request. The worker reads that before any executor does."""
PLANNED: Final = "planned: "
"""Begins the reason for a replacement that a client has asked for. The worker does not log it as a fault."""


class Tenant:
    """The wishes of one session."""

    def __init__(self, session: int) -> None:
        self.session = session
        self.files: dict[str, folders.File] = {}
        """Those that have arrived, until the session's setups are complete."""
        self.has_working_dir = False
        self.env: dict[str, str] = {}
        self.packages = ""
        """The request for the environment in which this process was started."""
        self.restart = -1
        """The number of the last restart that has arrived."""
        self.program = session
        self.inherited: set[int] = set()
        self.tasks_left: int | None = None
        self.initializer: tuple[Any, ...] = ()
        """The arguments of `tasks.setup.inherit`, if it has a Python initializer."""
        self.swift_initializer: tuple[bytes, bytes] | None = None
        """The encoded definition and arguments, if it has a Swift initializer."""


class Tenants:
    """The sessions of this process that have such wishes."""

    def __init__(self) -> None:
        self.by_session: dict[int, Tenant] = {}
        self._arriving: dict[int, Tenant] = {}
        self.program = 0
        """The number of the program that this process serves. It is known once `family` is."""
        self.family: set[int] = set()
        """The first session of this process, and those from which it descends. They share their folder."""
        self.current: Tenant | None = None
        """The one whose task is running."""
        self.setting_up = 0
        """The session whose setup is running."""
        self.is_frozen = False
        """Whether the process has become an actor's, whose callers must not change it."""
        self.when_forgotten: list[Callable[[int], object]] = []
        self.for_all_tasks: Callable[[Callable[[], object]], object] = lambda change: change()
        """Makes a change to the process that no task undoes."""
        self.check_packages: Callable[[str], object] = lambda _: None
        """In the process of an engine, raises unless that has what a request for packages asks for."""
        self.write = folders.write_for_worker
        """Writes the files, and returns where they are."""
        self.is_settled = False
        """Whether the process has its code and variables."""
        self.files: Mapping[str, folders.File] = {}
        self.folder = ""
        """Where these files are; empty without shipped code."""

    def of(self, session: int) -> Tenant:
        """The wishes of a session, which may be new."""
        return self.by_session.get(session) or self._arriving.setdefault(session, Tenant(session))

    def join(self, session: int, program: int | None = None) -> None:
        """This session has work here. The first one says which program this process serves."""
        if not self.family:
            self.program = session if program is None else program
            self.family = {session}

    def use(self, tenant: Tenant | None) -> None:
        """A task or an initializer of this session is next."""
        self.current = tenant
        root_level.lower(tenant.env.get(LEVEL_VARIABLE, "") if tenant else "")

    def settle(self, tenant: Tenant, folder: str) -> None:
        """Give the process the code and variables of a session, unless it has them from an earlier one."""
        self._arriving.pop(tenant.session, None)
        if not self.family:
            self.join(tenant.session, tenant.program)
            self.family |= tenant.inherited
        # The tasks of a session without wishes take the short way through the main loop.
        if not (folder or tenant.env or tenant.packages or tenant.tasks_left is not None):
            return
        self.by_session[tenant.session] = tenant
        files, tenant.files = tenant.files, {}
        variables = dict(tenant.env)
        level = variables.pop(LEVEL_VARIABLE, None)
        # The script of a driver has a process of its own, and its folder has another form.
        is_shared = self.write is folders.write_for_worker
        if not self.is_settled and (folder or variables):
            if is_shared:
                modules.refuse_hidden(files)
            path = self.write(folder, files) if folder else ""

            def change() -> None:
                python_path = variables.pop("PYTHONPATH", "")
                os.environ.update(variables)
                modules.enter(path, files, tenant.has_working_dir, python_path)

            self.for_all_tasks(change)
            self.files, self.folder, self.is_settled = files, path, True
        if tenant.has_working_dir and is_shared:
            folders.note_session(self.folder, tenant.session)
        # Sessions that differ only in this variable share their executors.
        if level is not None:
            os.environ[LEVEL_VARIABLE] = level
        self.use(tenant)

    def forget(self, session: int) -> None:
        """A session has ended."""
        self._arriving.pop(session, None)
        gone = self.by_session.pop(session, None)
        if gone is not None and gone is self.current:
            self.use(None)
        for action in self.when_forgotten:
            action(session)


tenants: Final = Tenants()


def set_up(
    _format: str,
    *,
    files: Mapping[str, bytes] | None = None,
    executable: Sequence[str] = (),
    removed: Sequence[str] = (),
    has_working_dir: bool = False,
    env: Mapping[str, str] | None = None,
    max_tasks: int = 0,
    restart: int = 0,
    inherited: Sequence[Sequence[int]] = (),
    program: int | None = None,
    checksums: Mapping[str, int] | None = None,
    packages_need_a_newer_worker: bool = False,  # noqa: ARG001
    folder: str | None = None,
) -> None:
    """Add to the wishes of the session whose setup this is.

    Args:
        _format: `FORMAT`, or `WITH_PACKAGES` and a request.
        files: new and changed files, by their names below `WORKING` and `MODULES`.
        executable: those of them that are programs.
        removed: files of earlier setups that are gone.
        has_working_dir: whether tasks run in `WORKING`.
        env: environment variables.
        max_tasks: after how many tasks of the session a process is replaced; 0 for never.
        restart: the number of the restart that this setup asks for; 0 for none.
        inherited: the sessions from which this one descends, and whose folder it shares. Each is the first
            item of a list.
        program: the number of the program whose executors the session uses. By default, that is the sum of
            its own number and `restart`.
        checksums: with a restart, the versions of the program's modules; see `client_program`.
        packages_need_a_newer_worker: ignored. Stored setups with a request have it.
        folder: where the files belong, below `folders.ROOT`. Only the worker gives it, in a call of its own
            that says that the setups are complete.
    """
    env = gpus.checked(env or {})
    has_packages = _format.startswith(WITH_PACKAGES)
    if "_isthmus" not in sys.modules:
        if has_packages:
            tenants.check_packages(_format.removeprefix(WITH_PACKAGES))
        _set_up_engine(has_working_dir, env)
        return
    if tenants.is_frozen:
        return
    tenant = tenants.of(tenants.setting_up)
    if folder is not None:
        tenants.settle(tenant, folder)
        return
    if tenant.restart >= restart:
        # A repeated setup would bring back the files of an earlier version.
        return
    if has_packages:
        from isthmus_bridge.runtime.shipping import built

        built.keep()
        tenant.packages = _format.removeprefix(WITH_PACKAGES).rstrip("\n")
    for name in removed:
        tenant.files.pop(name, None)
    programs = set(executable)
    tenant.files |= {name: (bytes(content), name in programs) for name, content in (files or {}).items()}
    tenant.has_working_dir |= has_working_dir
    tenant.env |= env
    tenant.tasks_left = max_tasks or tenant.tasks_left
    tenant.restart = restart
    tenant.program = (tenant.session + restart) % 2**64 if program is None else program
    tenant.inherited.update(one[0] for one in inherited)
    client_program.checksums.update(checksums or {})


def _set_up_engine(has_working_dir: bool, env: dict[str, str]) -> None:
    """The processes of an engine are not ours to replace, and run the calls of several sessions at once.

    Shipped modules are there already; see `backends.shipped`.
    """
    if has_working_dir:
        raise RuntimeError(
            "working_dir works only on the workers of Isthmus, and this task runs on an engine: submit it "
            'with backend="native", or use a client without it'
        )
    # Only executors read it.
    env.pop(LEVEL_VARIABLE, None)
    # The process has mostly started with them. Setting one again would count as a change for its other calls.
    os.environ.update({name: value for name, value in env.items() if os.environ.get(name) != value})
