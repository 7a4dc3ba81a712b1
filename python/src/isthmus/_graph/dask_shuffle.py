"""Keeps Dask's shuffle on disk from returning wrong data.

Outside of `distributed`, Dask shuffles by tasks that append to local files. Workers on other machines do not
see these files, and a task that runs a second time appends its rows twice.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from typing import Any, Final

from ..options import TaskOptions

_SETTING: Final = "dataframe.shuffle.method"
#: The names of the nodes that create these files, for data frames and for bags.
_FILE_NODES: Final = ("zpartd-", "partd-")


def prefer_tasks() -> None:
    """Let Dask shuffle by ordinary tasks, if it is imported and the program has not chosen a method."""
    config: Any = sys.modules.get("dask.config")
    if hasattr(config, "set") and config.get(_SETTING, None) is None:
        config.set({_SETTING: "tasks"})


def safe_options(options: TaskOptions, keys: Iterable[Any]) -> TaskOptions:
    """The options for a graph with these keys. If it shuffles on disk, none of its tasks may run twice."""
    prefer_tasks()
    for key in keys:
        if type(key) is tuple and len(key) == 1 and type(key[0]) is str and key[0].startswith(_FILE_NODES):
            return options.changed({"idempotent": False, "retries": 0})
    return options
