"""The actor of a rank. One call runs the user's function, and a second one beside it fetches its requests.

So a rank needs no client and no key, and it does not lend its slot while it waits for the others. If all
ranks are on the client's machine, they send their requests over a socket instead.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, Final

import isthmus

from .._nearby import Caller
from . import limits, network, ports, torch_store
from .rank import Place, Rank, Verb

_INTERFACES: Final = ("GLOO_SOCKET_IFNAME", "NCCL_SOCKET_IFNAME", "TP_SOCKET_IFNAME")


class GangMember:
    """The client calls these methods in the order in which they stand here."""

    _place: Place
    _store_port: int
    _interface: str | None
    _function: Callable[[], Any]

    def __init__(self) -> None:
        self._requests: SimpleQueue[tuple[Verb, bytes] | Exception | None] = SimpleQueue()
        self._answers: SimpleQueue[Any] = SimpleQueue()
        self._asking = threading.Lock()
        self._caller: Caller | None = None
        self._process = os.getpid()
        self._probed: socket.socket | None = None
        #: Why ranks cannot be reached from another machine, by their numbers.
        self._unreached: dict[int, str] = {}

    def __stop__(self) -> None:
        """The threads of the store keep this object alive, but the function's globals are to be finalised."""
        vars(self).pop("_function", None)

    def site(self) -> network.Site:
        """Where it is. An answer shows that it has its slot."""
        return network.site()

    def listen(self, sites: list[network.Site]) -> tuple[str, int, int]:
        """Only for rank 0: its address, the port of PyTorch's store, and a free port."""
        host = network.own_address(sites, 0)
        ports.confine()
        bound = network.LOOPBACK if network.is_closed(sites) else host
        store_port = torch_store.listen(bound, self._requests.put)
        with ports.listen(bound) as free:
            return host, store_port, free.getsockname()[1]

    def join(self, place: Place, sites: list[network.Site], store_port: int) -> ports.Address | None:
        """Set the variables of `torchrun`, before a library is imported that reads them.

        If ranks on other machines may connect, returns a port for them to try.
        """
        self._place, self._store_port = place, store_port
        ports.confine(spared=place.port)
        is_closed = network.is_closed(sites)
        own = network.LOOPBACK if is_closed else network.own_address(sites, place.number)
        torch_store.serve_other_ports(store_port, own, self._check_for_torch)
        variables = {
            "RANK": place.number,
            "WORLD_SIZE": place.size,
            # Programs choose their gpu by it, and a rank sees only its own.
            "LOCAL_RANK": 0 if isthmus.get_devices() else place.local_index,
            "LOCAL_WORLD_SIZE": place.local_size,
            "MASTER_ADDR": place.host,
            # At a closed port, PyTorch would try for half an hour, also in a program that the rank starts.
            "MASTER_PORT": network.CLOSED if is_closed else store_port,
            "TORCHELASTIC_USE_AGENT_STORE": True,
        }
        os.environ.update({name: str(value) for name, value in variables.items()})
        self._interface = interface = network.interface_of(own)
        for name in _INTERFACES:
            if interface is not None and (place.local_size == place.size or name not in os.environ):
                os.environ[name] = interface
        if is_closed:
            self._unreached = {0: network.CLOSED}
        if is_closed or place.local_size == place.size:
            return None
        self._probed = ports.listen(own)
        return own, self._probed.getsockname()[1]

    def probe(self, others: dict[int, ports.Address]) -> tuple[int, str] | None:
        """Only for one rank of each machine: the first of the others that it cannot reach, and why."""
        return ports.first_unreached(self._place.number, others)

    def learn(self, unreached: dict[int, str]) -> None:
        """Only if a probe has failed. That is no error yet, because not every gang needs connections."""
        self._unreached = unreached

    def load(self, job: list[Any], shared: bytes | None, own: bytes | None) -> None:
        """Receive the function, its arguments and the checkpoints."""
        function, (args, kwargs) = job
        if self._probed is not None:
            self._probed.close()
        rank = Rank(self._place, self._ask, shared, own, self._unreached)
        self._function = lambda: function(rank, *args, **kwargs)

    def connect(self, listener: str) -> bool:
        """Whether it has reached the client's socket."""
        with suppress(ConnectionError):
            self._caller = Caller(listener)
        return self._caller is not None

    def run(self, *, are_all_nearby: bool) -> Any:
        """The result of the function."""
        if not are_all_nearby:
            self._caller = None
        try:
            result = self._function()
            result = asyncio.run(result) if inspect.iscoroutine(result) else result
        finally:
            self._requests.put(None)
        # Ranks that still wait for this one in a library would do so for ever.
        timer = threading.Timer(limits.LINGER_SECONDS, network.hang_up, [self._store_port])
        timer.daemon = True
        timer.start()
        return result

    def request(self, *answer: Any) -> tuple[Verb, bytes] | None:
        """Take the answer to the last request, and wait for the next. None if the function has ended."""
        if answer:
            self._answers.put(answer[0])
        request = self._requests.get()
        if isinstance(request, Exception):
            raise request
        return request

    def _check_for_torch(self, port: int) -> None:
        # Ranks that were given another interface use a network that has not been tried.
        is_tried = all(os.environ.get(name) == self._interface for name in _INTERFACES)
        for index, why in self._unreached.items():
            if is_tried or why == network.CLOSED or (index, port) == (0, self._store_port):
                raise isthmus.ClusterError(why)

    def _ask(self, verb: Verb, data: bytes) -> Any:
        if os.getpid() != self._process:
            raise RuntimeError(f"rank.{verb} works only in the rank's own process, not in a forked child")
        with self._asking:
            if self._caller is not None:
                answer = self._caller.ask((self._place.number, verb, data))
            else:
                self._requests.put((verb, data))
                answer = self._answers.get()
        if isinstance(answer, RuntimeError):
            raise answer
        return answer
