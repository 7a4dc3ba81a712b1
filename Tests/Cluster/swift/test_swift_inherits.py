"""The Python tasks that a Swift function submits have the code of that function's client."""

from __future__ import annotations

import os

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, eventually
from kit.wheels import settings, wheel

import isthmus

MODE = "__import__('os').environ.get('MODE', '')"


@pytest.fixture(scope="module")
def plain(tmp_path_factory):
    wheels = tmp_path_factory.mktemp("wheels")
    wheel(wheels, "small", "1")
    with pytest.MonkeyPatch.context() as patch:
        for name, value in settings(wheels, wheels / "caches").items():
            patch.setenv(name, value)
        client = isthmus.Client(slots=1, swift=RELEASE / "TestFunctions")
    with client:
        yield client


def below(client, expression, depth=0):
    return client.submit(isthmus.swift("evaluateBelow"), expression, depth).result(DEADLINE_SECONDS)


def test_each_client_has_its_own_files_and_variables(plain, tmp_path):
    (tmp_path / "shop.py").write_text("NAME = 'old'")
    (tmp_path / "large").write_bytes(bytes(2 << 20))
    with (
        isthmus.Client(plain.address, working_dir=tmp_path, env={"MODE": "a"}) as first,
        isthmus.Client(plain.address, env={"MODE": "b"}) as second,
    ):
        assert [below(one, MODE) for one in (first, second, plain, first)] == ["a", "b", "", "a"]
        assert below(first, "__import__('shop').NAME + str(len(open('large').read()))") == "old2097152"
        (tmp_path / "shop.py").write_text("NAME = 'newer'")
        first.restart_executors()
        assert below(first, "__import__('shop').NAME", depth=2) == "newer"


def test_packages_are_inherited(plain):
    with isthmus.Client(plain.address, packages=["small"]) as client:
        assert below(client, "__import__('small').__version__") == "1"


def test_the_inherited_code_ends_with_its_client(plain):
    sessions = (
        "str(len(__import__('sys').modules['isthmus_bridge.runtime.shipping.sessions'].tenants.by_session))"
    )
    with isthmus.Client(plain.address, env={"MARK": "1"}) as staying:
        with isthmus.Client(plain.address, env={"MARK": "1"}) as client:
            assert int(below(client, sessions, depth=1)) > 0
        eventually(
            lambda: staying.submit(eval, sessions, {}).result(DEADLINE_SECONDS) == "1",
            "the session of the function has ended",
        )


def test_the_tasks_of_a_function_join_the_folder_of_its_client(plain, tmp_path):
    with isthmus.Client(plain.address, working_dir=tmp_path) as client:
        client.submit(os.mkdir, "made").result(DEADLINE_SECONDS)
        assert below(client, "str(__import__('os').listdir())") == "['made']"


def test_a_variable_that_swift_cannot_hold_is_refused(plain):
    odd = os.fsdecode(b"\xff")
    with isthmus.Client(plain.address, env={"MODE": odd}) as client:
        assert client.submit(eval, MODE, {}).result(DEADLINE_SECONDS) == odd
        future = client.submit(isthmus.swift("evaluateBelow"), MODE, 0)
        assert "variables in UTF-8" in str(future.exception(DEADLINE_SECONDS))
