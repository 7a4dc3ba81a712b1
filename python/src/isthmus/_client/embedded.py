"""An embedded cluster: a child process `isthmus up` that ends together with its client.

The child watches its standard input. When this process ends, even by SIGKILL, the kernel closes the pipe, and
the child stops immediately with everything that it started.
"""

from __future__ import annotations

import contextlib
import fcntl
import functools
import json
import logging
import math
import os
import select
import shutil
import signal
import site
import subprocess
import sys
import sysconfig
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Sequence
from typing import IO, Final

from isthmus_bridge.runtime import finalization

from .._base import limits
from .._base.folder import working_directory
from .._base.hyperlink import Hyperlink
from ..errors import ClusterError
from . import cluster_log, libpython
from .hosted import repeat_warnings
from .state_folder import StateFolder

_UNCLEAN_END: Final = "an executor did not end cleanly"
#: The number of the system call, which is the same on x86-64 and on Arm.
_PIDFD_OPEN: Final = 434


def find_binary() -> str:
    """The path of the executable `isthmus`: from ISTHMUS_BINARY, else in this package, else on PATH.

    A checkout without an optimised build uses `isthmus-local` of the quick build.
    """
    named = os.environ.get("ISTHMUS_BINARY")
    if named:
        if not os.access(named, os.X_OK):
            raise ClusterError(f"ISTHMUS_BINARY names {named}, which is not an executable file")
        return named
    packaged = os.path.join(os.path.dirname(os.path.dirname(__file__)), "bin/isthmus")
    if os.access(packaged, os.X_OK):
        return packaged
    # In an editable install, this is a link into the build.
    if os.path.islink(packaged):
        # Only this link is followed, because `.build/release` is a link to a deeper folder.
        release = os.path.dirname(os.path.join(os.path.dirname(packaged), os.readlink(packaged)))
        quick = os.path.join(os.path.dirname(release), "quick/debug/isthmus-local")
        if os.access(quick, os.X_OK):
            return os.path.realpath(quick)
    on_path = shutil.which("isthmus")
    if on_path and not _is_own_script(on_path):
        return on_path
    raise ClusterError(
        "the executable `isthmus` is missing, so this installation can only connect to a cluster: "
        'Client("tcp://HOST:PORT", keys=...). To start one, which needs Linux, run `make build` in the '
        "repository and install the package again with `pip install ./python`, or set ISTHMUS_BINARY"
    )


@functools.cache
def _announce_quick_build() -> None:
    notice = "isthmus: this is the quick build, which runs slowly. `make build` makes the fast one."
    print(notice, file=sys.stderr)


def _is_own_script(path: str) -> bool:
    """This package's console script would search for the executable in the same way."""
    if os.path.realpath(path) == os.path.realpath(os.path.join(sys.prefix, "bin/isthmus")):
        return True
    # After `pip install --user` it is elsewhere, and names this Python.
    with contextlib.suppress(OSError), open(path, "rb") as file:
        start = b"#!" + os.fsencode(os.path.join(os.path.dirname(sys.executable), "python"))
        return file.read(len(start)) == start
    return False


def base_directory() -> str:
    """The folder that contains the folders of this user's clusters.

    `ClusterFolder` in the Swift code has the same rule, so that `isthmus status` finds these clusters.
    """
    longest = limits.SOCKET_PATH_BYTES_MAX - len("/embedded-01234567/scheduler.ipc")
    runtime = os.environ.get("XDG_RUNTIME_DIR")
    if runtime:
        base = os.path.join(runtime, "isthmus")
        if len(os.fsencode(base)) <= longest and os.access(os.path.join(runtime, ""), os.W_OK):
            return base
    return f"/tmp/isthmus-{os.getuid()}"


def make_directory() -> str:
    """Create a private folder for one cluster."""
    base = base_directory()
    try:
        os.makedirs(base, mode=0o700, exist_ok=True)
        owner = os.stat(base)
        if owner.st_uid != os.getuid() or owner.st_mode & 0o077:
            raise ClusterError(f"{base} must belong to you and to nobody else: `chmod 700 {base}`")
        sweep(base)
        directory = f"{base}/embedded-{os.urandom(4).hex()}"
        os.mkdir(directory, mode=0o700)
    except OSError as error:
        raise ClusterError(f"no folder for the sockets of a cluster: {error}") from None
    return directory


def sweep(base: str) -> None:
    """Remove the folders of clusters whose client was killed and whose process has ended.

    A running `isthmus up` holds a lock on its log and, once it listens, on the lock file of its socket.
    """
    removed = 0
    with os.scandir(base) as entries:
        for entry in entries:
            if removed >= limits.SWEPT_FOLDERS_MAX:
                return
            if entry.name.startswith("embedded-") and entry.is_dir(follow_symlinks=False):
                try:
                    if _is_abandoned(entry.path):
                        shutil.rmtree(entry.path, ignore_errors=True)
                        removed += 1
                except OSError:
                    # It was removed in the meantime, or belongs to another user.
                    continue


def _is_abandoned(directory: str) -> bool:
    found = os.lstat(directory)
    # A new folder exists for a moment before any file in it is locked.
    if found.st_uid != os.getuid() or time.time() - found.st_mtime < limits.START_SECONDS:
        return False
    return not any(_is_locked(f"{directory}/{name}") for name in ("log", "scheduler.ipc.lock"))


def _is_locked(path: str) -> bool:
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW)
    except FileNotFoundError:
        return False
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False


def import_path() -> dict[str, str]:
    """Variables with the entries of `sys.path` that a new interpreter would not have by itself."""
    own = {sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "purelib", "platlib")}
    own |= {os.path.join(path, "lib-dynload") for path in own}
    own |= {*site.getsitepackages(), site.getusersitepackages()}
    archive = f"python{sys.version_info.major}{sys.version_info.minor}.zip"
    own |= {os.path.join(prefix, sys.platlibdir, archive) for prefix in (sys.prefix, sys.base_prefix)}
    paths = list(dict.fromkeys(map(os.path.abspath, sys.path)))
    installed = sysconfig.get_path("purelib")
    appended = paths[paths.index(installed) :] if installed in paths else []
    folders, last = ([path for path in some if path not in own] for some in (paths, appended))
    if not last:
        return {"PYTHONPATH": os.pathsep.join(folders), "ISTHMUS_PATH_LAST": ""}
    from isthmus_bridge.runtime import path_order

    return {"PYTHONPATH": path_order.with_startup(folders), path_order.VARIABLE: os.pathsep.join(last)}


def _with_dask_settings(environment: dict[str, str]) -> dict[str, str]:
    if "dask.config" not in sys.modules:
        return environment
    # It loads the engine, which other programs import while their cluster starts.
    from .._engines.dask import settings as dask_settings

    return dask_settings.inherited(environment)


_running_clusters: weakref.WeakSet[Cluster] = weakref.WeakSet()
#: The work that clusters have lost, by their addresses, until a call has raised that.
_losses: dict[str, str] = {}


class Cluster:
    """A running `isthmus up --embedded`."""

    def __init__(
        self,
        slots: int | None,
        python: str | os.PathLike[str] | None,
        swift: str | os.PathLike[str] | None,
        backends: Sequence[str] = (),
        autoscale: tuple[int, int] | None = None,
        dashboard: bool = False,
        on: str | None = None,
        state: StateFolder | None = None,
        grace: float = math.inf,
        accepts_loss: bool = False,
        preload: Sequence[str] = (),
    ) -> None:
        self.state = state
        self._grace = grace
        self._accepts_loss = accepts_loss or state is not None
        #: When the first wait for accepted work began, and the request that the cluster has yet to answer.
        self._closing_since = math.inf
        self._request: tuple[str, float] | None = None
        #: What is lost because the program has not waited for all work.
        self._dropped = ""
        binary = find_binary()
        # Whoever names the executable knows which one it is.
        if os.path.basename(binary) == "isthmus-local" and not os.environ.get("ISTHMUS_BINARY"):
            _announce_quick_build()
        self.directory = make_directory()
        self.log = f"{self.directory}/log"
        #: The working directory of its tasks, if they run on this machine.
        self.folder = working_directory() if on is None else None
        self._is_hosted, self._stopped = on is not None, threading.Event()
        command = [binary, "up", "--embedded", "--log-format=json", "--directory", self.directory]
        #: Unless it is given, the cluster chooses it and says so when it is ready.
        self.slots = slots
        #: Whether all its tasks run on this machine.
        self.shares_files = not backends and on is None
        #: The name of the engine, if all tasks run on the workers that it hosts.
        self.only_host = None if on is None or backends else on.partition(":")[0]
        if slots is not None:
            command += ["--slots", str(slots)]
        command += ["--python", os.fspath(python) if python is not None else sys.executable]
        if python is None:
            libpython.link_into(self.directory)
        if autoscale is not None:
            command += ["--autoscale", f"{autoscale[0]}:{autoscale[1]}"]
        if on is not None:
            command += ["--on", on]
        if state is not None:
            command += ["--state", state.path]
        if dashboard:
            command += ["--dashboard"]
        if preload:
            command += ["--preload", ",".join(preload)]
        if swift is not None:
            command += ["--swift", os.fspath(swift)]
        for address in backends:
            command += ["--backend", address]
        environment = _with_dask_settings(os.environ | import_path())
        # Our `sitecustomize` would take the processes of a driver's own cluster for those of the driver.
        environment.pop("ISTHMUS_DRIVER_NOTES", None)
        try:
            with open(self.log, "wb") as log:
                # The child inherits the lock with the file, so the lock is released when the child ends.
                fcntl.flock(log, fcntl.LOCK_EX)
                # A new session, so that Ctrl-C on the terminal reaches only this process.
                self.process: subprocess.Popen[bytes] = subprocess.Popen(
                    command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, env=environment,
                    start_new_session=True,
                )  # fmt: skip
        except OSError as error:
            shutil.rmtree(self.directory, ignore_errors=True)
            raise ClusterError(f"{binary} cannot be started: {error.strerror}") from None
        _running_clusters.add(self)
        self.address = self.control = self.dashboard_url = ""
        self.descriptor = -1

    def wait_until_ready(self) -> None:
        """Read the line with the addresses of the cluster. Raises `ClusterError`."""
        output = _stream(self.process.stdout)
        # Not `select.select`, which refuses descriptors from 1024 on.
        poller = select.poll()
        poller.register(output, select.POLLIN)
        began = time.monotonic()
        usual = limits.HOSTED_START_SECONDS if self._is_hosted else limits.START_SECONDS
        patience = usual = usual if self.state is None else limits.DURABLE_START_SECONDS
        line = b""
        while not line.endswith(b"\n"):
            waited = time.monotonic() - began
            if patience == usual and self._has_logged_error():
                patience = waited + limits.START_WITH_ERROR_SECONDS
            if waited >= patience:
                self._give_up(f"did not become ready within {waited:.0f} s")
            if not poller.poll(1_000 * min(patience - waited, limits.START_LOOK_SECONDS)):
                continue
            chunk = os.read(output.fileno(), 4096)
            if not chunk:
                self.process.wait()
                self._give_up(self._exit_description())
            line += chunk
        try:
            ready = json.loads(line)
            if "error" in ready:
                self.stop()
                raise ClusterError(f"no workers can run on {ready['error']}")
            self.address, self.control = str(ready["address"]), str(ready["control"])
            self.dashboard_url = Hyperlink(ready.get("dashboard", ""))
            self.slots = ready.get("slots", self.slots) or None
        except (ValueError, KeyError, TypeError):
            self._give_up(f"did not say where it listens: {line[:200]!r}")
        try:
            self.descriptor = _open_process(self.process.pid)
        except OSError as error:
            self._give_up(f"cannot be watched, which needs pidfd_open of Linux 5.3: {error.strerror}")
        if self._is_hosted:
            threading.Thread(
                target=repeat_warnings, args=(self.log, self._stopped), name="isthmus-hosted", daemon=True
            ).start()

    def say_why_it_ended(self) -> str:
        """Wait for the child to end and describe how it ended."""
        self.process.wait()
        return f"the embedded cluster {self._exit_description()}{self.quoted_log()}"

    def await_work(self, work: str) -> bool:
        """Wait a moment for this part of the accepted work. Call it again until it returns True.

        ProgramRequests.swift answers, and says which parts there are.
        """
        now = time.monotonic()
        self._closing_since = min(self._closing_since, now)
        if now >= self._closing_since + self._grace:
            work = "none"
        if self._request is None or self._request[0] != work:
            self._request = work, now
            # A child that has ended has closed its output, and the session has reported that.
            with contextlib.suppress(BrokenPipeError):
                os.write(_stream(self.process.stdin).fileno(), f"{work}\n".encode())
        answer = _stream(self.process.stdout).fileno()
        poller = select.poll()
        poller.register(answer, select.POLLIN)
        if not poller.poll(1_000 * limits.STOP_LOOK_SECONDS):
            return work == "none" and now > self._request[1] + limits.STOP_SECONDS
        self._request = None
        loss = os.read(answer, 8_192).partition(b"\n")[0].decode(errors="replace")
        _losses.pop(self.address, None)
        loss = "" if self._accepts_loss else loss
        self._dropped = "" if work == "all" else loss
        if loss and work == "all":
            _losses[self.address] = loss
        return True

    def take_loss(self) -> str:
        """After `stop`, say once which accepted work is lost; empty if none is."""
        return _losses.pop(self.address, "") if self._stopped.is_set() else ""

    def stop(self, is_patient: Callable[[], bool] = lambda: False) -> None:
        """End the child and remove its folder. May be called again.

        While `is_patient`, the executors get their time for threads and exit handlers.
        """
        self._stopped.set()
        process = self.process
        if process.stdin is not None:
            process.stdin.close()
        if not self._await_end(is_patient):
            process.kill()
            process.wait()
            logging.getLogger("isthmus").warning(
                "the embedded cluster was killed, because it did not end in time; threads and exit handlers "
                "of its tasks may have been cut off"
            )
        self._repeat_unclean_ends()
        if self._dropped:
            logging.getLogger("isthmus").warning("%s", self._dropped)
            self._dropped = ""
        if process.stdout is not None:
            process.stdout.close()
        if self.descriptor >= 0:
            os.close(self.descriptor)
            self.descriptor = -1
        shutil.rmtree(self.directory, ignore_errors=True)
        if self.state is not None:
            self.state.release()
        _running_clusters.discard(self)

    def _await_end(self, is_patient: Callable[[], bool]) -> bool:
        began, patience = time.monotonic(), finalization.timeout() + limits.STOP_OVERTIME_SECONDS
        # `Popen.wait` with a timeout sleeps in growing steps.
        poller = select.poll()
        if self.descriptor >= 0:
            poller.register(self.descriptor, select.POLLIN)
        while self.process.poll() is None:
            if time.monotonic() - began >= (patience if is_patient() else limits.STOP_SECONDS):
                return False
            poller.poll(1_000 * limits.STOP_LOOK_SECONDS)
        return True

    def _repeat_unclean_ends(self) -> None:
        """The user does not see the cluster's own log."""
        with contextlib.suppress(OSError), open(self.log, errors="replace") as log:
            for event in cluster_log.events(log):
                if event.message == _UNCLEAN_END:
                    logging.getLogger("isthmus").warning("%s: %s", event.message, event.fields["why"])

    def _give_up(self, words: str) -> None:
        message = f"the embedded cluster {words}{self.quoted_log()}"
        self.process.kill()
        self.stop()
        raise ClusterError(message)

    def _exit_description(self) -> str:
        code = self.process.returncode
        if code is not None and code < 0:
            return f"was killed by {signal.Signals(-code).name}"
        return f"ended with exit code {code}"

    def _last_events(self) -> Iterator[cluster_log.Event]:
        return cluster_log.events(cluster_log.last_lines(self.log))

    def _has_logged_error(self) -> bool:
        return any(event.level == "error" for event in self._last_events())

    def quoted_log(self) -> str:
        """The end of the log, to be appended to a sentence; empty if there is none."""
        tail = cluster_log.tail(self.log)
        return f". The end of its log:\n{tail}" if tail else ""


@contextlib.contextmanager
def claiming(folder: str | os.PathLike[str] | None) -> Iterator[StateFolder | None]:
    """Take the state folder, if there is one. If the block raises, the folder is free again."""
    state = None if folder is None else StateFolder(folder)
    try:
        yield state
    except BaseException:
        if state is not None:
            state.release()
        raise


@contextlib.contextmanager
def during_start(cluster: Cluster | None) -> Iterator[None]:
    """Run a block, and then wait until the cluster is ready. If the block raises, the cluster is stopped."""
    try:
        yield
    except BaseException:
        if cluster is not None:
            cluster.stop()
        raise
    if cluster is not None:
        cluster.wait_until_ready()


def fail_for_losses(others: Sequence[str]) -> None:
    """Called at the end of the program. Report the lost work that no call has raised, also in the status."""
    losses = [*_losses.values(), *filter(None, others)]
    for loss in losses:
        logging.getLogger("isthmus").error("%s", loss)
    if losses:
        import ctypes

        # Python ignores an exception or an exit from its exit handlers. This runs after all of them.
        libc = ctypes.CDLL(None)
        libc["__cxa_atexit"](libc["_exit"], ctypes.c_void_p(1), None)
    _losses.clear()


def _open_process(pid: int) -> int:
    """A descriptor that becomes readable when the process ends. Raises `OSError`."""
    import ctypes

    # A Python that was built for old systems, such as that of conda-forge, has no `os.pidfd_open`.
    syscall = ctypes.CDLL(None, use_errno=True).syscall
    descriptor: int = syscall(ctypes.c_long(_PIDFD_OPEN), ctypes.c_long(pid), ctypes.c_long(0))
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


def _stream(stream: IO[bytes] | None) -> IO[bytes]:
    assert stream is not None
    return stream


def _close_pipes_in_child() -> None:
    """Close the pipes in a forked child; otherwise the cluster would survive its client."""
    for cluster in list(_running_clusters):
        if cluster.process.stdin is not None:
            os.close(cluster.process.stdin.fileno())
        if cluster.state is not None:
            cluster.state.release()
    _running_clusters.clear()
    _losses.clear()


os.register_at_fork(after_in_child=_close_pipes_in_child)
