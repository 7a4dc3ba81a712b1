"""Named steps as a graph of cached tasks, and the records of their runs."""
