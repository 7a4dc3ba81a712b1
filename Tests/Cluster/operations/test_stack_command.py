"""`isthmus stack`."""

import os
import signal
import time

from kit.cluster import eventually


def test_an_operator_sees_the_running_call_of_an_actor(cluster):
    class Sleeper:
        def pid(self):
            return os.getpid()

        def nap(self):
            time.sleep(600)

    cluster.scheduler()
    cluster.worker()
    actor = cluster.client().actor(Sleeper)
    pid = actor.pid().result(60)
    [row] = cluster.listing("actors")["actors"]

    def shown(words):
        return eventually(lambda: words in (text := cluster.verb("stack", row["id"]).stdout) and text, words)

    shown("The actor runs no call now.")
    call = actor.nap()
    assert ", in nap\n" in shown(f"Its call {call.task_id} (most recent call last):")
    assert ", in nap\n" in cluster.listing("stack", call.task_id)["stack"]
    os.kill(pid, signal.SIGSTOP)
    assert "is stopped by a signal" in shown("The executor does not answer.")
    os.kill(pid, signal.SIGKILL)

    for task, words in [("nonsense", "is no task's id"), ("00000000000000ab-1", "knows no task")]:
        refused = cluster.verb("stack", task)
        assert (refused.returncode != 0, refused.stdout) == (True, "")
        assert words in refused.stderr
