"""The machines of the lab are apart, or the other tests of this folder would prove nothing."""

from __future__ import annotations

from kit.lab import connect, pause


def test_machines_share_no_name_file_or_clock_and_the_laptop_reaches_one_port(lab):
    lab.cluster("w1")
    lab["store"].redis()

    def program():
        import pathlib
        import socket
        import time

        def look():
            with socket.socket() as probe:
                probe.settimeout(0.5 if socket.gethostname() == "laptop" else 30)
                reaches_redis = probe.connect_ex(("store", 6379)) == 0
            return socket.gethostname(), pathlib.Path("/tmp/mine").exists(), reaches_redis

        with connect() as client:
            pause("connected")
            apart = abs(client.submit(time.monotonic).result() - time.monotonic())
            return look(), client.submit(look).result(), apart > 1000

    running = lab["laptop"].call(program)
    with running.paused("connected"):
        (lab["laptop"].disk / "mine").touch()
    assert running.result() == (("laptop", True, False), ("w1", False, True), True)
