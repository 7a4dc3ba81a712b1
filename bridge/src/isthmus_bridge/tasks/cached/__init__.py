"""The keys and the stored results of tasks with the option `cache`.

A result is returned but not stored in these cases, which `outcome.detail` names:

- A library, extension module or archive has changed on disk while the executor was running.
- The call can submit tasks, and one of its modules is newer than the executor, so other executors may have a
  different version.
- The call has no `cache_ttl`, and reads a cache, calls an actor, or names more files than can be compared.
- The results were cleared meanwhile, or an equal call stored its result first or began a refresh later.
- Another process changed a file after the call opened it, or another cached call wrote one of its outputs at
  the same time. That check covers the first 64 files, for one user and one temporary folder.

With `cache=True`, the client answers a repeated call from its own memory (up to 32 MiB) if the arguments are
numbers, strings or bytes, the call has no `cache_ttl` and depends on no file or variable, and the result is
below 64 KiB. It discards these results when anybody clears the cache or restarts executors. For a function
that uses the user's modules, it also asks an executor once a second, because a new worker may have other
code.

With `--no-task-access`, equal calls that arrive at the same time may all run.
"""
