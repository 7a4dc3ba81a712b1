"""Conversion from and to networkx, and the backend."""
