"""Ray: its remote functions, classes and references in calls, and the workers that it hosts."""
