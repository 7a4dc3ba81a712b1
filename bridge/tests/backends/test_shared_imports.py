"""Clients with different variables share the modules in an engine's process, and are told so."""

from backend_engines import SECONDS

import isthmus


def test_a_client_is_warned_of_a_module_that_has_the_variables_of_another(tmp_path):
    def read(folder):
        import importlib
        import sys

        sys.path.append(folder)
        return importlib.import_module("regional").REGION

    def twice(client):
        view = client.options(backend="futures", fallback=False)
        futures = [view.submit(read, str(tmp_path)) for _ in range(2)]
        return [one.result(SECONDS) for one in futures], "".join(one.output.log for one in futures)

    (tmp_path / "regional.py").write_text("import os; REGION = os.environ['REGION']")
    with isthmus.Client(slots=0, backends=["futures?slots=1"], env={"REGION": "eu"}) as first:
        assert twice(first) == (["eu", "eu"], "")
        with isthmus.Client(first.address, env={"REGION": "eu"}) as same:
            assert twice(same) == (["eu", "eu"], "")
        for env in ({"REGION": "us"}, None):
            with isthmus.Client(first.address, env=env) as other:
                log = twice(other)[1]
            assert log.count("has imported regional for a client with other values of REGION") == 1
