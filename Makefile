# The commands for working with this repository. `make` without arguments lists them.
.DEFAULT_GOAL := help
.PHONY: help setup build demo test check fuzz bench soak wheel proto clean

help: ## list the commands
	@grep -E '^[a-z]+:.*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z]+):.*## (.*)/  make \1\t\2/' | expand -t 18

setup: ## install missing system packages, and create .venv
	@dev/setup.sh

build: setup ## build the release binaries and install the Python package into .venv
	@dev/build.sh

demo: build ## run an example with Python and Swift tasks on the source files of the standard library
	@.venv/bin/python examples/stdlib-report/main.py

test: build ## run all tests
	@dev/test.sh

check: build ## check formatting, lint and types, then run all tests
	@dev/check.sh
	@dev/test.sh

fuzz: setup ## fuzz each decoder for one minute
	@dev/fuzz.sh

bench: build ## compare the performance with ProcessPoolExecutor, Ray, Dask and Celery
	@dev/bench.sh

soak: build ## run 100,000 tasks under random faults and check them (as root; SECONDS=300 TASKS=... SEED=...)
	@.venv/bin/python -m benchmarks.soak $(SECONDS:%=--seconds %) $(TASKS:%=--tasks %) $(SEED:%=--seed %)

wheel: build ## build a wheel for other machines in dist/, which includes the libraries that it needs
	@dev/wheel.sh

simulate: build ## simulate 10,000 seeds at each fault level, and 3 with 1,000 nodes (two hours)
	@dev/simulate.sh

mutants: setup ## check that the simulator finds the bugs in Tests/Mutants
	@dev/mutants.sh

proto: ## regenerate the gRPC code from the .proto files (takes about ten minutes)
	@dev/generate-protos.sh

clean: ## remove all build results
	rm -rf .build .venv dist
