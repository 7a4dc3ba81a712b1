#!/usr/bin/env python3
"""An executor whose environment lacks a package."""

from fake_executor import Executor

Executor().fail("cloudpickle is missing: pip install cloudpickle")
