"""Asks a map for its files as a browser does, and keeps the tasks that this starts."""

import contextlib
import http.client
import io
import json
from urllib.parse import urlsplit

import numpy as np
from client_support import eventually
from client_tasks import wait_for_file
from PIL import Image

from isthmus.viz._tiles.tasks import Runner


def request(served, name, *, path=None, **headers):
    """The connection of a request that has been sent."""
    url = urlsplit(served.url)
    connection = http.client.HTTPConnection(url.netloc, timeout=120)
    connection.request("GET", url.path + name if path is None else path, headers=headers)
    return contextlib.closing(connection)


def get(served, name, **options):
    with request(served, name, **options) as connection:
        response = connection.getresponse()
        return response.status, response.read()


def content(served, name):
    status, body = get(served, name)
    assert status == 200, body
    return body


def parsed(script):
    return json.loads(script.removeprefix(b"atlas.receive(").removesuffix(b");\n"))


def data(served, name):
    return parsed(content(served, f"{name}.js"))


def tile(served, level, column, row):
    picture = Image.open(io.BytesIO(content(served, f"tiles/{level}/{column}/{row}.png")))
    return np.asarray(picture.convert("RGBA"))


def stitched(served, level):
    side = range(2**level)
    return np.vstack([np.hstack([tile(served, level, column, row) for column in side]) for row in side])


def place(axes, x, y):
    """Where a point is in the world, from its top left."""
    x, y = (
        (at - axis["centre"]) / axis["radius"] * axis["share"] / 2
        for at, axis in zip((x, y), axes, strict=True)
    )
    return 0.5 + x, 0.5 - y


def recorded(monkeypatch):
    """A list that gets the title, the arguments and the future of each further task of a map."""
    tasks, submit = [], Runner.submit

    def recording(runner, title, function, *arguments):
        future = submit(runner, title, function, *arguments)
        tasks.append((title, arguments, future))
        return future

    monkeypatch.setattr(Runner, "submit", recording)
    return tasks


def futures(tasks, title):
    return [future for named, _, future in tasks if named == title]


@contextlib.contextmanager
def occupied(client, folder):
    """Keeps both slots busy, so that other tasks wait."""
    gate = folder / "gate"
    waiting = client.options(resources={"cpu": 2}).submit(wait_for_file, str(gate))
    try:
        eventually(waiting.running, "the slots are taken")
        yield
    finally:
        gate.touch()
        waiting.result(60)
