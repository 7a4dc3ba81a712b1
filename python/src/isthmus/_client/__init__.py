"""The parts of `Client`: its arguments, its session, its views and its embedded cluster."""
