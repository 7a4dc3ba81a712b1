"""A driver gives what its program gives in a clean copy of its folder, also in the second run."""

import asyncio
import fcntl
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from backend_engines import SECONDS
from kit.cluster import eventually

import isthmus
from isthmus_bridge.drivers import limits, run_folder, written
from isthmus_bridge.runtime.shipping import folders

celery_only, ray_only = pytest.mark.engines("celery"), pytest.mark.engines("ray")


@pytest.fixture(scope="module")
def project(engine):
    folder = engine.folder / "project"
    (folder / "lib").mkdir(parents=True)
    for name, text in {"tax.py": "TAX = 19", "lib/extra.py": "NAME = 'extra'", "old.txt": "old"}.items():
        (folder / name).write_text(text)
    return folder


@pytest.fixture(scope="module")
def driving(engine, client, project):
    """A cluster of its own, because a driver worker would stay in the one that other tests share."""
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(engine.folder)
        patch.setenv("REGION", "production")
        how = {"working_dir": project, "env": {"LETTER": "Dear ${NAME} in $HOME"}, "forward_output": False}
        with isthmus.Client(slots=0, backends=[engine.address], **how) as own:
            yield own.options(drives=engine.name, timeout=2 * SECONDS)


def run(driving, script, *arguments, **settings):
    """The value that the script prints last."""
    command = isthmus.command("python", "-c", script, *arguments, text=True, **settings)
    lines = driving.submit(command).result(2 * SECONDS).stdout.splitlines()
    return json.loads(next(line for line in reversed(lines) if line.startswith("[")))


@celery_only
@pytest.mark.parametrize("kind", ["function", "command"])
def test_each_run_starts_clean_and_its_client_is_told_of_its_files(driving, tmp_path, caplog, kind):
    script = "echo 1 >> out.csv; echo 2 >> tax.py; rm old.txt"
    call = (os.system, script) if kind == "function" else (isthmus.command("sh", "-c", script),)
    driving.submit(*call).result(SECONDS)
    second = driving.submit(*call)
    for name, text in {"tax.py": "TAX = 25", "old.txt": "old"}.items():
        (tmp_path / name).write_text(text)
    with pytest.warns(RuntimeWarning, match=r"tax\.py has changed meanwhile"):
        assert isthmus.fetch_files(driving, second, tmp_path) == [
            tmp_path / "out.csv",
            tmp_path / "tax.py.isthmus-1",
        ]
    found = {path.name: path.read_text() for path in tmp_path.iterdir()}
    assert found == {"out.csv": "1\n", "tax.py": "TAX = 25", "tax.py.isthmus-1": "TAX = 192\n"}
    assert driving.submit(written.contents, second.task_id).result(SECONDS)["out.csv"] == b"1\n"
    eventually(lambda: second.task_id in caplog.text, "the warning")
    assert "has changed 'out.csv', 'tax.py', 'old.txt' only in its temporary folder" in caplog.text


@celery_only
@pytest.mark.parametrize(("result", "concurrency"), [("pickle", 1), ("neutral", 1), ("pickle", 2)])
def test_the_callers_of_an_actor_are_told_of_its_files(driving, tmp_path, caplog, result, concurrency):
    class Shell:
        def __init__(self):
            from isthmus_bridge.tasks.actors import resident

            # An interpreter of Swift is an actor with neutral results that ends in this way.
            resident.ends_with_process = result == "neutral"

        def run(self, script):
            return os.system(script)

        def __stop__(self):
            Path("last").touch()

    with driving.options(result=result).actor(Shell, concurrency=concurrency) as shell:
        shell.run("cat tax.py").result(SECONDS)
        assert "has changed" not in caplog.text
        shell.run("echo 1 > out.csv").result(SECONDS)
        assert "this driver has changed 'out.csv' only in" in caplog.text
        assert shell.actor_id in caplog.text
    eventually(lambda: "has changed 'last', 'out.csv' only in" in caplog.text, "the last warning")
    assert isthmus.fetch_files(driving, shell.actor_id, tmp_path) == [tmp_path / "last", tmp_path / "out.csv"]


@celery_only
def test_private_files_stay_private_and_those_beside_the_folder_are_named(driving, tmp_path):
    script = "import os; os.mkdir('../results'); os.open(os.environ['PWD'] + '/token', os.O_CREAT, 0o600)"
    future = driving.submit(isthmus.command("python", "-c", script))
    with pytest.warns(RuntimeWarning, match=r"\.\./results was not brought back"):
        assert asyncio.run(isthmus.fetch_files_async(driving, future, tmp_path)) == [tmp_path / "token"]
    assert (tmp_path / "token").stat().st_mode & 0o777 == 0o600


@celery_only
def test_a_driver_without_changes_is_not_warned_of(driving, tmp_path):
    quiet = driving.submit(isthmus.command("sh", "-c", "touch tax.py; python -c 'import tax'"))
    assert isthmus.fetch_files(driving, quiet, tmp_path) == []
    assert written.NOTICE not in quiet.output.stderr
    with pytest.raises(FileNotFoundError, match="has no files of the task"):
        isthmus.fetch_files(driving, f"{0:016x}-1", tmp_path)


TASKS = """
import json, os, pathlib, sys, ray

os.environ |= {"REGION": "north", "NEW": "$$ ${"}
del os.environ["HOME"]
os.environ |= {"OWN": "of the driver", "PYTHONHASHSEED": "0"}
ray.init(num_cpus=64, num_gpus=1, resources={"licence": 1})
pathlib.Path("late.txt").write_text("late")

@ray.remote
def look():
    import extra, tax
    pathlib.Path("out.csv").write_text(f"{extra.NAME} {tax.TAX} {pathlib.Path('late.txt').read_text()}")
    names = "REGION", "NEW", "HOME", "LETTER", "OF_COMMAND", "OWN"
    return [*map(os.getenv, names), sys.flags.hash_randomization]

def failure(wait):
    try:
        wait()
    except RuntimeError as error:
        return str(error).partition(",")[0]

seen = ray.get(look.options(runtime_env={"env_vars": {"PYTHONPATH": "lib", "OWN": "own"}}).remote())
needy = look.options(num_cpus=3).remote()
failures = [failure(lambda: ray.get(needy))]
ray.cancel(needy)
group = ray.util.placement_group([{"CPU": 1}] * 8)
while (failed := failure(lambda: ray.wait([group.ready()]))) == failures[0]:
    pass
print(json.dumps([seen, pathlib.Path("out.csv").read_text(), *failures, failed]))
"""


@ray_only
@pytest.mark.long
def test_tasks_of_ray_have_the_folder_and_variables_and_do_not_wait_for_declared_resources(driving):
    assert run(driving, TASKS, env={"OF_COMMAND": "yes"}) == [
        ["north", "$$ ${", None, "Dear ${NAME} in $HOME", "yes", "own", 0],
        "extra 19 late",
        "Ray waits for CPU=3",
        "Ray waits for CPU=8",
    ]


AWAITING = """
import asyncio, sys, ray

class Errors:
    def write(self, text):
        if "wait for ever" in text:
            loop.call_soon_threadsafe(waiting.cancel)
        return sys.__stderr__.write(text)

    def __getattr__(self, name):
        return getattr(sys.__stderr__, name)

async def work():
    await ray.remote(num_cpus=3)(lambda: 1).remote()

ray.init(num_cpus=3)
loop = asyncio.new_event_loop()
waiting = loop.create_task(work())
sys.stderr = Errors()
loop.run_until_complete(asyncio.wait([waiting]))
print("[]")
"""


@ray_only
def test_a_driver_that_awaits_a_declared_resource_warns(driving, caplog):
    run(driving, AWAITING)
    words = "this driver may wait for ever: Ray waits for CPU=3"
    eventually(lambda: words in caplog.text, "the client warns")


DEVICES = """
import json, os, socket, ray

server = socket.create_server(("127.0.0.1", 0))

def attempt(selection, **settings):
    os.environ["CUDA_VISIBLE_DEVICES"] = selection
    try:
        with ray.init(**settings):
            return ray.get(ray.remote(num_gpus=1)(lambda: os.getenv("CUDA_VISIBLE_DEVICES")).remote())
    except ValueError as error:
        return str(error).partition(", but")[0].removesuffix(f":{server.getsockname()[1]}")

print(json.dumps([
    attempt("2,3"), attempt("1,0"), attempt("0", num_gpus=2), attempt("0", resources={"tape": 1}),
    attempt("0", address=f"ray://127.0.0.1:{server.getsockname()[1]}"),
]))
"""


@ray_only
@pytest.mark.long
def test_a_driver_gets_the_devices_and_the_cluster_that_it_names_or_an_error(driving):
    assert run(driving, DEVICES) == [
        "this driver sets CUDA_VISIBLE_DEVICES=2,3",
        "0",
        "ray.init declares GPU=2",
        "ray.init declares tape=1",
        "this program names the Ray at ray://127.0.0.1",
    ]


# Ray Serve works like this: the actor of the first job makes the replicas of all later ones.
DEPLOY = """
import json, os, sys, ray

os.environ[sys.argv[1]] = "set"
ray.init(namespace="shop")

@ray.remote(num_cpus=0)
class Replica:
    def answer(self):
        import tax
        return [tax.TAX, [name for name in ("FIRST", "SECOND") if name in os.environ], os.getcwd()]

@ray.remote(num_cpus=0)
class Controller:
    def deploy(self, kind, environment):
        return ray.get(kind.options(runtime_env=environment).remote().answer.remote())

    def folder(self):
        return os.getcwd()

controller = Controller.options(name="controller", lifetime="detached", get_if_exists=True).remote()
own = dict(ray.get_runtime_context().runtime_env)
parts = [own, {"working_dir": own["working_dir"]}][: 1 + (sys.argv[1] == "SECOND")]
answers = ray.get([controller.deploy.remote(Replica, one) for one in parts])
print(json.dumps([os.getcwd(), ray.get(controller.folder.remote()), answers]))
if sys.argv[1] == "SECOND":
    ray.kill(controller)
"""


def is_held(folder):
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False


@ray_only
@pytest.mark.long
def test_a_second_deployment_has_its_own_code_and_the_first_keeps_its_folder(driving, project):
    first, _, answers = run(driving, DEPLOY, "FIRST")
    assert answers == [[19, ["FIRST"], first]]
    try:
        (project / "tax.py").write_text("TAX = 25")
        driving.client.restart_executors()
        assert driving.submit(is_held, Path(first).parent).result(SECONDS)
        second, of_controller, answers = run(driving, DEPLOY, "SECOND")
    finally:
        (project / "tax.py").write_text("TAX = 19")
        driving.client.restart_executors()
    assert (of_controller, answers) == (first, [[25, ["SECOND"], second]] * 2)
    eventually(lambda: not is_held(Path(first).parent), "the release of the folder", SECONDS)


OWN_FOLDER = """
import json, os, ray

@ray.remote
def count():
    with open("count", "a") as file:
        file.write("+")
    return [os.path.getsize("count"), os.path.exists("tax.py"), os.path.exists("old.txt")]

ray.init(runtime_env={"working_dir": ".", "excludes": ["old.txt"]})
print(json.dumps(ray.get(count.remote())))
"""


@ray_only
def test_jobs_do_not_share_the_copy_of_a_working_dir_that_their_program_gives(driving):
    assert [run(driving, OWN_FOLDER) for _ in range(2)] == [[1, True, False]] * 2


REMOTE_WORKER = """
import json, os, shutil, sys
from isthmus_bridge.drivers import current, run_folder
from isthmus_bridge.engines.ray.driver import job as ray_job

files = {"working_dir/app/tax.py": (b"TAX = 19", False), "py_modules/units.py": (b"", False)}
root = run_folder.create(files)
shipped = current.Shipped(f"{root}/working_dir", f"{root}/py_modules")
os.chdir(f"{root}/working_dir/app")
sys.path.append(shipped.modules)
os.environ |= {current.SHIPPED: json.dumps(shipped), current.NOTES: "name", current.INHERITED: "{}"}
open("early.txt", "w").close()
given = {"env_vars": {"REGION": "north"}}
archive = ray_job.runtime_env(given, sys.argv[1], "", "")["working_dir"]
shutil.unpack_archive(archive, f"{sys.argv[1]}/copy")
shutil.rmtree(root)
"""


def test_a_worker_without_the_folder_of_its_driver_works_in_the_copy(tmp_path):
    environment = {"PATH": os.defpath, "ISTHMUS_CODE_DIR": str(tmp_path / "code")}
    subprocess.run([sys.executable, "-c", REMOTE_WORKER, tmp_path], env=environment, check=True)
    copy = tmp_path / "copy"
    script = "import os, tax, units; print(tax.TAX, os.environ['REGION'], os.path.exists('early.txt'))"
    shown = subprocess.check_output([sys.executable, "-c", script], cwd=copy, env={"PYTHONPATH": str(copy)})
    assert shown == b"19 north True\n"


def test_folders_stay_while_they_are_held_or_have_changes(tmp_path, monkeypatch):
    def ended(number, *, writes):
        script = (
            "from isthmus_bridge.drivers import run_folder; "
            "root = run_folder.create({'working_dir/a': (b'a', False)}); "
            f"run_folder.assign(root, '{0:016x}-{number}', 1); print(root, end='')"
        )
        environment = {**os.environ, "ISTHMUS_CODE_DIR": str(tmp_path)}
        root = Path(subprocess.check_output([sys.executable, "-c", script], env=environment, text=True))
        if writes:
            (root / "working_dir/out").write_text("result")
        return root

    def left():
        run_folder.create({})
        return [root.exists() for root in roots]

    monkeypatch.setattr(folders, "ROOT", str(tmp_path))
    roots = [ended(1, writes=False), ended(2, writes=False), ended(3, writes=True), ended(4, writes=True)]
    assert run_folder.find(f"{0:016x}-1") == str(roots[0])
    assert left() == [True] * 4
    monkeypatch.setattr(limits, "IDLE_SECONDS", 0)
    assert left() == [True, False, True, True]
    assert run_folder.find(f"{0:016x}-2") == ""
    monkeypatch.setattr(limits, "KEPT_BYTES_MAX", 1)
    assert left() == [True, False, False, True]
    monkeypatch.setattr(limits, "KEPT_SECONDS", 0)
    assert left() == [True, False, False, False]


ELSEWHERE = """
import json, os, pathlib, sqlite3, ray

ray.init()
# Without this file, a new worker takes itself for one on another machine.
os.rename("../sent.json", "../hidden.json")

class Worker:
    def call(self, function):
        return function()

def attempt(function, **options):
    options["runtime_env"] = {"env_vars": {"IS_NEW": "1"}}
    actor = ray.remote(Worker).options(**options).remote()
    try:
        return ray.get(actor.call.remote(function))
    except ray.exceptions.RayActorError:
        return "died"

def read():
    import sys, tempfile
    sys.dont_write_bytecode = False
    import tax
    with tempfile.TemporaryFile() as file:
        file.write(b"elsewhere")
    os.makedirs(".isthmus", exist_ok=True)
    return tax.TAX

print(json.dumps([
    attempt(read),
    attempt(lambda: pathlib.Path("model.bin").write_text("1")),
    attempt(lambda: sqlite3.connect("out.db").close(), max_concurrency=2),
]))
os.rename("../hidden.json", "../sent.json")
"""


@ray_only
def test_a_task_of_ray_on_another_machine_cannot_write_to_its_copy(driving):
    done = driving.submit(isthmus.command("python", "-c", ELSEWHERE, text=True)).result(2 * SECONDS)
    assert '[19, "died", "died"]' in done.stdout
    assert "writes to its copy of the driver's folder" in done.stderr
