"""A session with a scheduler: the table of its tasks, its link, and the threads that drive that link."""
