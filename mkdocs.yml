# The manual in docs/, as a site: `make docs`.
site_name: Isthmus
site_dir: .build/site
# The site can then be read from its folder, without a server.
use_directory_urls: false
exclude_docs: /requirements.txt

# The site loads nothing from other hosts, which python/tests/manual/test_site.py checks. So it has neither
# web fonts nor a `repo_url`, for which the theme would ask the forge's API.
theme:
  name: material
  font: false
  logo: images/logo.svg
  favicon: images/logo.svg
  features:
    - content.code.copy
    # A reader chooses Python or Swift once, for all pages.
    - content.tabs.link
    - navigation.footer
    - navigation.top
    - search.highlight
    - toc.follow
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: custom
      accent: custom
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: custom
      accent: custom
      toggle: {icon: material/weather-sunny, name: Switch to light mode}
extra_css: [style.css]

markdown_extensions:
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tabbed: {alternate_style: true}

hooks: [dev/site_hooks.py, dev/site_tabs.py, dev/site_diagrams.py]
plugins:
  # Punctuation divides words too, so that `actor_pool` finds `Client.actor_pool`.
  - search: {separator: '[\s\-.,:=()\[\]"/]+'}
  - mkdocstrings:
      handlers:
        python:
          paths: [python/src, bridge/src]
          options:
            # The site builds from the source alone, without importing it.
            allow_inspection: false
            preload_modules: [isthmus_bridge]
            extensions: [dev/api_reference.py]
            docstring_style: google
            # Docstrings describe keywords that a signature has as `**options`.
            docstring_options: {warn_unknown_params: false, warn_missing_types: false}
            docstring_section_style: list
            filters: ["!^_", "^__call__$"]
            inherited_members: true
            members_order: source
            heading_level: 3
            show_root_heading: true
            show_source: false
            show_bases: false
            show_labels: false
            show_overloads: false
            show_attribute_values: false
            separate_signature: true
            show_signature_annotations: true
            line_length: 90

# With --strict, each warning fails the build.
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Contents: index.md
  - Start:
      - alternatives.md
      - install.md
      - quickstart.md
      - upgrading.md
  - Python:
      - guides/python-client.md
      - guides/code.md
      - guides/concurrency.md
  - Swift and Python:
      - guides/swift-client.md
      - guides/swift-service.md
      - guides/python-objects.md
      - guides/swift-functions.md
      - guides/bindings.md
  - Tasks:
      - guides/debugging.md
      - guides/graphs.md
      - guides/resources.md
      - guides/actors.md
      - guides/serving.md
      - guides/streams.md
      - guides/tracing.md
  - Background work and messages:
      - Background work: guides/jobs.md
      - Jobs with steps: guides/steps.md
      - guides/queues.md
  - Engines and machine learning:
      - Using an engine: guides/engines.md
      - guides/dask.md
      - guides/ray.md
      - guides/celery.md
      - guides/machine-learning.md
  - Data:
      - guides/large-values.md
      - guides/cache.md
  - Graphs and pictures:
      - graphs/loading.md
      - graphs/analytics.md
      - graphs/pictures.md
  - Deployment:
      - deploy/checklist.md
      - deploy/cluster.md
      - deploy/security.md
      - deploy/durable-state.md
      - deploy/monitoring.md
      - deploy/scaling.md
  - Concepts:
      - concepts/overview.md
      - concepts/choosing.md
      - concepts/failures.md
  - API reference:
      - api/index.md
      - api/client.md
      - api/options.md
      - api/services.md
      - api/integrations.md
      - api/errors.md
      - api/swift.md
  - Reference:
      - reference/commands.md
      - reference/limits.md
      - reference/glossary.md
      - reference/guarantees.md
      - reference/executors.md
      - reference/swift-client.md
      - reference/values.md
      - reference/bindings.md
      - reference/services.md
      - reference/engines.md
      - reference/graph-files.md
      - reference/metrics.md
  - More:
      - performance.md
      - internals/index.md

# internals/index.md lists these, which Tests/Tidy/test_contents.py checks.
not_in_nav: |
  /internals/
