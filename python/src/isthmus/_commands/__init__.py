"""The subcommands of `isthmus` that are written in Python."""
