"""Graphs with more edges than an object store holds in memory."""
