"""What a program imports on the way to its first result, and when."""

from __future__ import annotations

import subprocess
import sys
import sysconfig
import textwrap
from pathlib import Path

#: They take long to import, and a cluster can start without them.
FOR_A_SESSION = ["cloudpickle", "dataclasses", "isthmus.future", "isthmus.options", "isthmus._protocol.wire"]
FOR_FEATURES = [
    *("asyncio", "difflib", "html", "isthmus._services", "isthmus._engines.dask.run", "isthmus._tasks.maps"),
    "isthmus_bridge.values.neutral",
]

#: Each module delays every program by about 0.2 ms. Import a feature where it is first used.
OWN_MODULES_MAX = 200

#: Calls `during_import` of the program when the first client begins to import the engine.
HOOK = """
import sys
class Hook:
    def find_spec(self, name, *_):
        if name == "isthmus._session.threads.engine":
            sys.meta_path.remove(self)
            during_import()
sys.meta_path.insert(0, Hook())
"""


def printed(script: str, before: str = "") -> list[str]:
    command = [sys.executable, "-W", "ignore", "-c", before + textwrap.dedent(script)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.splitlines()


def test_a_cluster_starts_before_the_engine_is_imported_and_features_wait_for_their_use() -> None:
    script = f"""
        import sys
        def note(event, arguments):
            if event == "subprocess.Popen" and "--embedded" in arguments[1]:
                print([name for name in {FOR_A_SESSION + FOR_FEATURES} if name in sys.modules])
        sys.addaudithook(note)
        from isthmus import Client, ClusterError
        with Client(slots=1) as client:
            print(client.submit(abs, -1).result(40))
        print([name for name in {FOR_A_SESSION + FOR_FEATURES} if name in sys.modules])
    """
    assert printed(script) == ["[]", "1", str(FOR_A_SESSION)]


def test_an_ordinary_script_its_executor_and_an_actor_load_nothing_that_they_do_not_use() -> None:
    script = """
        import sys
        before = set(sys.modules)
        import isthmus
        def loaded(*names):
            return [name for name in names if name in sys.modules and name not in before]
        class Counter:
            pass
        unused = "asyncio", "decimal", "pathlib", "ssl", "zmq"
        of_client = ["ctypes", "isthmus", "json", "socket"]
        # In Python 3.10, cloudpickle imports it through `platform`.
        if sys.version_info >= (3, 11):
            of_client.append("subprocess")
        with isthmus.Client(slots=1) as client:
            for _ in range(3):
                found = client.submit(loaded, *unused, *of_client)
            print(found.result(40), loaded(*unused, "hashlib", "isthmus._session.threads.blocking"))
            print(sum(name.startswith("isthmus") for name in sys.modules))
            client.actor(Counter).close()
            print(loaded(*unused))
    """
    of_tasks, count, of_actor = printed(script)
    assert (of_tasks, of_actor) == ("[] []", "[]")
    assert int(count) <= OWN_MODULES_MAX


def test_a_python_is_asked_for_its_library_only_if_it_is_not_the_running_one(tmp_path: Path) -> None:
    script = f"""
        import os, sys, venv
        from pathlib import Path
        from isthmus import Client, ClusterError
        folder = Path({str(tmp_path)!r})
        venv.create(folder, symlinks=True)
        (packages,) = folder.glob("lib/*/site-packages")
        note = f"import sys; sys.flags.isolated and open({{str(folder / 'asked')!r}}, 'w').close()"
        (packages / "note.pth").write_text("\\n".join([*sys.path, note]))
        sys.executable = str(folder / "bin/python")
        commands = set()
        for python in (None, sys.executable):
            with Client(slots=1, python=python) as client:
                commands.add(client.submit(Path("/proc/self/cmdline").read_text).result(40))
            print((folder / "asked").exists(), len(commands))
        os.remove(sys.executable)
        os.symlink("/bin/true", sys.executable)
        try:
            Client(slots=1)
        except ClusterError as error:
            print("does not answer like CPython" in str(error))
    """
    # Some builds, such as those of conda, name a static library.
    library = "/".join(sysconfig.get_config_vars("LIBDIR", "INSTSONAME"))
    is_known = ".so" in library and Path(library).exists()
    assert printed(script) == [f"{not is_known} 1", "True 1", "True"]


def test_an_interrupt_while_the_engine_is_imported_stops_the_cluster() -> None:
    script = """
        import os
        from isthmus import Client
        from isthmus._client import embedded
        def during_import():
            started.extend(embedded._running_clusters)
            raise KeyboardInterrupt
        started = []
        try:
            Client(slots=1)
        except KeyboardInterrupt:
            print([(one.process.returncode is None, os.path.exists(one.directory)) for one in started])
        with Client(slots=1) as client:
            print(client.submit(abs, -1).result(40))
    """
    assert printed(script, HOOK) == ["[(False, False)]", "1"]


def test_a_child_that_is_forked_while_another_thread_imports_the_engine_can_start_a_client() -> None:
    script = """
        import os, signal, threading
        from isthmus import Client
        is_importing, is_forking = threading.Event(), threading.Event()
        def during_import():
            is_importing.set()
            is_forking.wait(40)
        def work():
            with Client(slots=1) as client:
                print(client.submit(abs, -1).result(40), flush=True)
        os.register_at_fork(before=is_forking.set)
        thread = threading.Thread(target=work)
        thread.start()
        is_importing.wait(40)
        if os.fork() == 0:
            signal.alarm(40)
            work()
            os._exit(0)
        os.wait()
        thread.join()
    """
    assert printed(script, HOOK) == ["1", "1"]


def test_the_engine_can_be_imported_by_a_thread_that_outlives_the_main_one() -> None:
    script = """
        import threading
        from isthmus import Client
        def work():
            threading.main_thread().join()
            from isthmus._client import connection
            print(connection.Connection.__name__)
        threading.Thread(target=work).start()
    """
    assert printed(script) == ["Connection"]
