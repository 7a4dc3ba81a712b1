# The manual in docs/, as a site: `make docs`.
site_name: Isthmus
site_dir: .build/site
# The site can then be read from its folder, without a server.
use_directory_urls: false
exclude_docs: /requirements.txt

theme:
  name: readthedocs
  # It would be loaded from another host. Pygments colours the code when the site is built.
  highlightjs: false
extra_css: [style.css]

markdown_extensions:
  - toc: {permalink: true}
  - codehilite: {guess_lang: false, noclasses: true}

# With --strict, each warning fails the build.
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Contents: index.md
  - install.md
  - quickstart.md
  - upgrading.md
  - performance.md
  - Write a Python program:
      - guides/python-client.md
      - guides/asyncio.md
      - guides/notebooks.md
      - guides/code.md
      - guides/packages.md
  - Use Swift and Python together:
      - guides/swift-client.md
      - guides/swift-service.md
      - guides/python-objects.md
      - guides/bindings.md
      - guides/swift-functions.md
      - guides/typed-swift-functions.md
      - guides/swift-actors.md
  - Control how tasks run:
      - guides/graphs.md
      - guides/retries.md
      - guides/resources.md
      - guides/nested-tasks.md
  - Run more than functions:
      - guides/concurrency.md
      - guides/actors.md
      - guides/streams.md
      - guides/commands.md
  - Move and keep data:
      - guides/large-values.md
      - guides/files.md
      - guides/cache.md
      - guides/cached-tasks.md
      - guides/dask.md
  - Run work in the background:
      - guides/jobs.md
      - guides/background-jobs.md
      - guides/schedules.md
  - Exchange messages:
      - guides/queues.md
      - guides/coordination.md
      - guides/broker-transports.md
      - guides/grpc.md
  - Work with Ray, Dask or Celery:
      - guides/moving.md
      - guides/drivers.md
      - guides/hosted.md
      - guides/backends.md
      - guides/engine-objects.md
      - guides/celery.md
      - guides/own-backend.md
  - Train and apply models:
      - guides/scikit-learn.md
      - guides/optuna.md
      - guides/batch-inference.md
      - guides/gangs.md
      - guides/pipelines.md
  - Analyse networks of nodes and edges:
      - guides/graph-analytics.md
      - guides/graph-files.md
      - guides/networkx.md
      - guides/hypergraphs.md
      - guides/swift-graphs.md
  - Draw large data:
      - guides/rendering.md
      - guides/maps.md
      - guides/drawing-graphs.md
  - Observe your tasks:
      - guides/tracing.md
      - guides/metrics.md
  - Deploy:
      - deploy/cluster.md
      - deploy/new-code.md
      - deploy/doctor.md
      - deploy/security.md
      - deploy/durable-state.md
      - deploy/engines.md
      - deploy/scaling.md
      - deploy/outages.md
      - deploy/membership.md
      - deploy/files.md
      - deploy/monitoring.md
      - deploy/dashboard.md
      - deploy/alerts.md
      - deploy/workers.md
  - Concepts:
      - concepts/overview.md
      - concepts/task-lifecycle.md
      - concepts/ownership.md
      - concepts/scheduling.md
      - concepts/durability.md
      - concepts/executors.md
  - Reference:
      - reference/options.md
      - reference/values.md
      - reference/commands.md
      - reference/json.md
      - reference/errors.md
      - reference/limits.md
      - reference/glossary.md
      - reference/versions.md
      - reference/metrics.md
      - reference/views.md
      - reference/scaling.md
      - reference/python-client.md
      - reference/swift-client.md
      - reference/swift-in-a-server.md
      - reference/python-objects.md
      - reference/bindings.md
      - reference/swift-signatures.md
      - reference/object-stores.md
      - reference/backends.md
      - reference/drivers.md
      - reference/dask.md
      - reference/celery.md
      - reference/batches.md
      - reference/broker.md
      - reference/cache.md
      - reference/cached-code.md
      - reference/packages.md
      - reference/graph-files.md
      - reference/graph-formats.md
      - reference/grpc.md
      - reference/parity.md
  - Measurements:
      - performance/tasks.md
      - performance/overhead.md
      - performance/swift.md
      - performance/engines.md
      - performance/large-values.md
      - performance/durability.md
      - performance/queues.md
      - performance/actors.md
      - performance/cache.md
      - performance/ml.md
      - performance/graphs.md
      - performance/rendering.md
      - performance/monitoring.md
      - performance/scaling.md
      - performance/scheduler.md
      - performance/testing.md
      - performance/measuring.md
  - Internals:
      - internals/architecture.md
      - internals/code-tour.md
      - internals/testing.md
      - internals/simulation.md
      - internals/build.md
      - internals/python-packages.md
      - internals/transport.md
      - internals/wire-protocol.md
      - internals/context.md
      - internals/values.md
      - internals/services.md
      - internals/shared-executors.md
      - internals/direct-calls.md
      - internals/drivers.md
      - internals/python-objects.md
      - internals/cache.md
      - internals/redis-broker.md
      - internals/operations.md
      - internals/gossip.md
      - internals/user-metrics.md
      - internals/state-formats.md
      - internals/hosting-python.md
