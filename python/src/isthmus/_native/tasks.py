"""The options of tasks that call kernels."""

from ..client import AnyClient, TaskView


def kernel_view(client: AnyClient, name: str) -> TaskView:
    """Other engines have neither the kernels nor the shared memory, and only a pickle holds the results."""
    return client.options(name=name, backend="native", backend_options=None, result=None, cache=None)
