"""A search with Ray Tune, which calls `ray.init` by itself."""

from ray import tune


def objective(config):
    for step in range(3):
        tune.report({"loss": (config["width"] - 2) ** 2 + 1 / (step + 1)})


results = tune.Tuner(objective, param_space={"width": tune.grid_search([1, 2, 3])}).fit()
print("best:", results.get_best_result("loss", "min").config)
