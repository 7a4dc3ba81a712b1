"""The command line. This imports neither NumPy nor Arrow, so that `--help` is quick and always works."""

from __future__ import annotations

import argparse
import re
from typing import Any, Final

#: The flags that add columns, with their help.
ALGORITHMS: Final = {
    "degrees": "the number of edges; in a directed graph also in_degree and out_degree",
    "pagerank": "PageRank",
    "components": "weak components, numbered from the largest",
    "strong-components": "strong components",
    "communities": "communities by Leiden, numbered from the largest",
    "louvain": "communities by Louvain",
    "label-propagation": "communities by label propagation",
    "triangles": "the triangles that a node is in",
    "clustering": "the local clustering coefficient",
    "cores": "core numbers",
    "betweenness": "betweenness without weights, which is exact unless --samples is given",
    "closeness": "closeness without weights",
}
STREAMED: Final = ("degrees", "pagerank", "components")
#: The options that are passed on to `read` under their own names.
OF_READ: Final = (
    "source", "target", "weight", "directed", "nodes", "repeats", "format", "header", "delimiter", "comments",
    "skip", "quotes", "decimal", "encoding", "ids", "node_id", "max_declared",
)  # fmt: skip
_SWITCHES: Final = {
    "header=True": "--header",
    "header=False": "--no-header",
    "weight=False": "--unweighted",
    "directed=True": "--directed",
    "directed=False": "--undirected",
    "quotes=False": "--no-quotes",
}


def with_flags(message: str) -> str:
    """A message of the library, with options in place of its keywords. Quoted values stay as they are."""

    def flag(found: re.Match[str]) -> str:
        name, value = found["name"], found["value"] or ""
        if name is None:
            return found[0]
        return _SWITCHES.get(found[0]) or f"--{name.replace('_', '-')} " + re.sub(
            r'^"([\w-]+)"$', r"\1", value
        ) * bool(value)

    keyword = rf"""\b(?P<name>{"|".join(OF_READ)})=(?P<value>"[^"]*"|'[^']*'|\w+)?"""
    return re.sub(rf"{keyword}|'[^']*'", lambda found: flag(found).rstrip(), message)


def _column(text: str) -> str | int:
    return int(text) if re.fullmatch("[0-9]+", text) else text


def _count(text: str) -> int:
    if not re.fullmatch("[0-9]+", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number from 0")
    return int(text)


def _delimiter(text: str) -> str:
    return {"\\t": "\t", "tab": "\t", "space": " "}.get(text, text)


def _add_reading(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("reading; an error says which of these a file needs")
    add: Any = group.add_argument
    add("--source", type=_column, metavar="COLUMN", help="a name, or a position from 0")
    add("--target", type=_column, metavar="COLUMN")
    add = group.add_mutually_exclusive_group().add_argument
    add("--weight", type=_column, metavar="COLUMN")
    add("--unweighted", dest="weight", action="store_const", const=False, help="ignore weights")
    add = group.add_mutually_exclusive_group().add_argument
    add("--directed", action="store_const", const=True, help="the default, unless the file says otherwise")
    add("--undirected", dest="directed", action="store_const", const=False)
    add = group.add_argument
    add("--nodes", metavar="FILE", help="a list of nodes, or a table whose columns are passed on")
    add("--node-id", type=_column, metavar="COLUMN", help="the column of that table with the ids")
    add("--repeats", choices=["sum", "min", "max", "first", "last"], help="the weight of a repeated edge")
    formats = (
        "table",
        "parquet",
        "snap",
        "konect",
        "mtx",
        "metis",
        "matrix",
        "graphml",
        "gexf",
        "gml",
        "pajek",
        "adjlist",
    )
    add("--format", choices=formats)
    add("--max-declared", type=int, default=0, metavar="N", help="nodes or rows that any file may declare")
    add("--header", action=argparse.BooleanOptionalAction, help="whether the columns have names")
    add("--delimiter", type=_delimiter, metavar="CHARACTER", help="also `tab`, or `space` for any blanks")
    add("--comments", metavar="TEXT", help="how comment lines begin; '' for none")
    add("--skip", type=_count, default=0, metavar="LINES", help="leave out lines at the top")
    add("--no-quotes", dest="quotes", action="store_false", help='" is an ordinary character')
    add("--decimal", choices=[".", ","], metavar="MARK", help="the decimal point or comma of weights")
    add("--encoding", metavar="NAME", help="such as cp1252 (default: UTF-8)")
    add("--ids", choices=["integer", "text"])
    add(
        "--stream",
        action="store_true",
        help="for more edges than fit in memory; only --" + ", --".join(STREAMED),
    )


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="isthmus-graph",
        usage="%(prog)s FILE... [ALGORITHM...] [-o FILE] [OPTION...]",
        description="Analyse the graph in CSV, TSV, Parquet, xlsx, GraphML, GEXF, GML, Pajek, SNAP, KONECT, "
        "Matrix Market or METIS files. The exit status is 0 for success, 1 for a failure, 2 for an invalid "
        "command line, and 130 after Ctrl-C or SIGTERM.",
        epilog="example: isthmus-graph follows.csv.gz --pagerank --communities -o nodes.parquet",
        allow_abbrev=False,
    )
    add: Any = parser.add_argument
    add("files", nargs="+", metavar="FILE", help="files, folders or patterns; - for standard input")
    add(
        "-o",
        "--output",
        metavar="FILE",
        help="write a row for each node: .parquet, .csv, .tsv, .csv.gz, or -",
    )
    add("--top", type=_count, default=10, metavar="N", help="without -o, the rows to show (default: 10)")
    add = parser.add_argument_group("algorithms; each adds a column").add_argument
    for name, text in ALGORITHMS.items():
        add(f"--{name}", dest="algorithms", action="append_const", const=name, help=text)
    add("--bfs", metavar="NODE", help="the number of edges from this node")
    add("--shortest-paths", metavar="NODE", help="the least sum of weights from this node")
    add = parser.add_argument_group("their settings").add_argument
    add("--damping", type=float, default=0.85, metavar="P", help="of PageRank (default: 0.85)")
    add(
        "--resolution",
        type=float,
        default=1.0,
        metavar="R",
        help="more gives smaller communities (default: 1)",
    )
    add("--samples", type=_count, metavar="N", help="estimate betweenness from so many nodes")
    add("--seed", type=_count, default=0, metavar="N", help="for communities and samples (default: 0)")
    _add_reading(parser)
    group = parser.add_argument_group("cluster; by default, one is started on this machine")
    add = group.add_mutually_exclusive_group().add_argument
    add("--connect", metavar="ADDRESS", help="a running cluster, such as tcp://head:7077")
    add("--slots", type=_count, metavar="N", help="the tasks that run at once here (default: the cores)")
    group.add_argument("--keys", metavar="FILE", help="client.key, for a cluster over TCP")
    return parser


def parse(words: list[str] | None) -> argparse.Namespace:
    """The arguments. Exits with the status 2 if they are wrong."""
    parser = _parser()
    arguments = parser.parse_intermixed_args(words)
    chosen = list(dict.fromkeys(arguments.algorithms or ()))
    chosen += [
        name for name in ("bfs", "shortest-paths") if vars(arguments)[name.replace("-", "_")] is not None
    ]
    arguments.algorithms = chosen or ["degrees"]
    if arguments.stream and (others := [name for name in chosen if name not in STREAMED]):
        parser.error(f"--{others[0]} needs the graph in memory, so it cannot be used with --stream")
    if (arguments.source is None) != (arguments.target is None):
        parser.error("give both --source and --target, or neither")
    if arguments.samples is not None and "betweenness" not in chosen:
        parser.error("--samples is a setting of --betweenness")
    if arguments.keys is not None and arguments.connect is None:
        parser.error("--keys needs --connect")
    return arguments
