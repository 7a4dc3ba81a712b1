"""Hypergraphs from and to HIF and tables."""

from __future__ import annotations

import bz2
import datetime as dt
import gzip
import json
import lzma

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.csv
import pyarrow.parquet as pq
import pytest
import xgi

from isthmus.graph import GraphFileError, from_incidences, read_hif
from isthmus.graph._files.sources import examine
from isthmus.graph._hypergraphs import files

RICH = {
    "network-type": "directed",
    "metadata": {"name": "ü", "nested": [{"a": None}]},
    "nodes": [
        {"node": "1", "weight": 0.1, "attrs": {"label": 'a "b",\nc', "big": 2**70, "half": "\ud800"}},
        {"node": "lone"},
        {"node": "1", "attrs": {"more": [1, 2.0, True]}},
    ],
    "edges": [{"edge": 2**53 + 1, "attrs": {}}, {"edge": -4, "weight": 0}],
    "incidences": [
        {"edge": 7, "node": 1, "direction": "head", "weight": -2},
        {"edge": 7, "node": "1", "direction": "tail", "attrs": {"role": None}},
        {"edge": 7, "node": 1, "direction": "tail"},
        {"edge": 2**53 + 1, "node": "007"},
        {"edge": 2**53 + 1, "node": "007"},
    ],
}
PAPERS = {"paper": [1, 1, 2, 3], "author": ["ann", "NA", "ann", "#é"], "weight": [0.5, 1, 2, 3]}
PAPERS_HIF = [{"edge": e, "node": n, "weight": w} for e, n, w in zip(*PAPERS.values(), strict=True)]
CLEAN = "paper,author,weight\n1,ann,0.5\n1,NA,1\n2,ann,2\n3,#é,3\n"


@pytest.mark.parametrize(
    "encode",
    [
        str.encode,
        lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
        lambda text: text.encode("utf-16"),
        lambda text: gzip.compress(text.encode("utf-8-sig")),
        lambda text: bz2.compress(text.encode()),
        lambda text: lzma.compress(text.encode()),
    ],
)
def test_hif_is_read_in_any_form(cluster, tmp_path, encode):
    (tmp_path / "h.json").write_bytes(encode(json.dumps(RICH, indent=1)))
    assert read_hif(tmp_path / "h.json", client=cluster).to_hif() == RICH


def test_what_hif_says(cluster, tmp_path):
    read_hif(RICH, client=cluster).to_hif(tmp_path / "h.json.gz")
    assert json.loads(gzip.decompress((tmp_path / "h.json.gz").read_bytes())) == RICH
    found = read_hif(tmp_path / "h.json.gz", client=cluster)
    assert repr(found) == "<Hypergraph of 4 nodes, 3 edges and 3 incidences, directed>"
    assert found.metadata == RICH["metadata"]
    assert found.degrees("head").to_dict() == {1: 1, "007": 0, "1": 0, "lone": 0}
    assert found.node_attributes()["1"] == {**RICH["nodes"][0]["attrs"], **RICH["nodes"][2]["attrs"]}
    assert found.edge_attributes() == {-4: {}, 7: {}, 2**53 + 1: {}}


def test_xgi_and_isthmus_read_each_other(cluster, tmp_path):
    peer = xgi.Hypergraph({"a": [1, 2], "b": [2, 3], "empty": []})
    peer.add_node(9, colour="red")
    xgi.write_hif(peer, tmp_path / "theirs.json")
    read_hif(tmp_path / "theirs.json", client=cluster).to_hif(tmp_path / "ours.json")
    back = xgi.read_hif(tmp_path / "ours.json")
    assert back.edges.members(dtype=dict) == peer.edges.members(dtype=dict)
    assert back.nodes[9] == {"colour": "red"}


@pytest.mark.parametrize(
    ("text", "line", "cause"),
    [
        ("", None, "it is empty"),
        ("[]", 1, "at the top level, the value must be an object, not a list"),
        ("{}", 1, "the field 'incidences' is missing"),
        ('{"incidences": [\n{"edge": 1,}]}', 2, "not JSON at column 12"),
        ('{"incidences": [],\n"incidences": []}', 1, "'incidences' is given twice"),
        ('{"incidences": [],\n"name": 1}', 2, "at name, HIF has no such field"),
        ('{"incidences": {}}', 1, "must be a list, not an object"),
        ('{"incidences": [],\n\n"network-type": ["asc"]}', 3, "at network-type, the value must be one of"),
        ('{"incidences": [], "metadata": null}', 1, "at metadata, the value must be an object, not null"),
        (
            '{"metadata": {"nodes": "[,"},\n"incidences": [], "nodes": [{"node": 1},\n{}]}',
            3,
            "at nodes[1], the",
        ),
        ('{"incidences": [[1, 2]]}', 1, "at incidences[0], the value must be an object"),
        ('{"incidences": [{"edge": 1,\n"node": 1.5}]}', 2, "at incidences[0].node, an id must be"),
        ('{"incidences": [{"edge": true, "node": 1}]}', 1, "an integer or a text, not true"),
        ('{"incidences": [{"edge": 1e17, "node": 1}]}', 1, "an integer or a text, not 1e+17"),
        ('{"incidences": [{"edge": 1, "node": "\\ud800"}]}', None, "surrogate"),
        ('{"incidences": [{"edge": 1, "node": 1, "weight": NaN}]}', 1, "finite number, not NaN"),
        ('{"incidences": [{"edge": 1, "node": 1, "weight": "2"}]}', 1, "finite number, not '2'"),
        ('{"incidences": [{"edge": 1, "node": 1, "direction": "in"}]}', 1, "'head' or 'tail', not 'in'"),
        ('{"incidences": [], "edges": [{"edge": 1, "attrs": 3}]}', 1, "at edges[0].attrs"),
        ('{"incidences": [], "edges": [{"edge": 1, "direction": "head"}]}', 1, "belong in 'attrs'"),
        ('{"incidences": [],\n"edges": [{"edge": "é"}]}', 2, "not UTF-8"),
        pytest.param("[" * 200_000, None, "nested too deeply", id="deep"),
    ],
)
def test_invalid_hif(tmp_path, text, line, cause):
    (path := tmp_path / "bad.json").write_bytes(text.encode("latin-1"))
    with pytest.raises(GraphFileError) as caught:
        files.read_hif(examine(str(path), None))
    assert (caught.value.path, caught.value.line) == (str(path), line)
    assert cause in caught.value.cause


def test_errors_of_files_reach_the_user(cluster, tmp_path):
    with pytest.raises(FileNotFoundError):
        read_hif(tmp_path / "h.json", client=cluster)
    (tmp_path / "h.json").write_text("\n{}")
    with pytest.raises(GraphFileError, match=r"h\.json, line 2: at the top level"):
        read_hif(tmp_path / "h.json", client=cluster)
    with pytest.raises(GraphFileError, match="read_hif"):
        from_incidences(tmp_path / "h.json", client=cluster)
    noise = np.random.default_rng(1).bytes(200_000).hex()
    (tmp_path / "h.json").write_bytes(gzip.compress(json.dumps({"metadata": noise}).encode())[:-20])
    with pytest.raises(GraphFileError, match="damaged or cut off"):
        read_hif(tmp_path / "h.json", client=cluster)


def test_round_trips_through_tables(cluster, tmp_path):
    table = read_hif(RICH, client=cluster).to_incidences()
    pq.write_table(table, tmp_path / "h.parquet")
    pyarrow.csv.write_csv(table, tmp_path / "h.csv")
    for form in (table, tmp_path / "h.parquet"):
        assert from_incidences(form, client=cluster).to_hif() == RICH
    # Only Arrow and Parquet have a place for the metadata.
    expected = {key: value for key, value in RICH.items() if key != "metadata"}
    frames = table.to_pandas(types_mapper=pd.ArrowDtype), table.to_pandas(integer_object_nulls=True)
    for form in (*frames, pl.from_arrow(table), table.to_pydict(), table.to_pylist(), tmp_path / "h.csv"):
        assert from_incidences(form, client=cluster).to_hif() == expected
    with pytest.raises(ValueError, match="may have lost digits"):
        from_incidences(table.to_pandas(), client=cluster)


@pytest.mark.parametrize(
    "make",
    [
        dict,
        pa.table,
        pd.DataFrame,
        pl.DataFrame,
        pl.LazyFrame,
        lambda columns: pa.table(columns).to_reader(1),
        lambda columns: pd.DataFrame(columns, index=[9, 7, 5, 3]).astype(
            {"author": "category", "paper": float}
        ),
        lambda columns: pl.DataFrame(columns).cast({"author": pl.Categorical, "paper": pl.UInt8}),
        lambda columns: {name: np.array(values) for name, values in columns.items()},
    ],
)
def test_kinds_of_tables(cluster, make):
    found = from_incidences(make(PAPERS), edge="paper", node="author", client=cluster)
    assert found.to_hif() == {"network-type": "undirected", "incidences": PAPERS_HIF}


def test_further_columns_are_attributes(cluster):
    day = dt.date(2020, 4, 1)
    frame = pd.DataFrame(
        {"Edge": [1, "1", None], "Node": ["a", None, "a"], "day": [day, None, None], "x": [np.nan, 2, np.inf]}
    )
    found = from_incidences(frame, client=cluster)
    assert found.sizes().to_dict() == {1: 1, "1": 0}
    assert found.to_incidences()["day"].to_pylist() == [day, None, None]
    assert found.to_hif() == {
        "network-type": "undirected",
        "nodes": [{"node": "a", "attrs": {"x": "inf"}}],
        "edges": [{"edge": "1", "attrs": {"x": 2}}],
        "incidences": [{"edge": 1, "node": "a", "attrs": {"day": "2020-04-01"}}],
    }
    assert "day" not in from_incidences(frame, attributes=["x"], client=cluster).to_incidences().column_names


@pytest.mark.parametrize(
    ("table", "options", "message"),
    [
        (PAPERS, {}, "Name them with edge= and node="),
        (PAPERS, {"edge": "paper", "node": "writer"}, "'writer' names no column"),
        (PAPERS, {"edge": 0, "node": 0}, "different columns"),
        (PAPERS, {"edge": 0, "node": 1, "weight": False, "attributes": ["weight"]}, "rename"),
        (PAPERS, {"edge": 0, "node": 1, "delimiter": ";"}, "no argument 'delimiter'"),
        ([(1, 2), (None, None)], {}, "position 1, both the edge and the node are missing"),
        ([(1, 2), (1, True)], {}, "position 1, the node True is neither"),
        ([(1, 2), (1, 2, 3)], {}, "position 1, .* is not a pair"),
        ({"edge": [1, 2], "node": np.array([np.nan, 0.5])}, {}, "position 1, the node 0.5"),
        ({"edge": [1, 2], "node": [1]}, {}, "different lengths"),
        ({"edge": [1, 2], "node": [1, 2], "weight": [None, np.inf]}, {}, "position 1, the weight is inf"),
        ({"edge": [1], "node": [1], "direction": ["north"]}, {}, "direction=False"),
        ({"edge": [1], "node": [None], "direction": ["head"]}, {}, "only a row with both"),
        ({"edge": [1], "node": [1], "attrs": ["[]"]}, {}, "JSON text of an object"),
        ({"edge": [1, 1], "node": [1, 2], "x": [1, "a"]}, {}, "'x' has no single type"),
    ],
)
def test_bad_tables(cluster, table, options, message):
    with pytest.raises((TypeError, ValueError), match=message):
        from_incidences(table, client=cluster, **options)


@pytest.mark.parametrize(
    ("content", "options"),
    [
        (CLEAN.encode(), {}),
        (gzip.compress(CLEAN.replace("\n", "\r\n\r\n").encode("utf-8-sig"), mtime=0), {}),
        (("Papers of 2020\n\n" + CLEAN.replace(",", ";").replace(".", ",") + ";;\n").encode(), {}),
        (CLEAN.replace(",", "\t").encode("utf-16"), {}),
        (CLEAN.replace("ann", ' "ann"').replace("\n2", "\n# more\npaper,author,weight\n2").encode(), {}),
        (CLEAN.encode("cp1252"), {"encoding": "cp1252"}),
        (CLEAN.partition("\n")[2].encode(), {"edge": 0, "node": 1, "weight": 2}),
        (CLEAN.replace("paper,author", "Edge,Node").encode(), {"edge": None, "node": None}),
    ],
)
def test_text_files(cluster, tmp_path, content, options):
    (tmp_path / "h.csv").write_bytes(content)
    found = from_incidences(
        tmp_path / "h.csv", **{"edge": "paper", "node": "author", **options}, client=cluster
    )
    assert found.to_hif()["incidences"] == PAPERS_HIF


def test_integers_that_pandas_has_written_as_floats(cluster, tmp_path):
    pd.DataFrame({"edge": [1, None], "node": ["a", "b"]}).to_csv(tmp_path / "h.csv")
    with pytest.raises(GraphFileError, match=r"line 2: the edge '1\.0' .* ids="):
        from_incidences(tmp_path / "h.csv", client=cluster)
    found = from_incidences(tmp_path / "h.csv", ids="integer", client=cluster)
    assert found.to_incidences().to_pydict() == {"edge": [1, None], "node": ["a", "b"]}


def test_text_keeps_its_zeros(cluster, tmp_path):
    (tmp_path / "h.csv").write_text("edge,node,zip,year,share\n1,007,01,2020,\n1,7,20,,0.5\n")
    assert from_incidences(tmp_path / "h.csv", client=cluster).to_incidences().to_pydict() == {
        "edge": [1, 1], "node": ["007", "7"], "zip": ["01", "20"], "year": [2020, None], "share": [None, 0.5],
    }  # fmt: skip


@pytest.mark.parametrize(
    ("row", "cause"),
    [
        ("4", "does not have 3 fields"),
        ("4,a,1,2", "does not have 3 fields"),
        ("4,a,heavy", "the weight 'heavy' is not a number"),
        ('4,"a,1', "the quotes"),
        (",,1", "both the edge and the node are missing"),
        ("4,\udce9,1", "is not UTF-8"),
    ],
)
def test_bad_rows_of_text(cluster, tmp_path, row, cause):
    (tmp_path / "h.csv").write_bytes(f"{CLEAN}\n{row}\n".encode(errors="surrogateescape"))
    with pytest.raises(GraphFileError, match=f"h.csv, line 7: .*{cause}"):
        from_incidences(tmp_path / "h.csv", edge="paper", node="author", client=cluster)
