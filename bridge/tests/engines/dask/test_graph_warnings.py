"""The warnings of a whole graph's nodes travel through Dask's log of events, which has a limited length."""

import dask
import distributed
import pytest

from isthmus_bridge.engines.dask import whole_graphs

LENGTH = 4


@pytest.mark.parametrize("before", [0, 1])
@pytest.mark.parametrize("others", [LENGTH - 2, LENGTH + 1])
def test_a_graph_says_if_its_warnings_may_have_been_dropped(before, others, monkeypatch):
    warnings = []
    monkeypatch.setattr(whole_graphs.guests, "send_warning", warnings.append)
    with (
        dask.config.set({"distributed.admin.low-level-log-length": LENGTH}),
        distributed.Client(n_workers=0, host="127.0.0.1", dashboard_address=None) as client,
    ):
        for number in range(before):
            client.log_event(whole_graphs.WARNINGS_TOPIC, [f"earlier {number}", "text"])
        earlier = client.get_events(whole_graphs.WARNINGS_TOPIC)[-1:]
        for number in range(others):
            client.log_event(whole_graphs.WARNINGS_TOPIC, [f"other {number}", "text"])
        whole_graphs._pass_on_warnings(client, [({"own": 1}, {})], earlier)
    assert ["has dropped warnings" in text for text in warnings] == [True] * (others > LENGTH)
