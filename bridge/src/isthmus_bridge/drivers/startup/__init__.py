"""This folder is on the `PYTHONPATH` of drivers."""
