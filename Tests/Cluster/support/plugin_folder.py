"""A folder `python` on which the command of the SwiftPM plugin runs."""

import subprocess
import sys
import textwrap

from isthmus_bridge.bindings.building import command


class Folder:
    def __init__(self, root):
        self.path, self.swift = root / "python", root / "Bindings.swift"
        self.copy = root / "copy"

    def build(self, *flags, **modules):
        """Returns the status. `-S` hides all packages."""
        for name, text in modules.items():
            file = self.path / f"{name.replace('__', '/')}.py"
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(textwrap.dedent(text).removeprefix("\n"))
        words = [sys.executable, *(flags or ["-S"]), command.__file__, self.path, self.swift, self.copy]
        done = subprocess.run(words, capture_output=True, text=True, check=False)
        self.said = done.stderr.replace(f"{self.path}/", "")
        words = self.swift.read_text().split() if self.swift.exists() else []
        self.text = " ".join(words).replace("( ", "(").replace(" )", ")")
        return done.returncode
