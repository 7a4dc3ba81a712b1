"""The algorithms that take several tasks. Nodes are numbers here; `Graph` and the backend add the ids."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

from .._data import Counts, Floats, Nodes
from .._kernels import cohesion
from . import limits, work
from .stored import Job, Stored


def divided(nodes: range | Nodes, count: int, multiple: int = 1) -> list[range | Nodes]:
    """At most `count` chunks of about one size, which is a multiple of `multiple` for all but the last."""
    units = -(-len(nodes) // multiple)
    count = min(max(count, 1), units)
    return [nodes[units * n // count * multiple : units * (n + 1) // count * multiple] for n in range(count)]


def _searches(graph: Stored, sources: range | Nodes, together: int = 1) -> list[range | Nodes]:
    """Chunks of sources. Their number is a power of two if possible, which most numbers of slots divide."""
    # A search from many sources at once costs about as much as eight single ones.
    searches = len(sources) if together == 1 else 8 * len(sources) // together
    count = searches * (graph.facts.nodes + graph.facts.entries) // limits.STEPS_PER_CHUNK
    return divided(sources, min(1 << count.bit_length() >> 1, limits.CHUNKS_MAX), together)


def betweenness(
    graph: Stored, job: Job, sample: Nodes | None, *, normalized: bool, endpoints: bool
) -> NDArray[np.float64]:
    """Betweenness as in networkx, estimated from the sources in `sample` if there is one."""
    count = graph.facts.nodes
    sources = range(count) if sample is None else np.sort(sample)
    sums = np.zeros(count)
    chunks = _searches(graph, sources)
    graph.run_chunks(job._replace(unit="sources"), work.betweenness, chunks, (endpoints,), sums.__iadd__)
    # Without the endpoints, no node is a source or target of the paths that count for it.
    ends = count if endpoints else count - 1
    if ends < 2:
        return sums

    def scale(used: int) -> float:
        if normalized:
            return 1 / (used * (ends - 1))
        return ends / (used * (1 if graph.facts.directed else 2))

    if sample is None or endpoints:
        return sums * scale(ends if sample is None else len(sample))
    scaled = sums * scale(len(sample))
    scaled[sample] = sums[sample] * scale(max(len(sample) - 1, 1))
    return scaled


def closeness(
    graph: Stored, job: Job, nodes: Nodes | None, *, harmonic: bool = False, scaled: bool = True
) -> Floats:
    """The closeness of these nodes, or of all."""
    together = 1 if job.weighted and graph.facts.weighted else limits.SOURCES_PER_SEARCH
    chunks = _searches(graph, range(graph.facts.nodes) if nodes is None else nodes, together)
    parts: list[Floats] = [np.zeros(0)]
    graph.run_chunks(job._replace(unit="nodes"), work.closeness, chunks, (harmonic, scaled), parts.append)
    return np.concatenate(parts)


def triangles(graph: Stored, job: Job, definition: cohesion.Definition) -> Counts:
    """The triangles of each node."""
    parts = min(graph.facts.entries // limits.ENTRIES_PER_TRIANGLE_PART, limits.TRIANGLE_PARTS_MAX)
    if parts < 2:
        return graph.run(job, cohesion.triangles, definition)
    counts = np.zeros(graph.facts.nodes, np.int64)
    chunks: list[Any] = divided(range(parts), parts)
    graph.run_chunks(job._replace(unit="parts"), work.triangles, chunks, (parts, definition), counts.__iadd__)
    return counts


def clustering(graph: Stored, job: Job, definition: cohesion.Definition) -> Floats:
    """The local clustering coefficient of each node."""
    return graph.run(
        job._replace(progress=False), cohesion.clustering, triangles(graph, job, definition), definition
    )
