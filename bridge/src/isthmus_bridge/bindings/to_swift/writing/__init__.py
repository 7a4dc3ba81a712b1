"""Writes format 2, in which a module and its objects live in one interpreter."""
