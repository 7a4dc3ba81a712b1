"""A task from its call to its outcome, wherever it runs: in an executor, or in a worker of an engine."""
