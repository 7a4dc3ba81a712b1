"""What surrounds a running task: its output, its event loop, its shipped code, its files and its debugger."""
