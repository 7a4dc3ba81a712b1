"""What each session has asked of this executor: its code and environment, restarts, and a number of tasks.

Both clients send `set_up` as a setup: once before their initializer, and once for each restart, then only
with the files that have changed. A new executor gets all of them in order. It must not import anything from
an earlier version, so the settings, and the initializers after them, wait until the last known restart has
arrived, or else until the session's first task.
"""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Final

from isthmus_bridge.runtime.log_records import LEVEL_VARIABLE, root_level
from isthmus_bridge.shipping import folders, restarts
from isthmus_bridge.shipping.modules import MODULES, WORKING, Version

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
        self.has_working_dir = False
        self.env: dict[str, str] = {}
        self.packages = ""
        """The request for the environment in which this process was started."""
        self.restarts: dict[int, int] = {}
        """The number of restarts that have arrived, by session: its own, and those whose code it inherits."""
        self.tasks_left: int | None = None
        self.version: Version | None = None
        self.is_settled = False
        """Whether its settings have been made."""
        self.is_outdated = False
        """Whether its next task needs a new process."""
        self.waiting: list[Callable[[], object]] = []
        """Initializers that run once the settings have been made."""
        self.fail: Callable[[BaseException], object] | None = None
        """Makes its tasks fail, as after an initializer that raised this."""


class Tenants:
    """The sessions of this process that have such wishes."""

    def __init__(self) -> None:
        self.by_session: dict[int, Tenant] = {}
        self.current: Tenant | None = None
        """The one whose modules are in place."""
        self.setting_up = 0
        """The session whose setup is running."""
        self.is_frozen = False
        """Whether the process has become an actor's, whose callers must not change it."""
        self.when_forgotten: list[Callable[[int], object]] = []

    def of(self, session: int) -> Tenant:
        """The wishes of a session, which may be new."""
        return self.by_session.setdefault(session, Tenant(session))

    def use(self, tenant: Tenant | None) -> None:
        """Put the modules of a session in place."""
        old, new = (one.version if one else None for one in (self.current, tenant))
        if any(one and "TMPDIR" in one.env for one in (self.current, tenant)) and "tempfile" in sys.modules:
            # It reads the variable only once.
            vars(sys.modules["tempfile"])["tempdir"] = None
        self.current = tenant
        root_level.lower(tenant.env.get(LEVEL_VARIABLE, "") if tenant else "")
        if old is not new:
            if old is not None:
                old.leave()
            if new is not None:
                new.enter()

    def postpones(self, session: int, initializer: Callable[[], object]) -> bool:
        """Keep an initializer for later if the code is not final, or if this process will be replaced."""
        tenant = self.by_session.get(session)
        if tenant is None:
            if "_isthmus" not in sys.modules or not restarts.latest(session).number:
                return False
            tenant = self.of(session)
        if tenant.is_settled:
            return False
        tenant.waiting.append(initializer)
        return True

    def settle(self, tenant: Tenant) -> None:
        """Give the process the code, folder and environment of a session, and run its initializers."""
        tenant.is_settled = True
        self.use(None)
        os.environ.update(tenant.env)
        if tenant.files or tenant.has_working_dir:
            version = tenant.version = self._version(tenant.files)
            tenant.files = {}
            _go_to(version, tenant.has_working_dir)
            for change in version.changes:
                change.repeat()
        self.use(tenant)
        while tenant.waiting:
            tenant.waiting.pop(0)()

    def settle_late(self, tenant: Tenant) -> None:
        """Like `settle`, because a task has come before the restart that was expected."""
        try:
            self.settle(tenant)
        except (OSError, ValueError) as error:
            assert tenant.fail is not None, "only what `set_up` has brought can fail"
            tenant.fail(error)

    def forget(self, session: int) -> None:
        """A session has ended."""
        gone = self.by_session.pop(session, None)
        if gone is None:
            return
        if gone is self.current:
            self.use(None)
        if gone.version is not None and all(
            one.version is not gone.version for one in self.by_session.values()
        ):
            gone.version.release()
        for action in self.when_forgotten:
            action(session)

    def _version(self, files: dict[str, folders.File]) -> Version:
        digest = folders.digest(files)
        known = (one.version for one in self.by_session.values())
        return next((one for one in known if one and one.digest == digest), None) or Version(digest, files)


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
    packages_need_a_newer_worker: bool = False,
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
        inherited: pairs of another session and the number of its restarts, which count for this one too.
        packages_need_a_newer_worker: whether there is a request. An older worker refuses it with this name.
    """
    if "_isthmus" not in sys.modules:
        _set_up_engine(bool(files) or has_working_dir or packages_need_a_newer_worker, env)
        return
    if tenants.is_frozen:
        return
    tenant = tenants.of(tenants.setting_up)
    if tenant.restarts.get(tenant.session, -1) >= restart:
        # Taken for a new request, a repeated one would replace every executor that gets it.
        return
    if packages_need_a_newer_worker:
        from isthmus_bridge.shipping import built

        built.keep()
        tenant.packages = _format.removeprefix(WITH_PACKAGES).rstrip("\n")
    for name in removed:
        tenant.files.pop(name, None)
    programs = set(executable)
    tenant.files |= {name: (bytes(content), name in programs) for name, content in (files or {}).items()}
    tenant.has_working_dir |= has_working_dir
    tenant.env |= env or {}
    tenant.tasks_left = max_tasks or tenant.tasks_left
    is_last = True
    for session, number in (*inherited, (tenant.session, restart)):
        latest = restarts.note(session, number)
        tenant.is_outdated |= latest.replaces_this_process
        tenant.restarts[session] = number
        is_last = latest.number == number
    tenant.is_outdated |= tenant.is_settled
    # Only the session's own restarts, which come last above, are followed by further setups.
    if is_last and not tenant.is_outdated:
        tenants.settle(tenant)


def _set_up_engine(has_code: bool, env: Mapping[str, str] | None) -> None:
    """The processes of an engine are not ours to replace, and run the calls of several sessions at once."""
    if has_code:
        raise RuntimeError(
            "packages, py_modules and working_dir work only on the workers of Isthmus, and this task runs "
            'on an engine: submit it with backend="native", or install the code there'
        )
    os.environ.update(env or {})


def _standard_library() -> list[str]:
    """Its folders come before shipped files, because its modules serve all clients once they are imported."""
    folder = os.path.dirname(os.__file__)
    return [folder, os.path.join(folder, "lib-dynload")]


def _go_to(version: Version, has_working_dir: bool) -> None:
    names = (WORKING, MODULES) if has_working_dir else (MODULES,)
    paths = [os.path.join(version.folder.path, name) for name in names]
    if has_working_dir:
        os.makedirs(paths[0], 0o700, exist_ok=True)
        os.chdir(paths[0])
    sys.path[:0] = (_standard_library() if version.shadows_standard_library else []) + paths
    # For the child processes of tasks.
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [*paths, os.environ.get("PYTHONPATH")]))
