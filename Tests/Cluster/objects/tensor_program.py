"""Passes tensors of PyTorch to a task and back, and prints those that arrive as views of shared memory."""

from __future__ import annotations

from pathlib import Path

import torch

from isthmus import Client

NUMBERS = torch.arange(1_200_000, dtype=torch.float32)
TENSORS = {
    "plain": NUMBERS,
    "bfloat16": NUMBERS.to(torch.bfloat16),
    "permuted": NUMBERS.reshape(40, 100, 300).permute(2, 0, 1),
    "strided": NUMBERS[::2],
    "gradient": NUMBERS.clone().requires_grad_(),
    "parameter": torch.nn.Parameter(NUMBERS),
}


def is_view(tensor: torch.Tensor) -> bool:
    lines = Path("/proc/self/maps").read_text().splitlines()
    return any(line.startswith(f"{tensor.data_ptr():x}-") and "isthmus-value" in line for line in lines)


def clear(tensor: torch.Tensor) -> bool:
    tensor.detach().zero_()
    return is_view(tensor)


with Client(slots=1) as client:
    for name, tensor in TENSORS.items():
        stored = client.put(tensor)
        views = [client.submit(clear, argument).result(120) for argument in (tensor, stored)]
        # The task has changed only its own copy of the pages.
        back = client.submit(lambda tensor: tensor, stored).result(120)
        assert torch.equal(back, tensor), name
        assert (type(back), back.dtype, back.requires_grad) == (
            type(tensor),
            tensor.dtype,
            tensor.requires_grad,
        )
        if all(views) and is_view(back):
            print(name)
