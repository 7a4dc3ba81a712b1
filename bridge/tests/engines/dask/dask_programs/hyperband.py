"""Tunes a classifier with dask-ml, which uses the default client by itself."""

import dask
import numpy as np
from dask.distributed import Client
from dask_ml.model_selection import HyperbandSearchCV
from sklearn.datasets import make_classification
from sklearn.linear_model import SGDClassifier

if __name__ == "__main__":
    with Client(n_workers=4) as client:
        # On any cluster, dask-ml 2025.1 needs this to persist in the event loop of the client.
        dask.config.set(scheduler=client.get)
        features, labels = make_classification(n_samples=1_000, class_sep=2, random_state=0)
        choices = {"alpha": np.logspace(-4, 0, 100), "loss": ["hinge", "log_loss"]}
        search = HyperbandSearchCV(SGDClassifier(random_state=0), choices, max_iter=9, random_state=0)
        search.fit(features, labels, classes=[0, 1])
        print(search.metadata_["n_models"], search.best_score_)
