"""Builds and keeps the environments that clients ask for with `packages` and `project`."""
