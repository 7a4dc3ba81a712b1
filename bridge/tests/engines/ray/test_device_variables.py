"""The variables with which Ray assigns devices stay out of each `runtime_env`."""

import ast
import importlib.util
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

# Importing Ray changes a process.
PASSED_ON = """
import json, sys
from isthmus_bridge.engines.ray import variables
print(json.dumps(variables.of_client(dict.fromkeys(sys.argv[1:], "1"))))
"""


def set_by_ray():
    """The variables in the source of Ray's managers of devices. Running them would probe this machine."""
    names = set()
    for file in Path(importlib.util.find_spec("ray").origin).parent.glob("_private/accelerators/*.py"):
        module = ast.parse(file.read_text())
        constants = {
            line.targets[0].id: line.value.value
            for line in module.body
            if isinstance(line, ast.Assign) and isinstance(line.value, ast.Constant)
        }
        for node in ast.walk(module):
            if isinstance(node, ast.FunctionDef) and node.name == "get_visible_accelerator_ids_env_var":
                found = [line.value for line in ast.walk(node) if isinstance(line, ast.Return)]
            elif isinstance(node, ast.Subscript) and isinstance(node.ctx, ast.Store):
                found = [node.slice] if ast.unparse(node.value) == "os.environ" else []
            else:
                found = []
            names |= {constants.get(name.id) for name in found if isinstance(name, ast.Name)}
    # The bounds describe the shape of a TPU, and select no device.
    return {name for name in names if name and not name.endswith("_BOUNDS")}


# Slurm sets the second also on machines without a GPU of AMD, and Ray's manager for those then raises.
@pytest.mark.parametrize("own", [{}, {"ROCR_VISIBLE_DEVICES": "0"}])
def test_none_of_those_in_the_source_of_ray_is_passed_on(own):
    names = set_by_ray()
    assert {"CUDA_VISIBLE_DEVICES", "RBLN_DEVICES", "TPU_VISIBLE_CHIPS"} <= names
    command = [sys.executable, "-c", PASSED_ON, *names, "DATABASE"]
    assert json.loads(subprocess.check_output(command, env=os.environ | own, timeout=120)) == {
        "DATABASE": "1"
    }
