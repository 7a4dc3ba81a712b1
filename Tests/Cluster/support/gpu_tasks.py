"""Tasks for a real CUDA device."""

import os
import signal

import torch


def device_count():
    return torch.cuda.device_count()


def fill(share):
    """Allocate this share of the device's memory. PyTorch keeps it for reuse after the task."""
    _, total = torch.cuda.mem_get_info()
    torch.empty(int(share * total), dtype=torch.uint8, device="cuda")
    return os.getpid()


def fill_and_meet(share, barrier):
    pid = fill(share)
    barrier.add(1)
    barrier.wait(at_least=4, timeout=120)
    return pid


def read_beyond_the_end():
    """The assertion on the device leaves CUDA unusable in this process."""
    return torch.zeros(2, device="cuda")[torch.tensor([5], device="cuda")].item()


def doubled(numbers):
    return 2 * torch.as_tensor(numbers, device="cuda")


def total(tensor):
    return tensor.device.type, tensor.sum().item()


class Doubler:
    def __init__(self):
        fill(0.3)

    def __call__(self, batch):
        return doubled(batch).tolist()

    def die(self):
        os.kill(os.getpid(), signal.SIGKILL)


def reduce(rank):
    torch.distributed.init_process_group("nccl")
    tensor = torch.ones(4, device="cuda") * (rank.index + 1)
    torch.distributed.all_reduce(tensor)
    torch.distributed.destroy_process_group()
    return tensor.sum().item()
