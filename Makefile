# The commands for working with this repository. `make` without arguments lists them.
.DEFAULT_GOAL := help
.PHONY: help setup setup-tests demo build quick check test test-full test-long docs docc fuzz simulate soak mutants \
	bench test-samples test-oldest test-celery setup-bench wheel client-wheel proto clean
# Swift uses all cores by itself, and tests with real clocks should not compete with a build.
.NOTPARALLEL:

help: ## list the commands
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## (.*)/  make \1\t\2/' | expand -t 20

setup: ## install missing system packages, and create .venv with the Python package
	@dev/setup.sh

setup-tests: ## also install what all tests need: engines, linters, Redis, a browser and further Pythons
	@dev/setup.sh --tests

# The cluster is named, because a client would prefer an optimised build, even one of older sources.
demo: setup ## make the quick build, and run an example with Python and Swift tasks
	@dev/build-products.sh --quick isthmus-local isthmus-executor DemoFunctions
	@ISTHMUS_BINARY="$(CURDIR)/.build/quick/debug/isthmus-local" .venv/bin/python \
		examples/stdlib-report/main.py --program .build/quick/debug/DemoFunctions
	@echo 'This was the quick build, which runs slowly. `make build` makes the fast one, and adds the command'
	@echo 'isthmus, the dashboard, scaling and the graph kernels.'

build: setup ## build the whole optimised product, which .venv then uses
	@dev/build-products.sh

quick: ## run only the Swift tests of the cores, on the quick build (TESTS=WireTests FILTER=regex)
	@dev/quick.sh $(TESTS)

# Beside a build, the checks take the time in which that uses only one core.
check: setup-tests ## check formatting, lint and types
	@nice -n 19 dev/check.sh

# Installing and checking use one core, so the build runs beside them. `env` lets Ctrl-C reach it.
test: setup ## test the main features on the quick build (PART=cache: one part; SHUFFLE=7)
	@dev/test.sh quick --check-part
	@env --default-signal=INT dev/test.sh quick --build & \
		dev/setup.sh --quick-tests; installed=$$?; wait $$! && exit $$installed
	@dev/test.sh quick

test-full: setup ## check, make the optimised build, and run the other tests (PART=cache: one part, no checks)
	@dev/test.sh full --check-part
	@env --default-signal=INT dev/test.sh full --build & \
		$(MAKE) --no-print-directory $(if $(PART),setup-tests,check docs); checked=$$?; wait $$! && exit $$checked
	@dev/test.sh full

# These need builds of their own. They come first, to show within minutes whether the campaigns can work.
test-samples: setup-tests ## run the fuzzer and a few mutants briefly, from fixed seeds
	@dev/fuzz.sh --runs 200000
	@dev/mutants.sh --sample

test-oldest: setup-tests ## test each integration on the oldest versions of its libraries (ONLY="optuna torch")
	@dev/build-products.sh --programs
	@.venv/bin/python dev/oldest.py $(ONLY)

test-celery: setup-tests build ## run Celery's own integration tests on Isthmus
	@.venv/bin/python dev/celery_suite/run.py

test-long: test-samples test-oldest test-celery fuzz soak mutants simulate ## also the four campaigns below, and all of Dask's tests (many hours)
	@LONG=1 ISTHMUS_POOL_SEEDS=100 dev/test.sh full
	@ISTHMUS_ALL_DASK_TESTS=1 .venv/bin/python -m pytest -q --timeout 0 -m "long or not long" python/tests/engines/dask/test_dask.py
	@ISTHMUS_EDIT_SEEDS=60 .venv/bin/python -m pytest -q -m "long or not long" python/tests/client/test_cached_tasks_random_edits.py

fuzz: setup-tests ## fuzz each decoder for one minute
	@dev/fuzz.sh

soak: setup-tests build ## run 100,000 tasks under random faults, audit calls, run random Swift programs, kill jobs with steps, and run a million in flat memory (SECONDS=300 TASKS=... KILLS=... SEED=... REQUESTS=...)
	@.venv/bin/python -m benchmarks.soak $(SECONDS:%=--seconds %) $(TASKS:%=--tasks %) $(SEED:%=--seed %)
	@.venv/bin/python -m benchmarks.soak.calls $(SECONDS:%=--seconds %) $(SEED:%=--seed %)
	@dev/build-products.sh --programs
	@.venv/bin/python -m benchmarks.soak.programs $(SECONDS:%=--seconds %) $(SEED:%=--seed %)
	@.venv/bin/python -m benchmarks.soak.steps $(KILLS:%=--kills %) $(SEED:%=--seed %)
	@.venv/bin/python -m benchmarks.soak.endurance $(REQUESTS:%=--requests %)

mutants: setup-tests ## check that the simulator finds the bugs in Tests/Mutants
	@dev/mutants.sh

simulate: build ## simulate thousands of seeds of each workload, and 3 with 1,000 nodes (several hours)
	@dev/simulate.sh

docs: ## build the manual as a site in .build/site
	@dev/setup.sh --docs
	@.venv/bin/mkdocs build --strict --site-dir .build/site

docc: setup ## build the reference of the Swift API, and the site with it
	@dev/build-products.sh EmbeddedService
	@dev/docc.sh
	@$(MAKE) --no-print-directory docs
	@echo 'The Swift reference needs a server: python3 -m http.server -b 127.0.0.1 -d .build/site'

setup-bench: setup-tests ## also build and install what the benchmarks need, in .venv-bench
	@dev/bench.sh --install

bench: setup-bench ## measure beside the peers, and write the performance pages (40 minutes; PARTS="cache ml")
	@dev/bench.sh $(PARTS)

wheel: setup-tests build ## build a wheel for other machines in dist/, which includes the libraries that it needs
	@dev/wheel.sh

client-wheel: ## build a pure wheel in dist/, a client for a cluster on other machines; needs no Swift
	@ISTHMUS_CLIENT_ONLY=1 $(or $(PYTHON),python3) -m pip wheel --no-deps --wheel-dir dist .

proto: ## regenerate the gRPC code from the .proto files
	@dev/generate-protos.sh

clean: ## remove all build results
	@# In the dev container the first two are mount points, which can only be emptied.
	@for folder in .build .venv dist; do \
		if mountpoint -q $$folder 2>/dev/null && [ ! -L $$folder ]; then find $$folder -mindepth 1 -delete; \
		else rm -rf $$folder; fi || exit; \
	done
