"""Limits of hosts, with their reasons."""

STUCK_SECONDS = 0.25
"""A stopped thread that has not got its exception by then is in a system call or in C code, and is left
behind. It is well within the usual grace, after which the executor would be killed with all its tasks."""

THREADS_LEFT_MAX = 256
"""Threads that are left behind at one time. Each may hold a connection, so beyond this the executor is better
killed. It is a quarter of the usual limit of open files."""

THREAD_IDLE_SECONDS = 5.0
"""An idle thread waits this long for a task. Hosts come and go much faster, and a start takes 0.1 ms."""

STARTS_PER_TURN_MAX = 256
"""Coroutines that are started before the running ones get their turn: a few milliseconds."""

LOOP_LOOK_SECONDS = 0.1
"""How often the event loop is watched. A look takes about 20 µs."""

LOOP_BLOCKED_SECONDS = 0.3
"""A step of a coroutine that takes this long is named in a warning. Most imports take less."""

WARNINGS_KEPT_MAX = 1_024
"""Places in the code that are remembered, so that each is named only once."""
