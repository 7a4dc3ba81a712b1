"""The parts of the suite. Each has a table on a page in benchmarks/reports, between marks with its name."""

from __future__ import annotations

from dataclasses import dataclass

#: A part is stopped after so many times its usual duration, and a minute more. That allows for a busy
#: machine, while a part that hangs leaves time for the others.
PATIENCE, PATIENCE_SECONDS = 3, 60
#: The longest of the long forms takes about a quarter of an hour.
LONG_SECONDS_MAX = 3_600


@dataclass(frozen=True)
class Part:
    """Programs whose rows make one table. A command is what follows `python -m`."""

    name: str
    title: str
    seconds: int
    """About how long the commands take on two cores."""
    commands: list[str]
    long: list[str] | None = None
    """The commands of `--long`, if they have more rounds or larger sizes."""
    is_usual: bool = True
    """Whether it runs without being named, and without `--long`."""
    needs_hardware: bool = False
    """Whether it is meant for a larger machine, so that even `--long` leaves it out."""

    def chosen(self, *, is_long: bool) -> tuple[list[str], int]:
        """The commands of one form, and the seconds after which they are stopped."""
        if is_long and self.long:
            return self.long, LONG_SECONDS_MAX
        return self.commands, PATIENCE * self.seconds + PATIENCE_SECONDS


_KINDS = "benchmarks --only graphs,own,swift,metg,chunks"

#: The most important parts come first, so that a run that is cut short has them.
PARTS = [
    Part("tasks", "Small tasks", 170, ["benchmarks --only start,submit,map,chain,roundtrip,array"]),
    Part(
        "overhead",
        "Tasks of 1 to 100 ms",
        100,
        ["benchmarks.overhead"],
        ["benchmarks.overhead --turns 7 --seconds 3"],
    ),
    Part("swift_calls", "Swift calls Python", 150, ["benchmarks.swift_calls"]),
    Part("records", "Converting values for Swift", 30, ["benchmarks.records"]),
    Part("transfers", "Large values", 330, ["benchmarks.transfers"]),
    Part("echo", "A large value to a worker and back", 50, ["benchmarks.echo"]),
    Part(
        "behind",
        "Small tasks behind a large value",
        55,
        ["benchmarks.behind --value 2"],
        ["benchmarks.behind"],
    ),
    Part("viz_raster", "Pictures", 60, ["benchmarks.viz_raster"]),
    Part("viz_tiles", "Maps", 25, ["benchmarks.viz_tiles"]),
    Part("viz_layout", "Layout of graphs", 30, ["benchmarks.viz_layout"]),
    Part("cancelling", "Cancelling", 15, ["benchmarks.cancelling"]),
    Part("settings", "Clients with different settings", 55, ["benchmarks.settings"]),
    Part("starts", "Short scripts and new processes", 90, ["benchmarks.starts"]),
    Part("ordinary", "A script's own classes and data", 150, ["benchmarks.ordinary"]),
    Part("actors", "Actors and streams", 45, ["benchmarks.actors"]),
    Part("pools", "Pools with many callers", 70, ["benchmarks.serving empty layers"]),
    Part(
        "serving",
        "A model behind HTTP",
        190,
        ["benchmarks.serving http --turns 15", "benchmarks.serving overload overload-sleeping"],
    ),
    Part("cache", "The cache", 45, ["benchmarks.cache"]),
    Part(
        "cached_tasks",
        "Cached tasks",
        15,
        ["benchmarks.cached_tasks --rounds 3"],
        ["benchmarks.cached_tasks"],
    ),
    Part(
        "broker",
        "Queues and locks",
        60,
        [
            "benchmarks.broker --only single,batches,durable,cycle,lock --scale 0.3",
            "benchmarks.broker --only memory",
        ],
        ["benchmarks.broker"],
    ),
    Part(
        "graph_kernels",
        "Algorithms on graphs",
        65,
        [
            "benchmarks.graph_kernels --edges 1000000",
            "benchmarks.graph_kernels --edges 10000000 --samples 8 --turns 1 "
            "--only pagerank betweenness components triangles",
            "benchmarks.graph_communities --edges 1000000 --graphs lfr --only leiden",
        ],
        ["benchmarks.graph_kernels", "benchmarks.graph_communities"],
    ),
    Part("graph_queries", "Small questions about graphs", 40, ["benchmarks.graph_queries"]),
    Part(
        "graph_files",
        "From a file to a graph",
        50,
        [
            "benchmarks.graph_files --edges 1000000 --turns 3",
            "benchmarks.graph_files --edges 10000000 --turns 1 --plain",
        ],
        ["benchmarks.graph_files"],
    ),
    Part(
        "graph_documents",
        "GML, GraphML and Pajek",
        20,
        ["benchmarks.graph_files --edges 200000 --turns 7 --documents"],
    ),
    Part(
        "ml",
        "Machine learning",
        65,
        [
            "benchmarks.ml_joblib --turns 3",
            "benchmarks.ml_trials --turns 3",
            "benchmarks.ml_batches --turns 2",
            "benchmarks.ml_gangs --turns 1",
        ],
        ["benchmarks.ml_joblib", "benchmarks.ml_trials", "benchmarks.ml_batches", "benchmarks.ml_gangs"],
    ),
    Part(
        "graph_libraries",
        "networkx and hypergraphs",
        35,
        [
            "benchmarks.graph_networkx --turns 1",
            "benchmarks.graph_hypergraphs --incidences 100000 --turns 1",
        ],
        ["benchmarks.graph_networkx", "benchmarks.graph_hypergraphs"],
    ),
    Part(
        "monitoring",
        "Monitoring",
        30,
        ["benchmarks.monitoring throughput start --rounds 4 --seconds 0.8"],
        ["benchmarks.monitoring throughput start"],
    ),
    Part("recording", "Metrics", 10, ["benchmarks.recording"]),
    Part("scaling", "Scaling", 25, ["benchmarks.scaling --rounds 2"], ["benchmarks.scaling"]),
    Part("durability", "Durable state", 60, ["benchmarks.durability --only speed,size,recovery"]),
    Part("kinds", "Other kinds of tasks", 150, [f"{_KINDS} --rounds 1"], [_KINDS]),
    Part("backends", "Other engines as backends", 75, ["benchmarks --only backends --rounds 1"]),
    Part("hosted", "Workers on Ray and Dask", 50, ["benchmarks.hosted"]),
    Part("celery", "A Celery application", 90, ["benchmarks.celery_tasks"]),
    Part("failover", "Failover", 70, ["benchmarks.durability --only failover"]),
    # Its figures change only with the protocol, so a run that is cut short loses least by it.
    Part("gossip", "Gossip", 150, ["benchmarks.gossip"]),
    Part(
        "cores", "Short tasks on many cores", 200, ["benchmarks.cores"], is_usual=False, needs_hardware=True
    ),
    Part("gpu", "A GPU", 150, ["benchmarks.gpu"], is_usual=False, needs_hardware=True),
    Part("regret", "The choice of a backend", 300, ["benchmarks.regret"], is_usual=False),
    Part("jobs", "Short and waiting jobs", 360, ["benchmarks.jobs"], is_usual=False),
    Part("steps", "Steps of jobs", 240, ["benchmarks.steps"], is_usual=False),
    Part("failed_jobs", "Many failed jobs", 240, ["benchmarks.failed_jobs"], is_usual=False),
    Part("history", "The monitor's memory", 120, ["benchmarks.monitoring memory"], is_usual=False),
    Part("pretrained", "A pretrained model", 120, ["benchmarks.ml_batches --pretrained"], is_usual=False),
    Part(
        "serving_minilm",
        "MiniLM behind HTTP",
        190,
        ["benchmarks.serving http-minilm --turns 15", "benchmarks.serving overload-minilm"],
        is_usual=False,
    ),
    Part(
        "pool_rules",
        "The rules of a pool's queue",
        210,
        ["benchmarks.serving rules rules-empty rules-minilm --turns 15"],
        is_usual=False,
    ),
]
