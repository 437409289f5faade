# `make demo` and `make test` are all a newcomer needs; both set up what is missing first.
.DEFAULT_GOAL := help
SHELL := /bin/bash
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
SEEDS ?= 1000
PROTOCOL ?= pbft
# The oldest commit whose networks and folders today's nodes work with.
FROM ?= 9d743fe
# Tests, demo and testbed start hundreds of processes: each would compile all it imports anew.
unexport PYTHONDONTWRITEBYTECODE
# Exactly what is locked: without --no-deps pip would resolve it all once more, and meet releases newer than the lock.
# --no-compile: half the time; what is imported gets compiled then.
INSTALL := $(BIN)/pip install --quiet --disable-pip-version-check --no-deps --no-compile
COMPILE := uv pip compile -q --no-strip-markers --generate-hashes --no-emit-index-url --no-header --no-annotate --python-version 3.11

.PHONY: help setup demo test long check lint types imports pages ci format hunt mutants experiments matrix kill upgrade
.PHONY: evm-tests rpc-tests evm-fuzz web3-tests contracts clients browser newest speed bench nightly protobuf docs pictures
.PHONY: requirements clean nightly-clients nightly-hunts

help: ## List the targets
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

$(VENV)/run.stamp: $(wildcard requirements/*.in) requirements/pip.txt requirements/run.txt requirements/lab.txt pyproject.toml
	test -x $(BIN)/pip || $(PYTHON) -m venv --clear $(VENV)
	$(INSTALL) --require-hashes -r requirements/pip.txt
	$(INSTALL) --require-hashes -r requirements/run.txt -r requirements/lab.txt
	$(INSTALL) --no-build-isolation --editable .
	$(BIN)/pip check
	touch $@

$(VENV)/dev.stamp: $(VENV)/run.stamp requirements/dev.txt
	$(INSTALL) --require-hashes -r requirements/dev.txt
	$(BIN)/pip check
	touch $@

setup: $(VENV)/run.stamp ## Make .venv with `raclette` on its path

demo: setup ## Five real processes, a crash, a restart, a late joiner; then the same in the simulator
	$(BIN)/raclette demo

test: $(VENV)/dev.stamp ## Run the tests
	$(BIN)/python -m pytest -n $$(($$(nproc) + 1)) --dist worksteal

long: $(VENV)/dev.stamp ## Run the tests that take long for what they add
	$(BIN)/python -m pytest -m long -n $$(nproc)

check: lint types imports test ## Everything that must be green: lint, types, import rules, tests

lint: $(VENV)/dev.stamp
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .

types: $(VENV)/dev.stamp
	$(BIN)/mypy

imports: $(VENV)/dev.stamp
	$(BIN)/lint-imports --no-cache

pages: $(VENV)/dev.stamp ## Type what README and the pages of docs say, on real networks (PAGE one of them; ALL=1: also what takes minutes)
	RACLETTE_PAGES=$(if $(ALL),all,quick) $(BIN)/python -m pytest -s tests/cli/test_pages_run.py -k "$(PAGE)"

ci: test lint types imports ## What .ci/run runs

format: $(VENV)/dev.stamp ## Format the code
	$(BIN)/ruff check --fix --quiet . ; $(BIN)/ruff format --quiet .

hunt: setup ## Hunt PROTOCOL (pbft) through SEEDS (1000) schedules of faults, liars and messages, over all cores
	$(BIN)/raclette hunt $(PROTOCOL) --seeds $(SEEDS)

mutants: setup ## Plant every known bug in turn: the hunt must find each
	$(BIN)/raclette mutants

experiments: setup ## Reproduce the papers, about 20 minutes: docs/experiments.md, and a report in build/experiments
	$(BIN)/python -m raclette.lab.experiments.reference docs/experiments.md build/experiments

matrix: $(VENV)/dev.stamp ## Every protocol with every ledger, simulated and as real processes
	RACLETTE_MATRIX=1 $(BIN)/python -m pytest -q tests/test_matrix.py

kill: $(VENV)/dev.stamp ## Kill a node KILLS (60) times under load: every promise is kept (SEED chooses node and moments)
	RACLETTE_KILLS=$(or $(KILLS),60) RACLETTE_SEED=$(or $(SEED),10) $(BIN)/python -m pytest -q -s tests/live/test_kill_node.py

upgrade: $(VENV)/dev.stamp ## Upgrade a running network of commit FROM node by node, with every protocol
	rm -rf build/from && mkdir -p build/from && git archive $(FROM) src requirements | tar x -C build/from
	$(PYTHON) -m venv build/from/venv
	build/from/venv/bin/pip install --quiet --no-deps --require-hashes -r build/from/requirements/run.txt
	RACLETTE_FROM=$(CURDIR)/build/from $(BIN)/python -m pytest -q tests/live/test_rolling_upgrade.py

evm-tests: setup ## Ethereum's own cases below FOLDER, on MACHINE (plain); EVERY=20 takes each 20th, ONLY=TEXT those so named
	$(if $(FOLDER),,$(error FOLDER=/path says where the cases are))$(BIN)/python -m raclette.lab.ethereum "$(FOLDER)" --machine $(or $(MACHINE),plain) --every $(or $(EVERY),1) --only "$(ONLY)"

rpc-tests: $(VENV)/dev.stamp ## What Ethereum's nodes have answered, asked of a development chain; FOLDER is a copy of ethereum/execution-apis
	$(if $(FOLDER),,$(error FOLDER=/path says where the exchanges are))$(BIN)/python tests/dev/exchanges.py "$(FOLDER)" "$(ONLY)"

evm-fuzz: $(VENV)/dev.stamp ## Both machines, or AGAINST=py-evm, execute blocks that SEEDS (1000) make up, from seed FIRST (0) on, and must agree
	$(BIN)/python -m raclette.lab.ethereum.differential_fuzzing --seeds $(SEEDS) --first $(or $(FIRST),0) --against $(or $(AGAINST),plain) $(if $(FENCE),--fence $(FENCE))

web3-tests: $(VENV)/dev.stamp ## The tests that web3.py has for nodes, on a development chain
	RACLETTE_WEB3=all $(BIN)/python -m pytest tests/web3_modules

contracts: ## Compile anew the contracts that come with Raclette (needs Node.js)
	npm install --silent --no-save --prefix build/solc solc@0.8.39
	NODE_PATH=build/solc/node_modules node src/raclette/ledgers/evm/contracts/compile.js

clients: setup ## ethers, viem, Hardhat and Foundry against chains of ours (needs Node.js 22; ONLY="anvil viem" chooses)
	$(BIN)/python tests/clients/run.py $(ONLY)

browser: $(VENV)/dev.stamp ## Run the explorer's tests in Chromium (as root on Debian it is installed)
	.ci/browser

newest: ## Install into an environment of its own with Python 3.14, and run the demo
	.ci/newest

speed: setup ## Measure everything on this machine, which should be idle, and write it to docs/speed.md
	mkdir -p build
	$(BIN)/raclette bench all --json > build/speed.json
	$(BIN)/python -m raclette.cli.benchmarks.speed_page < build/speed.json > docs/speed.md

bench: setup ## What this machine does, beside the goals; then contracts and RPC
	$(BIN)/raclette bench all
	for name in verify evm rpc; do $(BIN)/raclette bench $$name || exit 1; done

nightly: setup ## What takes hours: limits of a quiet machine, long tests, all pairs of protocol and ledger, upgrades, clients, hunts
	$(BIN)/raclette bench hostile --seconds 10
	$(MAKE) --keep-going long kill matrix upgrade browser newest nightly-clients nightly-hunts

nightly-clients:
	@if command -v npm > /dev/null; then $(MAKE) clients; else echo "SKIPPED clients: needs Node.js 22 and npm"; fi

nightly-hunts: setup
	names=$$($(BIN)/python -c 'from raclette import PROTOCOLS; print(*PROTOCOLS)') && for name in $$names; do \
		$(BIN)/raclette hunt $$name --minutes $(or $(MINUTES),10) || exit 1; done

protobuf: $(VENV)/dev.stamp ## Generate the protobuf code anew
	$(INSTALL) --require-hashes -r requirements/protobuf.txt
	cd src && for file in $$(find raclette -name '*.proto' | sort); do \
		../$(BIN)/python -m grpc_tools.protoc -I. --python_out=. --pyi_out=. $$file && \
		echo "# sha256 of the .proto: $$(sha256sum < $$file | cut -c-64)" >> $${file%.proto}_pb2.py || exit 1; done

docs: $(VENV)/dev.stamp ## Generate the reference pages and README's first picture anew
	$(BIN)/python -m raclette.rpc.reference > docs/rpc.md
	$(BIN)/python -m raclette.live.wire_page > spec/network.md
	$(BIN)/python examples/draw_a_crash.py docs/img/pbft-crash.svg
	RACLETTE_WRITE_DOCS=1 $(BIN)/python -m pytest tests/cli/test_cli_reference.py tests/live/test_config.py tests/lab/test_scenario_docs.py -k current

pictures: setup ## Take the picture of a run in the browser anew (needs Chromium)
	mkdir -p build && $(BIN)/raclette sim nakamoto-selfish --page build/run.html
	chromium --headless --no-sandbox --disable-gpu --hide-scrollbars --window-size=1200,1340 \
		--screenshot=docs/img/film.png "file://$(CURDIR)/build/run.html#350.14792"

requirements: ## Resolve requirements/*.in anew (needs uv)
	$(COMPILE) requirements/run.in -o requirements/run.txt
	$(COMPILE) -c requirements/run.txt requirements/lab.in -o requirements/lab.txt
	for name in dev protobuf pip; do $(COMPILE) requirements/$$name.in -o requirements/$$name.txt || exit 1; done

clean: ## Remove what the other targets made
	rm -rf $(VENV) build dist src/*.egg-info .pytest_cache .mypy_cache .ruff_cache .hypothesis
