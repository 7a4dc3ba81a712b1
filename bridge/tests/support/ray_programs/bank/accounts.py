"""Actors in a placement group, as a user of Ray writes them."""

import os

import interest
import ray
from ray.util.scheduling_strategies import PlacementGroupSchedulingStrategy


@ray.remote(num_cpus=1)
class Account:
    def __init__(self, balance):
        self.balance = balance

    def close_year(self):
        self.balance += self.balance * interest.rate()
        return self.balance

    def place(self):
        import units

        return f"{os.environ['REGION']}, {units.NAME}"


ray.init(num_cpus=4)
group = ray.util.placement_group([{"CPU": 1}] * 2)
together = Account.options(scheduling_strategy=PlacementGroupSchedulingStrategy(group))
accounts = [together.remote(100), together.remote(200)]
print(
    "balances:",
    ray.get([one.close_year.remote() for one in accounts]),
    "in",
    ray.get(accounts[0].place.remote()),
)
