"""examples/graph-atlas turns Python sources into a graph, a picture and a map."""

import csv
import email
import subprocess
import sys
from pathlib import Path

from PIL import Image

EXAMPLE = Path(__file__).resolve().parents[3] / "examples" / "graph-atlas" / "atlas.py"


def test_the_example(tmp_path):
    options = ["--sources", Path(email.__file__).parent, "--output", tmp_path, "--width=500", "--levels=2"]
    done = subprocess.run([sys.executable, EXAMPLE, *options], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    with (tmp_path / "edges.csv").open() as file:
        edges = {(row["source"], row["target"]) for row in csv.DictReader(file)}
    assert {
        ("email.parser", "email.parser.Parser"),
        ("email.parser", "email.feedparser.FeedParser"),
        ("email.parser.Parser.parsestr", "email.parser.Parser.parse"),
        ("email.mime.text.MIMEText", "email.mime.nonmultipart.MIMENonMultipart"),
    } <= edges
    with Image.open(tmp_path / "atlas.png") as picture:
        assert picture.width == 500
        assert len(picture.getcolors(1 << 20)) > 100
    assert (tmp_path / "map" / "index.html").is_file()
