"""Where a path or a URL is: here, on some workers, or everywhere. `finding` has the rule."""
