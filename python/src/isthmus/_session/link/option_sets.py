"""Sets of options, ready to be sent.

A set belongs to no session. It gets a number when a task is submitted with it (`Outbox.define_options`), and
loses it after many others have got one. So a view that is not used costs the scheduler nothing.
"""

from __future__ import annotations

from dataclasses import replace
from functools import lru_cache
from typing import Final

from ..._base import limits
from ..._protocol import client_records
from ...options import TaskOptions


class OptionSet:
    """Options with their encoding. Raises `LimitExceeded` if the protocol cannot hold them."""

    __slots__ = ("callee", "encoded", "given", "is_stream")

    def __init__(self, given: TaskOptions) -> None:
        self.given = given
        self.encoded = client_records.option_fields(given.fields())
        role = given.role
        #: The id of the actor that is called, or "", and whether the call is a stream.
        self.callee, self.is_stream = (role.callee or "", role.is_stream) if role else ("", False)


DEFAULTS: Final = OptionSet(TaskOptions())


@lru_cache(limits.OPTION_SETS_KEPT_MAX)
def option_set(options: TaskOptions) -> OptionSet:
    """Equal options mostly give the same object, under which other tables find what they have kept."""
    return OptionSet(options)


@lru_cache(limits.OPTION_SETS_KEPT_MAX)
def with_name(options: OptionSet, name: str) -> OptionSet:
    """The same options with a name for listings, unless they have one."""
    if options.given.name is not None:
        return options
    # The user has not chosen it as a name for tasks, so it must not fail the call.
    shown = name[: limits.TASK_NAME_CHARACTERS_MAX].encode(errors="replace").decode()
    return OptionSet(replace(options.given, name=shown))
