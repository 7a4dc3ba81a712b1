"""The files of this folder share one cluster."""

from folder_cluster import cluster, pytest_itemcollected  # noqa: F401
