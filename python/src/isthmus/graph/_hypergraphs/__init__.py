"""Stores, reads, writes and analyses hypergraphs."""
