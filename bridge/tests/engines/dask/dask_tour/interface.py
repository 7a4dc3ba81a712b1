"""Prints what kind of answer each public name of a cluster and of its client gives."""

import warnings

import distributed
from IPython.core.formatters import DisplayFormatter

CALLS = {
    "cluster": {
        "get_client": (), "get_logs": (), "scale": (2,), "wait_for_workers": (1,), "_repr_html_": (),
    },
    "client": {
        "amm.running": (), "call_stack": (), "get_events": (), "get_metadata": ("none", 0),
        "get_scheduler_logs": (), "get_task_stream": (), "get_versions": (), "get_worker_logs": (),
        "has_what": (), "list_datasets": (), "nbytes": (), "ncores": (), "processing": (), "profile": (),
        "rebalance": (), "scheduler_info": (), "story": ("none",), "wait_for_workers": (1,), "who_has": (),
        "get_executor": (), "forward_logging": ("shop",), "unforward_logging": ("shop",),
        "write_scheduler_file": ("scheduler.json",),
    },
}  # fmt: skip


def kind(value):
    return (
        "callable" if callable(value) else isinstance(value, (dict, set, str, bool)) and type(value).__name__
    )


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    with distributed.Client(n_workers=2, dashboard_address="127.0.0.1:0") as client:
        cluster = client.cluster
        print(isinstance(cluster, distributed.LocalCluster), repr(cluster).partition("(")[0], cluster.status)
        print(cluster.get_client() is client, len(cluster.workers), cluster.observed == cluster.plan)
        print(cluster.scheduler.address == cluster.scheduler_address == client.scheduler.address)
        print(sorted(DisplayFormatter().format(client)[0]), "Total threads" in client._repr_html_())
        for title, owner in (("cluster", cluster), ("client", client)):
            for name in (one for one in dir(owner) if not one.startswith("_")):
                print(title, name, kind(getattr(owner, name)))
            for name, args in CALLS[title].items():
                method = owner
                for part in name.split("."):
                    method = getattr(method, part)
                print(title, name, "gives", kind(method(*args)))
        cluster.adapt(minimum=2, maximum=2).stop()
    print(cluster.status, client.status)
