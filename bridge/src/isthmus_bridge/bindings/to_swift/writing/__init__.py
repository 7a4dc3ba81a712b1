"""Writes the Swift file, in which a module and its objects live in one interpreter."""
