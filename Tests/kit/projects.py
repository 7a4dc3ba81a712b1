"""Projects that are installed twice: by uv itself, and as a worker does that lacks the client's files."""

from __future__ import annotations

import hashlib
import os
import random
import subprocess
import sys
from pathlib import Path
from typing import Any
from unittest import mock

import uv

from isthmus._tasks.shipping.packages import request
from isthmus_bridge.packages import building, plans, tables
from kit.wheels import wheel

#: Each package says from which of these it is.
INDEXES = {
    "public": ["tax 1.0", "tax 2.0", "tax 3.0", "lib 1.0", "lib 2.0", "plugin 1 tax>=2", "small 1"],
    "private": ["tax 1.0", "tax 2.0"],
    "gpu": ["lib 1.0+gpu"],
    "cpu": ["lib 1.0+cpu"],
}


def publish(index: Path, *packages: str) -> None:
    """Add to a simple index with hashes."""
    for name, *rest in map(str.split, packages):
        (index / name).mkdir(parents=True, exist_ok=True)
        file = wheel(index / name, name, *rest, origin=index.name)
        digest = hashlib.sha256(file.read_bytes()).hexdigest()
        with open(index / name / "index.html", "a") as page:
            page.write(f'<a href="{file.name}#sha256={digest}">{file.name}</a>')


def project(name: str, *needs: str, **settings: Any) -> dict[str, Any]:
    table = {"name": name, "version": "1", "requires-python": ">=3.10", "dependencies": list(needs)}
    return {"project": table} | ({"tool": {"uv": settings}} if settings else {})


def installed(environment: Path) -> dict[str, str]:
    """The version and the origin of each package."""
    (site,) = environment.glob("lib/*/site-packages")
    found = (info.stem.split("-") for info in site.glob("*.dist-info"))
    return {name: f"{version} {(site / name / 'origin').read_text()}" for name, version in found}


class Machines:
    """`url` serves the indexes. Each machine has the public one in the settings of its user."""

    def __init__(self, folder: Path, url: str) -> None:
        self.folder, self.client, self.url = folder, folder / "my code", url
        self.notes = ""
        self.client.mkdir()
        tables.write(folder / "uv/uv.toml", {"index": [{"url": f"{url}/public", "default": True}]})
        self._variables = {"PATH": os.environ["PATH"], "HOME": str(folder), "XDG_CONFIG_HOME": str(folder)}

    def write(self, files: dict[str, Any]) -> None:
        for name, content in files.items():
            tables.write(self.client / name, {} if isinstance(content, str) else content)
            if isinstance(content, str):
                (self.client / name).write_text(content, "utf-8-sig", newline="\r\n")

    def uv(self, *arguments: str, within: str = ".") -> None:
        """Run it at the client."""
        command = [uv.find_uv_bin(), *arguments, "--python", sys.executable]
        variables = self._variables | {"UV_PROJECT_ENVIRONMENT": str(self.folder / "synced")}
        subprocess.run(command, cwd=self.client / within, env=variables, check=True)

    def install(self, *packages: str, within: str | None = ".", **variables: str) -> dict[str, str]:
        return self.provide(request(packages, within and self.client / within), **variables)

    def provide(self, asked: str, **variables: str) -> dict[str, str]:
        said: list[tuple[str, str]] = []
        hidden = self.client.rename(self.folder / "hidden")
        try:
            with mock.patch.dict(os.environ, self._variables | variables, clear=True):
                return installed(Path(building.provide(plans.of(asked.encode()), lambda *x: said.append(x))))
        finally:
            hidden.rename(self.client)
            self.notes = "\n".join(text for word, text in said if word == "note")


def draw_layout(draw: random.Random, machines: Machines) -> tuple[str, list[str]]:
    """Writes a project. Returns its folder, and the options of `uv sync` that choose parts of it."""
    needs = [draw.choice(["tax", "tax", "tax<3", "plugin"]), "small; os_name == 'nt'"]
    own = root = project("shop", *needs, sources={}, index=[])
    own["project"]["optional-dependencies"] = {"gpu": ["lib"], "cpu": ["lib"], "all": ["shop[gpu]", "small"]}
    own["dependency-groups"] = {"dev": [draw.choice(["tax<3", "small"])], "serve": ["lib"]}
    within = draw.choice(["w", "w/apps/shop", "w/apps/shop"])
    files = {f"{within}/pyproject.toml": own}
    if within != "w":
        members = draw.choice([["apps/*"], ["apps/shop", "a?ps/[o]ther"], ["**/shop"], ["apps/other"]])
        workspace = {"members": members, "exclude": draw.choice([[], [], [], ["apps/shop"]])}
        root = files["w/pyproject.toml"] = project("root", workspace=workspace, sources={}, index=[])
        files["w/apps/other/pyproject.toml"] = project("other", draw.choice(["tax<3", "small"]))
        if draw.random() < 0.5:
            del root["project"]
    _draw_sources(draw, machines, own["tool"]["uv"], within)
    for key, value in [
        ("index", [{"url": f"{machines.url}/private"}]),
        draw.choice([("resolution", "lowest"), ("index-strategy", "unsafe-best-match")]),
        draw.choice([("constraint-dependencies", ["tax<3"]), ("override-dependencies", ["tax==1.0"])]),
    ]:
        place = draw.choice([None, None, own, root, root, "uv.toml", "w/uv.toml", f"{within}/uv.toml"])
        if place is not None:
            table = files.setdefault(place, {}) if isinstance(place, str) else place["tool"]["uv"]
            table[key] = table[key] + value if key in table else value
    machines.write(files)
    return within, draw.choice([[], ["--extra=gpu"], ["--extra=cpu"], ["--extra=all"], ["--group=serve"]])


def _draw_sources(draw: random.Random, machines: Machines, settings: dict[str, Any], within: str) -> None:
    settings["index"] += [{"name": x, "url": f"{machines.url}/{x}", "explicit": True} for x in ("gpu", "cpu")]
    gpu, cpu = draw.choice([
        ({"extra": "gpu"}, {"extra": "cpu"}),
        ({"extra": "gpu"}, {"group": "serve"}),
        ({"marker": "os_name != 'nt'"}, {"marker": "os_name == 'nt'"}),
    ])  # fmt: skip
    settings["sources"]["lib"] = [{"index": "gpu"} | gpu, {"index": "cpu"} | cpu]
    if "marker" not in gpu:
        settings["conflicts"] = [
            [one, {"extra": "cpu"}, {"group": "serve"}] for one in (gpu, {"extra": "all"})
        ]
    if draw.random() < 0.25:
        file = wheel(machines.client, "tax", "2.5", origin="file")
        settings["sources"]["tax"] = {"path": os.path.relpath(file, machines.client / within)}
