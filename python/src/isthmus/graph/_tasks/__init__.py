"""Divides the work on a graph into tasks, and runs them."""
