"""A module beside a script, which reads a file of the working folder."""

from pathlib import Path


def rate():
    return float(Path("rates.txt").read_text())
