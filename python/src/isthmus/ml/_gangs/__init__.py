"""Gangs: processes that start, stop and restart together."""
