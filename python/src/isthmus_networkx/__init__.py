"""Tells networkx what the backend "isthmus" implements.

Each `import networkx` loads this module. It is outside the package `isthmus`, and imports nothing, so that
the client is only loaded when the backend is used.
"""

#: The names of the functions, with what users should know about each.
FUNCTIONS = {
    "average_clustering": "Without `weight`.",
    "betweenness_centrality": "Weights must be positive. `k` and `seed` choose the same sources as here.",
    "closeness_centrality": "Distances must not be negative.",
    "clustering": "Without `weight`.",
    "connected_components": "",
    "core_number": "",
    "is_connected": "",
    "is_strongly_connected": "",
    "is_weakly_connected": "",
    "leiden_communities": "Optimises modularity in undirected graphs, without `max_level`.",
    "modularity": "For undirected graphs.",
    "node_connected_component": "",
    "number_connected_components": "",
    "number_strongly_connected_components": "",
    "number_weakly_connected_components": "",
    "pagerank": "Weights must not be negative.",
    "single_source_dijkstra_path_length": "Nodes at equal distances are in the order of the graph.",
    "single_source_shortest_path_length": "Nodes at equal distances are in the order of the graph.",
    "strongly_connected_components": "",
    "transitivity": "For undirected graphs.",
    "triangles": "",
    "weakly_connected_components": "",
}


def backend_info() -> dict[str, object]:
    """The entry point `networkx.backend_info`."""
    return {
        "backend_name": "isthmus",
        "project": "isthmus",
        "package": "isthmus",
        "short_summary": "Compiled kernels on a cluster.",
        "functions": {name: {"additional_docs": note} if note else {} for name, note in FUNCTIONS.items()},
    }
