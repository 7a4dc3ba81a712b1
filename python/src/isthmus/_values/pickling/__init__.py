"""Encodes calls: pickling, references to futures, and functions that are pickled only once."""
