"""What `graph` and `viz` share: the compiled kernels, their arguments, and the tasks that call them."""
