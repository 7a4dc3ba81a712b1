"""No reader takes columns by their positions if their names say otherwise."""

from __future__ import annotations

import datetime as dt
import io
from pathlib import Path

import pandas as pd
import pytest

from isthmus.graph import GraphFileError, GraphInputWarning, from_edges, from_incidences, read, scan
from isthmus.graph._files.columns import Wanted
from isthmus.graph._files.formats import layout_of
from isthmus.graph._files.frames import _rows
from isthmus.graph._files.layout import Options
from isthmus.graph._files.pieces import Piece, rows_in

#: Swift's `GraphTests` reads the same cases.
CASES = [
    [*line.split(" => "), ""][:3]
    for line in Path(__file__).with_name("edge_list_headers.txt").read_text().splitlines()
    if line and not line.startswith("#")
]


def first_edge(rows):
    weights = [] if rows.weights is None else rows.weights[:1]
    return " ".join(map(str, [rows.sources[0], rows.targets[0], *weights]))


def marked(rows, notes):
    return first_edge(rows) + " warning" * any("the edges are taken to lead" in note.cause for note in notes)


def of_file(path, **options):
    layout = layout_of(str(path), Options(**options))
    rows, _ = next(iter(rows_in(Piece(layout))))
    return marked(rows, layout.notes)


def of_table(table):
    rows, _, notes = _rows(table, Wanted(), True)
    return marked(rows, notes)


@pytest.mark.parametrize(("lines", "expected", "warning"), CASES)
def test_a_header_decides_the_columns_in_every_kind_of_table(tmp_path, lines, expected, warning):
    text = lines.replace("/", "\n")
    (tmp_path / "e.csv").write_text(text)
    frame = pd.read_csv(io.StringIO(text), sep=";" if ";" in text else ",")
    frame.to_parquet(tmp_path / "e.parquet")
    readers = [
        lambda: of_file(tmp_path / "e.csv", header=True),
        lambda: of_table(frame),
        lambda: of_table(frame.to_dict("records")),
        lambda: of_file(tmp_path / "e.parquet"),
    ]
    if "from" not in frame:  # A keyword cannot be the name of a field.
        readers.append(lambda: of_table(frame.itertuples(index=False)))
    for reader in readers:
        if expected.startswith("no column"):
            with pytest.raises(ValueError, match=f"the header has {expected}"):
                reader()
        else:
            assert reader() == f"{expected} {warning}".strip()


def test_names_in_a_comment_and_beside_remarks_count_too(tmp_path):
    (path := tmp_path / "e.txt").write_text("# target weight\n1 5\n2 7\n")
    with pytest.raises(GraphFileError, match="line 1: the header has no column source"):
        of_file(path)
    path.write_text("to_user,from_user,note\nbob,ann,hello\nann,cy,bye\n")
    assert of_file(path, header=True) == "ann bob"
    path.write_text("Users,,Values\nto_user,from_user,weight\nbob,ann,0.5\nann,cy,2\n")
    assert of_file(path) == "ann bob 0.5"


@pytest.mark.parametrize("reader", [read, scan])
def test_the_missing_column_is_named(cluster, tmp_path, reader):
    (path := tmp_path / "e.csv").write_text("target,weight,since\nann,1,2020-01-02\nbob,2,2021-03-04\n")
    with pytest.raises(GraphFileError, match="line 1: the header has no column source"):
        reader(path, client=cluster)


def test_what_was_read_rightly_is_still_read_and_doubts_are_warnings(cluster):
    columns = {"target": ["ann", "bob"], "friend": ["bob", "cy"]}
    assert len(from_edges(columns, directed=False, client=cluster).edges()) == 2
    assert from_edges(columns, source=1, target=0, client=cluster).edges().to_list()[0] == ("bob", "ann")
    for doubtful in ({"drug": ["a"], "target": ["b"]}, {"user": ["a"], "joined": ["2020-01-02"]}):
        with pytest.warns(GraphInputWarning, match="may hold no nodes"):
            assert len(from_edges(doubtful, client=cluster).edges()) == 1
    with pytest.warns(GraphInputWarning, match="order may be the reverse"):
        cited = from_edges({"article": ["a", "b"], "source": ["b", "c"]}, client=cluster)
    assert cited.edges().to_list() == [("a", "b"), ("b", "c")]
    with pytest.raises(ValueError, match="no column target"):
        from_edges({"source": ["a"], "weight": [1], "joined": [dt.date(2020, 1, 2)]}, client=cluster)


def test_the_fields_of_named_tuples_count(cluster):
    def tuples(**fields):
        return list(pd.DataFrame([fields]).itertuples(index=False))

    assert from_edges(tuples(a=1, b=2, km=5), client=cluster).edges().to_list() == [(1, 2, 5.0)]
    with pytest.warns(GraphInputWarning, match="'since' is numeric, but not used"):
        dated = from_edges(tuples(source=1, target=2, since=2020), client=cluster)
    assert dated.edges().to_list() == [(1, 2)]
    assert from_incidences(tuples(node="ann", edge=1), client=cluster).nodes() == ["ann"]
