"""This folder is on the `PYTHONPATH` of drivers, and wherever `runtime.path_order` has folders to move."""
