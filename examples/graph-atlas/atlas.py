"""An atlas of Python's standard library: from a file to communities, a layout, a picture and a map."""

from __future__ import annotations

import argparse
import sysconfig
from collections import Counter
from pathlib import Path
from typing import Any

import numpy as np
from PIL import Image, ImageChops, ImageDraw, ImageFilter, ImageFont
from python_graph import write_edges

import isthmus
import isthmus.graph
import isthmus.viz
from isthmus.graph import Graph, Result

COLORS = [
    *("#4cc9f0", "#ff6b9d", "#ffd166", "#06d6a0", "#b388ff", "#ff8c42", "#5b8cff"),
    *("#c5f06b", "#ff5d5d", "#6ef3e0", "#f78cff", "#ffb4a2", "#9bb7ff"),
]
BACKGROUND = "#070912"
#: More names would hide the picture.
NAMES_MAX = 40
#: The picture leaves out this share of the largest component on each side, which is a few long threads.
CROPPED = 0.004


def name_of(members: set[str]) -> str:
    """The package or module to which most of a community belongs."""
    return Counter(member.partition(".")[0] for member in sorted(members)).most_common(1)[0][0]


def write_names(picture: Image.Image, groups: list[set[str]], pixels: dict[str, np.ndarray]) -> None:
    """Name the largest communities, where there is room."""
    draw, taken = ImageDraw.Draw(picture), dict[str, tuple[float, float, float, float]]()
    for members in groups[:NAMES_MAX]:
        name, (x, y) = name_of(members), np.median([pixels[member] for member in members], axis=0)
        font = ImageFont.load_default(picture.width / 110 * (1 + (len(members) / len(groups[0])) ** 0.5))
        box = left, top, right, bottom = draw.textbbox((x, y), name, font, "mm", stroke_width=6)
        is_free = all(x1 < left or right < x0 or y1 < top or bottom < y0 for x0, y0, x1, y1 in taken.values())
        if is_free and name not in taken:
            taken[name] = box
            draw.text((x, y), name, "#f4f6fb", font, "mm", stroke_width=2, stroke_fill=BACKGROUND)


def draw_picture(graph: Graph, layout: Result, groups: Result, width: int) -> Image.Image:
    """The largest component, with a glow and the names of its communities."""
    main = graph.components().groups()[0]
    places = {node: np.array([x, y]) for node, x, y in layout.to_list() if node in main}
    low, high = np.quantile(list(places.values()), [CROPPED, 1 - CROPPED], axis=0)
    size = np.array([width, width * 3 // 4])
    unit = 1.06 * ((high - low) / size).max()
    low, high = (low + high - unit * size) / 2, (low + high + unit * size) / 2
    look: dict[str, Any] = {"colors": COLORS, "background": "black", "legend": False, "edge_opacity": 0.8}
    scene = isthmus.viz.graph(graph.subgraph(main), layout, color=groups, radius=min(width / 640, 4), **look)
    # Drawing at twice the size smooths the lines.
    large = scene.image(*(2 * size), x_range=(low[0], high[0]), y_range=(low[1], high[1]))
    picture = large.convert("RGB").reduce(2)
    glow = picture.filter(ImageFilter.GaussianBlur(width / 70)).point(lambda level: level * 0.55)
    for light in (glow, Image.new("RGB", picture.size, BACKGROUND)):
        picture = ImageChops.screen(picture, light)
    pixels = {node: (place - (low[0], high[1])) / (unit, -unit) for node, place in places.items()}
    write_names(picture, [members for members in groups.groups() if members <= main], pixels)
    return picture


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--sources", type=Path, default=sysconfig.get_path("stdlib"), help="a folder of Python"
    )
    parser.add_argument("--output", type=Path, default="atlas", help="the folder for the results")
    parser.add_argument("--width", type=int, default=1600, help="of the picture, in pixels")
    parser.add_argument("--levels", type=int, default=5, help="how far the exported map zooms")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--serve", action="store_true", help="serve the map instead of exporting it")
    options = parser.parse_args()
    if not any(options.sources.rglob("*.py")):
        parser.error(f"there are no Python files in {options.sources}")
    options.output.mkdir(parents=True, exist_ok=True)

    with isthmus.Client() as client:
        write_edges(client, options.sources.resolve(), options.output / "edges.csv")
        graph = isthmus.graph.read(
            options.output / "edges.csv", source="source", target="target", weight="weight"
        )
        print(graph)
        groups = graph.leiden(seed=options.seed)
        layout = graph.layout(seed=options.seed)
        draw_picture(graph, layout, groups, options.width).save(options.output / "atlas.png")
        print(f"{len(groups.groups())} communities: {options.output / 'atlas.png'}")
        details = [graph.degrees(), graph.pagerank()]
        scene = isthmus.viz.graph(graph, layout, color=groups, colors=COLORS, details=details, legend=False)
        title = f"An atlas of {options.sources.resolve().name}"
        if options.serve:
            served = scene.serve(title=title)
            print(served.url, flush=True)
            served.wait()
        else:
            print(scene.export(options.output / "map", levels=options.levels, title=title))


if __name__ == "__main__":
    main()
