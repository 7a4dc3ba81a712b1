"""Python code for the control API, generated from the .proto file."""

from __future__ import annotations

import importlib
import subprocess
import sys
from pathlib import Path
from typing import Any

from kit.cluster import ROOT

PROTO = ROOT / "Sources" / "Operations" / "ControlAPI" / "Protos" / "isthmus/control/v1/control.proto"


class Generated:
    """The two modules that protoc generates, with a separate package name."""

    def __init__(self, folder: Path) -> None:
        # Python would look for the package `isthmus` of the .proto file in the installed package of this
        # name.
        renamed = folder / "isthmus_control.proto"
        renamed.write_text(PROTO.read_text())
        command = [sys.executable, "-m", "grpc_tools.protoc", f"-I{folder}", f"--python_out={folder}"]
        subprocess.run([*command, f"--grpc_python_out={folder}", str(renamed)], check=True)
        sys.path.insert(0, str(folder))
        try:
            self.messages: Any = importlib.import_module("isthmus_control_pb2")
            self.stubs: Any = importlib.import_module("isthmus_control_pb2_grpc")
        finally:
            sys.path.remove(str(folder))
