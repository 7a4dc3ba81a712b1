"""The compiled kernels, as functions from NumPy arrays to NumPy arrays. They need no cluster.

Nodes are numbers here, not the user's ids. A kernel that can use weights does so if the graph has some; pass
`graph.unweighted()` to prevent that, and `graph.reversed()` to follow the edges backwards.
"""
