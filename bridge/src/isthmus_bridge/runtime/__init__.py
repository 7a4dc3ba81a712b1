"""What surrounds a running task: its machine, its output, its event loop and the setup of its session."""
