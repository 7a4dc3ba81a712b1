"""What tasks record on an engine reaches the scheduler with their results."""

from backend_engines import SECONDS
from kit.cluster import eventually

from isthmus import metrics


def test_a_captured_counter_counts_values_and_exceptions(client, cluster, engine):
    calls = metrics.counter("calls_total")

    def divide(number):
        calls.add()
        return 1 / number

    futures = [client.submit(divide, number) for number in (0, 1, 2, 4)]
    assert isinstance(futures[0].exception(SECONDS), ZeroDivisionError)
    assert [future.result(SECONDS) for future in futures[1:]] == [1, 0.5, 0.25]
    assert futures[1].outcome.backend == engine.name

    def totals():
        return [one["value"] for one in cluster.listing("status")["metrics"] if one["name"] == "calls_total"]

    eventually(lambda: totals() == [4], "all calls are counted")
