"""XGBoost and PyTorch in gangs, compared with one process. A rank is killed during each training."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import tempfile
from importlib.util import find_spec
from pathlib import Path

import numpy as np
import psutil
import pytest

import isthmus

pytestmark = pytest.mark.needs("namespaces", "iproute2")
#: The environment of the oldest version has it among its packages instead.
TORCH = Path(sys.prefix, "torch")
needs_torch = pytest.mark.needs(*() if find_spec("torch") else ["torch"])


def run_apart(check):
    """A fault would make the libraries listen on all addresses, so they get a network with only loopback."""
    # The tracker of XGBoost 2.1 does not start without a route.
    script = 'ip link set lo up && ip route add default dev lo && exec "$@"'
    apart = ["unshare", "-rn", "sh", "-c", script, "sh"]
    # In the namespace each user is root, and would take root's folder for sockets.
    with tempfile.TemporaryDirectory() as runtime:
        command = [*apart, "env", f"XDG_RUNTIME_DIR={runtime}", sys.executable, __file__, check.__name__]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_xgboost_goes_on_from_its_checkpoint_and_listens_only_on_loopback():
    run_apart(check_xgboost)


def check_xgboost():
    import xgboost

    # With few distinct values, the ranks find the same bins as one process.
    random = np.random.default_rng(0)
    rows = random.integers(0, 8, (2000, 5)).astype(np.float32)
    labels = rows[:, 0] * rows[:, 1] - rows[:, 2] + random.normal(size=len(rows))
    parameters = {"max_depth": 3, "base_score": 0.5, "nthread": 1}

    def train(rank, rows, labels):
        class Checkpoint(xgboost.callback.TrainingCallback):
            def after_iteration(self, model, epoch, evals_log):
                if rank.index == 0:
                    rank.save(model)
                if (rank.attempt, rank.index, epoch) == (1, 1, 4):
                    os.kill(os.getpid(), signal.SIGKILL)
                return False

        mine, model = slice(rank.index, None, rank.size), rank.load()
        done = model.num_boosted_rounds() if model else 0
        with rank.xgboost():
            assert xgboost.collective.get_rank() == rank.index
            assert listening() == {"127.0.0.1"}
            data = xgboost.DMatrix(rows[mine], labels[mine])
            return done, xgboost.train(parameters, data, 10 - done, xgb_model=model, callbacks=[Checkpoint()])

    with isthmus.Client(slots=2) as client:
        found = client.gang(train, rows, labels, size=2, restarts=1)
    data = xgboost.DMatrix(rows, labels)
    for done, model in found:
        assert done in (4, 5)
        assert model.num_boosted_rounds() == 10
        expected = xgboost.train(parameters, data, 10).predict(data)
        np.testing.assert_allclose(model.predict(data), expected, atol=1e-4)


def listening():
    return {one.laddr.ip for one in psutil.Process().net_connections() if one.status == "LISTEN"}


@needs_torch
@pytest.mark.long
def test_pytorch_goes_on_from_its_checkpoint_and_listens_only_on_loopback():
    run_apart(check_pytorch)


def check_pytorch():
    random = np.random.default_rng(0)
    rows, targets = random.normal(size=(64, 4)), random.normal(size=(64, 1))

    def train(rank):
        sys.path.append(str(TORCH))
        import torch

        torch.distributed.init_process_group("gloo")
        done, weight = rank.load((0, torch.zeros(1, 4, dtype=torch.float64)))
        layer = torch.nn.Linear(4, 1, bias=False)
        layer.weight = torch.nn.Parameter(weight)
        model = torch.nn.parallel.DistributedDataParallel(layer)
        optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
        x, y = (torch.tensor(part[rank.index :: rank.size]) for part in (rows, targets))
        for step in range(done, 10):
            optimizer.zero_grad()
            torch.nn.functional.mse_loss(model(x), y).backward()
            optimizer.step()
            if rank.index == 0:
                rank.save((step + 1, layer.weight.detach()))
                if (rank.attempt, step) == (1, 4):
                    os.kill(os.getpid(), signal.SIGKILL)
        return done, layer.weight.tolist(), listening()

    with isthmus.Client(slots=2) as client:
        found = client.gang(train, size=2, restarts=1)
    expected = np.zeros((1, 4))
    for _ in range(10):
        expected -= 0.1 * 2 * (rows @ expected.T - targets).T @ rows / len(rows)
    for done, weight, addresses in found:
        assert (done, addresses) == (5, {"127.0.0.1"})
        np.testing.assert_allclose(weight, expected)


@needs_torch
@pytest.mark.long
def test_pytorch_meets_at_any_port_loads_in_children_and_misses_a_rank():
    run_apart(check_uneven_ranks)


class Rows:
    def __init__(self, rank):
        self.numbers = range(rank.index, 17, rank.size)

    def __len__(self):
        return len(self.numbers)

    def __getitem__(self, index):
        return np.float32([self.numbers[index]])


def check_uneven_ranks():
    def train(rank):
        sys.path.append(str(TORCH))
        import torch

        os.environ.update(MASTER_ADDR="localhost", MASTER_PORT="12355")
        torch.distributed.init_process_group("gloo")
        assert rank.exchange(listening()) == [{"127.0.0.1"}] * 2
        torch.distributed.destroy_process_group()
        address = f"tcp://{rank.host}:{rank.port}"
        torch.distributed.init_process_group("gloo", address, rank=rank.index, world_size=rank.size)
        assert listening() == {"127.0.0.1"}
        model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(1, 1))
        children = {} if rank.index else {"num_workers": 1, "multiprocessing_context": "forkserver"}
        batches = list(torch.utils.data.DataLoader(Rows(rank), 4, **children))
        assert torch.cat(batches).flatten().tolist() == list(range(rank.index, 17, 2))
        for batch in batches:
            model(batch).sum().backward()

    with isthmus.Client(slots=2) as client, pytest.raises(RuntimeError, match="rank 1 had already returned"):
        client.gang(train, size=2)


if __name__ == "__main__":
    globals()[sys.argv[1]]()
