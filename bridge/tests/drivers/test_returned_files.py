"""The files of a driver stay inside their folder, and one that cannot come back costs no other."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from isthmus._tasks.shipping import files
from isthmus._tasks.shipping.local_folder import LocalFolder
from isthmus_bridge.drivers import run_folder, written
from isthmus_bridge.runtime.shipping import folders

TASK = f"{0:016x}-1"
FETCH = """
import resource, sys
from isthmus._tasks.shipping.local_folder import LocalFolder
from isthmus_bridge.drivers import written

resource.setrlimit(resource.RLIMIT_FSIZE, (600_000, 600_000))
print(sorted(written.contents(sys.argv[1])))
local = LocalFolder(sys.argv[2])
local.apply(written.of_task(sys.argv[1]))
local.raise_if_incomplete()
"""


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setattr(folders, "ROOT", str(tmp_path / "worker"))
    shell("mkdir -p project away/bin away/empty; echo old | tee project/a away/file away/bin/tool", tmp_path)
    return tmp_path / "project"


def shell(script, folder):
    subprocess.run(["sh", "-ec", script], cwd=folder, check=True, stdout=subprocess.DEVNULL)


def drive(project, script, *, is_run=True):
    """Sends the folder, runs the script in the copy, and returns the folder of the driver."""
    selection = files.Selection(str(project), [], ["excluded"]) if is_run else project
    root = run_folder.create(files.read(files.sources([], selection)))
    run_folder.assign(root, TASK, 1)
    shell(script, f"{root}/working_dir")
    return root


def fetch(root, project):
    local = LocalFolder(project)
    local.apply(written.batches(root))
    local.raise_if_incomplete()
    return local


def content(folder):
    return {str(path.relative_to(folder)): path.is_file() and path.read_text() for path in folder.rglob("*")}


@pytest.mark.parametrize(
    ("before", "name", "meanwhile", "version"),
    [
        ("ln -s ../away .venv", ".venv/bin/new", "", ".venv.isthmus-1/bin/new"),
        ("mkdir .venv; ln -s ../../away/file .venv/python", ".venv/python", "", ".venv/python.isthmus-1"),
        ("touch ../away/pyvenv.cfg; ln -s ../away env", "env/new", "", "env.isthmus-1/new"),
        ("mkdir -p b/c; ln -s ../../../away b/c/excluded", "b/c/excluded/x", "", "b/c/excluded.isthmus-1/x"),
        ("ln -s ../away/absent out", "out", "", "out.isthmus-1"),
        ("ln -s ../away/absent out", "out/new", "", "out.isthmus-1/new"),
        ("ln -s out out", "out", "", "out.isthmus-1"),
        ("mkdir ../b; ln -s ../b b; ln -s ../away ../b/.c", "b/.c/new", "", "b/.c.isthmus-1/new"),
        ("mkdir out", "out/new", "rmdir out; ln -s ../away out", "out.isthmus-1/new"),
        ("mkdir ../b; ln -s ../b out", "out/new", "ln -sfn ../away out", "out.isthmus-1/new"),
        ("ln -s a out", "out", "ln -sf ../away/bin out", "out.isthmus-1"),
        ("ln ../away/file out", "out", "", "out"),
        ("touch excluded", "excluded/new", "", "excluded.isthmus-1/new"),
        ("mkdir excluded", "excluded", "", "excluded.isthmus-1"),
    ],
)
def test_nothing_is_written_through_a_link_that_was_not_sent(project, before, name, meanwhile, version):
    shell(before, project)
    away = content(project.parent / "away")
    root = drive(project, f"mkdir -p $(dirname {name}); echo new > {name}")
    shell(meanwhile, project)
    local = fetch(root, project)
    assert content(project.parent / "away") == away
    assert (local.written, (project / version).read_text()) == ([project / version], "new\n")
    assert len(local.problems) == (name != version)


def test_no_folder_is_made_or_removed_through_a_link_that_was_not_sent(project):
    shell("ln -s ../away .venv; mkdir -p b/empty; touch b/empty/c", project)
    away = content(project.parent / "away")
    root = drive(project, "mkdir -p .venv/include; rm -r b")
    shell("rm -r b; ln -s ../away b", project)
    fetch(root, project)
    assert content(project.parent / "away") == away


@pytest.mark.parametrize("is_run", [True, False])
def test_links_that_were_sent_are_followed(project, is_run):
    shell("ln -s ../away/bin bin; ln -s ../away/file file", project)
    root = drive(project, "mkdir bin/inner; echo new | tee file bin/tool bin/inner/more", is_run=is_run)
    assert fetch(root, project).problems == []
    found = content(project.parent / "away")
    assert {found[name] for name in ("file", "bin/tool", "bin/inner/more")} == {"new\n"}
    assert (project / "file").is_symlink()


def test_a_link_of_the_program_is_followed_only_inside_its_folder(project, capsys):
    root = drive(project, f"ln -s a latest; ln -s {project.parent}/away/file out; ln -s absent dangling")
    local = fetch(root, project)
    assert content(project) == {"a": "old\n", "latest": "old\n"}
    assert (local.has_left_files, [root in one for one in local.problems]) == (True, [True, True])
    assert written.contents(TASK) == {"latest": b"old\n"}
    assert "does not return 'out' (it is a symbolic link to" in capsys.readouterr().err


def test_the_other_files_come_back_and_the_error_says_where_the_rest_is(project):
    shell("mkdir closed sealed unsearched; touch closed/sent unsearched/sent", project)
    script = "echo new | tee a secret sealed/new z; seq 300000 > large; chmod 0 secret closed"
    root = drive(project, f"{script}; chmod 400 unsearched")
    (project / "sealed").chmod(0o500)
    # Without these capabilities, permissions also hold for root.
    prefix = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] * (os.getuid() == 0)
    done = subprocess.run(
        [*prefix, sys.executable, "-c", FETCH, TASK, project], capture_output=True, text=True, check=False,
        env={**os.environ, "ISTHMUS_CODE_DIR": folders.ROOT},
    )  # fmt: skip
    shell("chmod -R u+rwX .", project.parent)
    assert sorted(content(project)) == [
        "a", "closed", "closed/sent", "sealed", "unsearched", "unsearched/sent", "z",
    ]  # fmt: skip
    assert (project / "z").read_text() == (project / "a").read_text() == "new\n"
    assert done.stdout == "['a', 'large', 'sealed/new', 'z']\n"
    error = done.stderr.splitlines()[-1]
    for words in ("closed (", "large (", "sealed/new (", "secret (", "unsearched/sent (", f"is in {root}/"):
        assert words in error


def test_shipped_files_are_not_written_through_a_link_that_a_task_has_made(project):
    away, shipped = project.parent / "away", {"working_dir/data/file": (b"sent", False)}
    (away / "file").unlink()
    of_worker, shared = folders.write_for_worker("worker-1/a", shipped), folders.Folder("a", shipped)
    for folder in (of_worker, shared.path):
        shell(f"rm -rf working_dir/data; ln -s {away} working_dir/data", folder)
    folders.write_for_worker("worker-1/a", shipped)
    folders.Folder("a", shipped)
    assert not (away / "file").exists()
    assert Path(shared.path, "working_dir/data/file").read_text() == "sent"
