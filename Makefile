# `make demo` and `make test` install what is missing first, so they work on a fresh checkout.
.DEFAULT_GOAL := help
SHELL := /bin/bash
# The interpreter of .venv. If empty: that of the present .venv, else one of the version in .python-version.
PYTHON ?=
VENV := .venv
BIN := $(VENV)/bin
SITE_VENV := build/site-venv
# Biome and tsc are installed here. Only `make lint`, `make types` and `make format` need them, and Node.js.
NPM := build/javascript
JAVASCRIPT = PYTHONPATH=tools $(BIN)/python -m javascript $@ $(NPM)/node_modules/.bin
CORES = $(shell getconf _NPROCESSORS_ONLN)
# $(call run_tests,N): with N more workers than cores. These fill the time in which tests wait, but each collects all tests again.
run_tests = $(BIN)/python -m pytest -n $(shell echo $$(($(CORES) + $(1)))) --dist worksteal
RUN_SLOW_TESTS = $(call run_tests,2) -m 'slow and not long'
# The areas of the slow tests. `rest` has all that no other area names, so that every test is in one.
AREAS := consensus lab cli node web rest
TESTS_consensus := $(addprefix tests/,protocols engine sim)
TESTS_lab := tests/lab
TESTS_cli := $(addprefix tests/,cli wallet)
TESTS_node := $(addprefix tests/,node live chain store gossip deploy rpc ledgers)
TESTS_web := tests/webapp
TESTS_rest := tests/ $(addprefix --ignore=,$(foreach area,$(filter-out rest,$(AREAS)),$(TESTS_$(area))))
# The outside programs of the slow tests, and those that the long tests of each area add; `.ci/programs` gets them.
PROGRAMS := chromium restic caddy openssl ip nft python3.15
SERVER_PROGRAMS := prometheus promtool nginx docker-compose systemd-analyze
PROGRAMS_cli := etcd
PROGRAMS_node := belenios-tool
PROGRAMS_web := belenios-tool firefox-esr WebKitWebDriver xvfb-run xauth soffice
PROGRAMS_rest := $(SERVER_PROGRAMS) belenios-tool
export PATH := $(PATH):/usr/sbin:$(CURDIR)/build/programs/usr/bin:$(CURDIR)/build/programs/conda/bin:$(CURDIR)/build/belenios/sid/bin
tests_of = $(or $(TESTS_$(1)),$(error unknown AREA '$(1)': set it to one of $(AREAS))) $(LEFT_OUT:%=--ignore=%)
# The targets that `make release` runs. The area `rest` has the rooms of the five designs.
PARTS := static test $(AREAS:%=slow-%) $(AREAS:%=long-%) matrix pages web3-tests ethereum-cases kill upgrade-previous clients readme wheels lowest first-patch site arm windows
# The areas run a sample of these tests. A release leaves it out, because `matrix`, `pages` and `web3-tests` run them all.
SAMPLED := tests/test_matrix.py tests/cli/test_pages_run.py tests/web3_modules
# The long tests of the area `node` that measure wall time. They run last, with no other test beside them.
TIMED := tests/live/test_slow_return.py
# The source that never runs on Windows.
LINUX_ONLY := cli/benchmarks/all.py deploy/compose.py deploy/launcher.py live/systemd.py
RESULTS := build/release
SEEDS ?= 1000
PROTOCOL ?= pbft
# The commit that `make upgrade` begins with. Only the previous release is sure to upgrade node by node.
FROM ?= $(or $(PREVIOUS_RELEASE),$(error this clone has no earlier release: fetch its history, or set FROM=COMMIT))
# The changelog's newest commit whose code differs from the present one; empty if this clone lacks it.
PREVIOUS_RELEASE = $(shell for commit in $$(grep '^Released on' CHANGELOG.md | grep -oE '[0-9a-f]{40}'); do \
	git cat-file -e $$commit 2> /dev/null || break; git diff --quiet $$commit -- src || { echo $$commit; break; }; done)
# The commit that `make speed` compares with: FROM, but not its default.
COMPARED = $(if $(filter file,$(origin FROM)),,$(FROM))
# Tests, demo and testbed start hundreds of processes: without bytecode files each would recompile its imports.
unexport PYTHONDONTWRITEBYTECODE
# Install exactly the locked versions: without --no-deps pip would resolve again, and find releases newer than the lock.
# --no-compile halves the time; modules are compiled on first import.
PIP_INSTALL := install --quiet --disable-pip-version-check --no-deps --no-compile
INSTALL := $(BIN)/pip $(PIP_INSTALL)
COMPILE := uv pip compile -q --no-strip-markers --generate-hashes --no-emit-index-url --no-header --no-annotate --python-version $$(< .python-version)

# $(call install_commit,FOLDER,LOCKS): unpack commit FROM in FOLDER, and install it with these of its locks in FOLDER/venv, on the interpreter of .venv.
define install_commit
	rm -rf $(1) && mkdir -p $(1)
	set -o pipefail && git archive $(FROM) | tar -xf - -C $(1)
	$(BIN)/python -m venv $(1)/venv
	$(1)/venv/bin/pip $(PIP_INSTALL) --require-hashes $(foreach lock,$(2),-r $(1)/requirements/$(lock).txt)
	$(1)/venv/bin/pip $(PIP_INSTALL) ./$(1)
endef

.PHONY: help setup demo test test-slow test-all long check lint types imports pages ci format hunt mutants experiments matrix kill soak upgrade
.PHONY: evm-tests rpc-tests evm-fuzz web3-tests contracts clients browser operations belenios readme wheels containers speed bench nightly protobuf docs site pictures score comparison liar-table
.PHONY: requirements clean nightly-evm nightly-hunts nightly-soak nightly-speed lowest first-patch unusable-venv setup-javascript nodejs
.PHONY: findings nightly-findings hunt-coverage gate test-gate test-area release server crowd goodput arm windows types-windows released-names static upgrade-previous ethereum-cases

# A stamp exists only while its step is complete.
$(VENV)/run.stamp: $(shell .ci/venv check $(VENV) $(PYTHON) 2> /dev/null || echo unusable-venv)
$(VENV)/run.stamp: $(wildcard requirements/*.in) requirements/pip.txt requirements/run.txt requirements/lab.txt pyproject.toml
	@.ci/venv make $(VENV) $(PYTHON)
	@rm -f $@
	$(INSTALL) --require-hashes -r requirements/pip.txt
	$(INSTALL) --require-hashes -r requirements/run.txt -r requirements/lab.txt
	$(INSTALL) --no-build-isolation --editable .
	$(BIN)/pip check
	@rm -f $(VENV)/unfinished
	touch $@

$(VENV)/dev.stamp: $(VENV)/run.stamp requirements/dev.txt
	@rm -f $@
	$(INSTALL) --require-hashes -r requirements/dev.txt
	$(BIN)/pip check
	touch $@

nodejs:
	@{ command -v node && command -v npm; } > /dev/null || \
		{ echo "error: the checks of JavaScript need node and npm on the PATH: install Node.js 26 from nodejs.org" >&2; exit 1; }

$(NPM)/npm.stamp: requirements/package.json requirements/package-lock.json | nodejs
	@rm -f $@
	mkdir -p $(NPM) && cp $^ $(NPM)
	cd $(NPM) && npm ci --include=dev --include=optional --ignore-scripts --no-audit --no-fund
	touch $@

$(SITE_VENV)/site.stamp: requirements/site.txt $(shell .ci/venv check $(SITE_VENV) $(PYTHON) 2> /dev/null || echo unusable-venv)
	@.ci/venv make $(SITE_VENV) $(PYTHON)
	@rm -f $@
	$(SITE_VENV)/bin/pip $(PIP_INSTALL) --require-hashes -r requirements/site.txt
	@rm -f $(SITE_VENV)/unfinished
	touch $@

##@ Getting started

help: ## List the targets
	@awk -F':.*## ' '/^##@ / {printf "%s%s\n", gap, substr($$0, 5); gap = "\n"} \
		/^[a-z0-9-]+:.*## / {printf "  make %-17s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

setup: $(VENV)/run.stamp ## Create .venv and install `raclette` into it

demo: setup ## Run five node processes with a crash, a restart and a late joiner; then the same in the simulator
	$(BIN)/raclette demo

test: $(VENV)/dev.stamp ## Run the quick tests, which cross the whole product
	$(call run_tests,1) -m 'not slow and not long'

clean: ## Remove what the other targets made
	rm -rf $(VENV) build dist src/*.egg-info .pytest_cache .mypy_cache .ruff_cache .hypothesis

##@ Checks of every change

gate: $(VENV)/dev.stamp setup-javascript ## Check a change: lint, import rules, the quick tests, the slow ones of tests/gate.txt, types
	$(MAKE) --jobs 2 lint imports
	$(MAKE) test
	$(MAKE) --jobs 2 test-gate types

test-gate: $(VENV)/dev.stamp
	$(RUN_SLOW_TESTS) @tests/gate.txt

test-area: $(VENV)/dev.stamp ## Run the slow tests of one AREA: consensus, lab, cli, node, web or rest
	$(RUN_SLOW_TESTS) $(call tests_of,$(AREA))

static: lint types imports types-windows

types-windows: $(VENV)/dev.stamp
	$(BIN)/mypy --platform win32 --cache-dir build/mypy-windows --follow-imports silent $(LINUX_ONLY:%=--exclude %)

check: static test-all ## Run lint, types, import rules, the quick tests and all areas

release: $(VENV)/dev.stamp ## Run every check of a release in parts, and list their results; PART="long-cli site" repeats some
	$(if $(filter-out $(PARTS),$(PART)),$(error unknown PART '$(PART)': choose among $(PARTS)))
	$(if $(PART),,rm -rf $(RESULTS))
	@mkdir -p $(RESULTS)
	@$(MAKE) --jobs 1 $(addprefix part-,$(or $(PART),$(PARTS)))
	@printf '\n%-17s %-8s %7s  %s\n' part result minutes commit
	@for part in $(PARTS); do printf '%-17s ' $$part; cat $(RESULTS)/$$part 2> /dev/null || echo "not run"; done
	@for part in $(or $(PART),$(PARTS)); do grep -q ^passed $(RESULTS)/$$part || { echo "See $(RESULTS)/$$part.log"; exit 1; }; done

# Runs one part and notes its result. It succeeds either way, so that the next part runs.
part-%:
	@rm -f $(RESULTS)/$*
	@set -o pipefail; commit=$$(git describe --always --dirty); result=passed; \
		REQUIRE_PROGRAMS=1 $(MAKE) $* 2>&1 | tee $(RESULTS)/$*.log || result=FAILED; \
		printf '%-8s %5d.%d  %s\n' $$result $$((SECONDS / 60)) $$((SECONDS % 60 / 6)) $$commit > $(RESULTS)/$*

slow-%: setup-javascript
	.ci/programs $(PROGRAMS)
	$(MAKE) test-area AREA=$* LEFT_OUT="$(SAMPLED)"

long-%:
	$(MAKE) long AREA=$* LEFT_OUT="$(SAMPLED)"

# The founders are replaced only under `pbft`, the protocol for deployment.
upgrade-previous:
	$(MAKE) upgrade ONLY="one_by_one or pbft"

ci: check

lint: $(VENV)/dev.stamp setup-javascript ## Check lint rules and format: Python with ruff, JavaScript with Biome
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(JAVASCRIPT)

types: $(VENV)/dev.stamp setup-javascript ## Check the types in src: Python with mypy, JavaScript with tsc
	$(BIN)/mypy
	$(JAVASCRIPT)

imports: $(VENV)/dev.stamp ## Check the import rules of ARCHITECTURE.md
	$(BIN)/lint-imports --no-cache

format: $(VENV)/dev.stamp setup-javascript ## Format Python and JavaScript, and apply the linters' safe fixes
	$(BIN)/ruff check --fix --quiet . ; $(BIN)/ruff format --quiet .
	-$(JAVASCRIPT)

setup-javascript: $(NPM)/npm.stamp ## Install Biome and tsc for lint, types and format (needs Node.js)

test-slow: $(VENV)/dev.stamp ## Run the slow tests of all areas
	$(RUN_SLOW_TESTS)

# Not as prerequisites: `make -j` would run both at once.
test-all: $(VENV)/dev.stamp ## Run the quick tests, then the slow ones
	$(MAKE) test
	$(MAKE) test-slow

##@ Longer tests

long: $(VENV)/dev.stamp ## Run the tests marked `long`, of one AREA or of all, with their outside programs; MORE_SEEDS=1 adds further seeds
	.ci/programs $(PROGRAMS) $(foreach area,$(or $(AREA),$(AREAS)),$(PROGRAMS_$(area)))
	$(call run_tests,1) -m long $(if $(AREA),$(call tests_of,$(AREA))) $(TIMED:%=--ignore=%)
	$(if $(filter-out node,$(AREA)),,$(BIN)/python -m pytest -n 0 -rP -m long $(TIMED))

pages: $(VENV)/dev.stamp ## Run the commands of README and docs/ on real networks (PAGE selects one page; ALL=1 includes slow commands)
	RACLETTE_PAGES=$(if $(ALL),all,quick) $(BIN)/python -m pytest -s tests/cli/test_pages_run.py -k "$(PAGE)"

browser: $(VENV)/dev.stamp ## Run the explorer's tests in Chromium (installs it if run as root on Debian)
	.ci/programs chromium
	$(RUN_SLOW_TESTS) tests/explorer/test_{explorer_layout,film,pages}.py

matrix: $(VENV)/dev.stamp ## Test every protocol with every ledger as real processes; `make test` simulates them
	RACLETTE_MATRIX=1 $(call run_tests,0) tests/test_matrix.py -k "not simulated_all_agree"

kill: $(VENV)/dev.stamp ## Kill a node KILLS (60) times under load and check durability (SEED selects node and times)
	RACLETTE_KILLS=$(or $(KILLS),60) RACLETTE_SEED=$(or $(SEED),10) $(BIN)/python -m pytest -q -s tests/live/test_kill_node.py

soak: setup ## Run faults and validator changes on real PROTOCOL (pbft) nodes under load, then audit (MINUTES, SEED, RATE, EVENTS)
	PYTHONPATH=tools $(BIN)/python -m soak $(PROTOCOL) $(EVENTS) --minutes $(or $(MINUTES),0) --seed $(or $(SEED),0) --rate $(or $(RATE),20)

upgrade: $(VENV)/dev.stamp ## Upgrade a running network of commit FROM node by node, with every protocol; then replace its founders (ONLY selects tests)
	$(call install_commit,build/from,run)
	RACLETTE_FROM="$(CURDIR)/build/from" RACLETTE_RATE=$(RATE) $(BIN)/python -m pytest -q -s tests/live/test_rolling_upgrade.py -k "$(ONLY)"

operations: $(VENV)/dev.stamp ## Test the deployment files with Prometheus, nginx, Caddy and Compose (installs them with micromamba or apt)
	.ci/programs $(PROGRAMS) $(SERVER_PROGRAMS)
	$(call run_tests,1) -m '' tests/operations

# Both wheels are built from commits, so that neither has stray files.
server: setup ## Run the server's recipe of HEAD under a real systemd, in an emulated guest (as root on Debian 12; needs mmdebstrap, micromamba and QEMU)
	rm -rf --one-file-system build/server && mkdir -p build/server
	git archive --prefix=source/ --output build/server/new.tar HEAD
	git archive --prefix=source/ --output build/server/old.tar $(or $(PREVIOUS_RELEASE),$(error this clone has no earlier release: fetch its history))
	for age in new old; do $(BIN)/pip wheel --quiet --no-deps --no-build-isolation --wheel-dir build/server/$$age build/server/$$age.tar || exit 1; done
	$(BIN)/pip download --quiet --only-binary :all: --dest build/server/libraries -r requirements/locked.txt pip setuptools wheel
	$(BIN)/pip download --quiet --only-binary :all: --dest build/server/libraries build/server/old/*.whl
	sh tools/server_guest/build.sh build/server
	for stage in publish replace move upgrade; do sh tools/server_guest/boot.sh build/server $$stage || exit 1; done

belenios: $(VENV)/dev.stamp ## Check secret elections with belenios-tool (unpacks it from Debian with apt)
	.ci/belenios

arm: $(VENV)/dev.stamp ## Run stored chains, kernels and a sample of Ethereum's cases on emulated 64-bit Arm (needs Debian 12 and micromamba)
	.ci/arm

windows: $(VENV)/dev.stamp ## Run the tour of the wheel on a Windows Python under Wine, also with Linux peers (needs Debian 12 and micromamba; ONLY selects steps)
	.ci/windows $(ONLY)

readme: ## Run README's commands as an ordinary user in a fresh clone of HEAD
	.ci/readme

wheels: ## Resolve all extras from wheels alone for each system; run the demo with the newest libraries
	.ci/wheels

containers: $(VENV)/dev.stamp ## Run the commands of the page on containers under Podman (as root on Debian 12)
	.ci/containers

lowest: ## Install the lower bounds of all requirements; run the demo and tests
	.ci/lowest

first-patch: ## Test restarts, resets, user code and all quick tests on the first patch release of Python (needs micromamba)
	.ci/first-patch

nightly: setup ## Run the checks that take hours, on an idle machine: hostile load, speed, a release with further seeds, kills, hunts, soaks
	$(BIN)/raclette lab bench hostile --seconds 10
	$(MAKE) --keep-going MORE_SEEDS=1 nightly-speed release upgrade nightly-evm nightly-findings mutants nightly-hunts hunt-coverage nightly-soak

nightly-speed:
	$(MAKE) speed FROM=$(or $(COMPARED),$(PREVIOUS_RELEASE),$(error this clone has no earlier release: fetch its history, or set FROM=COMMIT))

nightly-evm: $(VENV)/dev.stamp
	.ci/ethereum

nightly-findings: $(VENV)/dev.stamp
	PYTEST_TIMEOUT=0 $(BIN)/python -m pytest -m '' -n $(CORES) --findings search

nightly-hunts: setup
	names=$$($(BIN)/python -c 'from raclette import PROTOCOLS; print(*PROTOCOLS)') && for name in $$names; do \
		$(BIN)/raclette hunt $$name --minutes $(or $(MINUTES),10) || exit 1; \
		$(BIN)/raclette hunt $$name --ledger community --minutes 1 || exit 1; done

nightly-soak: setup
	names=$$($(BIN)/python -c 'from raclette import PROTOCOLS; print(*PROTOCOLS)') && for name in $$names; do \
		$(MAKE) soak PROTOCOL=$$name MINUTES=$(or $(MINUTES),10) SEED=$(or $(SEED),$$RANDOM) || exit 1; done

##@ Ethereum compatibility

ethereum-cases: setup ## Run all bundled cases of Ethereum on the native EVM
	$(BIN)/python -m raclette.lab.ethereum tests/ledgers/ethereum_cases --machine native --seconds 600 --jobs $(CORES)

evm-tests: setup ## Run Ethereum's test fixtures in FOLDER on MACHINE (plain); EVERY=20 runs every 20th, ONLY=TEXT filters by name
	$(if $(FOLDER),,$(error set FOLDER=/path to the folder of the fixtures))$(BIN)/python -m raclette.lab.ethereum "$(FOLDER)" --machine $(or $(MACHINE),plain) --every $(or $(EVERY),1) --only "$(ONLY)"

rpc-tests: $(VENV)/dev.stamp ## Replay Ethereum's recorded RPC exchanges against a development chain; FOLDER is a copy of ethereum/execution-apis
	$(if $(FOLDER),,$(error set FOLDER=/path to a copy of ethereum/execution-apis))$(BIN)/python tests/dev/exchanges.py "$(FOLDER)" "$(ONLY)"

evm-fuzz: $(VENV)/dev.stamp ## Compare the native EVM with the plain one (or AGAINST=py-evm) on random blocks: SEEDS (1000) seeds from FIRST (0)
	$(BIN)/python -m raclette.lab.ethereum.differential_fuzzing --seeds $(SEEDS) --first $(or $(FIRST),0) --against $(or $(AGAINST),plain) $(if $(FENCE),--fence $(FENCE))

web3-tests: $(VENV)/dev.stamp ## Run web3.py's node tests on a development chain
	RACLETTE_WEB3=all $(BIN)/python -m pytest tests/web3_modules

clients: setup ## Test the tools of docs/contracts/ethereum-tools.md against Raclette (needs Node.js 26 or micromamba; ONLY="anvil viem" selects)
	if REQUIRE_PROGRAMS=1 .ci/programs node-26; then PATH="$(CURDIR)/build/programs/node/bin:$$PATH" $(BIN)/python tests/clients/run.py $(ONLY); \
		else .ci/missing "Node.js 26 or micromamba"; fi

##@ Laboratory and benchmarks

hunt: setup ## Test PROTOCOL (pbft) with SEEDS (1000) random schedules of faults and Byzantine nodes, on all cores
	$(BIN)/raclette hunt $(PROTOCOL) --seeds $(SEEDS)

hunt-coverage: $(VENV)/dev.stamp ## Report the branches of node, chain and terms that SEEDS (1000) seeds of each protocol take
	PYTHONPATH=tools $(BIN)/python -m hunt_coverage --seeds $(SEEDS) --json build/hunt-coverage.json

mutants: setup ## Plant every known bug in turn: the hunt must find each
	$(BIN)/raclette lab mutants

findings: $(VENV)/dev.stamp ## Rewrite the replay files of findings and marks that are missing or no longer pass
	PYTEST_TIMEOUT=0 $(BIN)/python -m pytest -m '' -n 0 --findings renew

experiments: setup ## Reproduce published results (about 15 minutes); writes docs/study/published-results.md and a report in build/experiments
	$(BIN)/python -m raclette.lab.experiments.reference docs/study/published-results.md build/experiments

bench: setup ## Benchmark this machine against the goals; then verification, the EVM and RPC
	$(BIN)/raclette lab bench all
	for name in verify evm rpc; do $(BIN)/raclette lab bench $$name || exit 1; done

speed: $(VENV)/$(if $(COMPARED),dev,run).stamp ## On an idle machine, renew the tables of docs/reference/performance.md; with FROM, compare all benchmarks with that commit (ONLY, PAIRS)
ifneq ($(COMPARED),)
	$(call install_commit,build/speed-from,run lab dev)
	PYTHONPATH=tools $(BIN)/python -m speed build/speed-from/venv --only "$(ONLY)" $(if $(PAIRS),--pairs $(PAIRS)) --json build/speed-from.json
else ifeq ($(origin FROM),command line)
	$(error FROM is empty; expected is a commit)
else
	mkdir -p build
	$(BIN)/raclette lab bench all --json > build/speed.json
	$(BIN)/python -m raclette.cli.benchmarks.speed_page docs/reference/performance.md < build/speed.json
endif

goodput: $(VENV)/run.stamp ## On an idle machine, measure goodput against offered load on shaped links (Linux; ARGS="--help")
	$(BIN)/python tools/goodput.py $(ARGS)

crowd: $(VENV)/dev.stamp ## Play a crowd of voters or wallets behind Caddy (needs Chromium and Node.js 26; ARGS="voters 300"; without ARGS, its help)
	PYTHONPATH=tools:tests:tests/explorer:tests/operations:tests/rpc:tests/webapp $(BIN)/python -m crowd $(or $(ARGS),--help)

##@ Manual and generated files

docs: $(VENV)/dev.stamp ## Regenerate the reference pages
	PYTHONPATH=tools $(BIN)/python -m references

released-names: setup ## For a release, list its commands, methods, keys and Python names, so that the gate notices a removal
	$(BIN)/python tools/released_names.py

site: $(SITE_VENV)/site.stamp ## Build the manual as a static site in build/site; a broken link or anchor fails it
	rm -rf build/site build/site-cache
	$(SITE_VENV)/bin/python -m sphinx --quiet --fail-on-warning --conf-dir tools/site --doctree-dir build/site-cache . build/site
	@echo "Open build/site/index.html"

comparison: setup liar-table ## Renew the tables of docs/study/compare-protocols.md and faulty-validator.md
	$(BIN)/raclette lab compare --out build/compared
	$(BIN)/raclette lab compare --which --out build/chosen
	$(BIN)/python -m raclette.lab.compare.docs_page build/compared build/chosen
	$(BIN)/raclette lab progress --nodes 4 --json | $(BIN)/python -m raclette.lab.compare.progress_page

liar-table: setup ## Renew the table of docs/study/faulty-validator.md
	$(BIN)/raclette lab compare --liars all --out build/liars
	$(BIN)/python -m raclette.lab.compare.docs_page build/liars

score: $(VENV)/dev.stamp ## Hunt published bugs in the kit's examples; writes build/score.md, which docs/extend/hunt-score.md sums up
	mkdir -p build
	PYTHONPATH=tools $(BIN)/python -m score build/score.md

pictures: $(VENV)/dev.stamp ## Redraw the manual's diagrams and retake its screenshots (needs Chromium, Caddy, the font Inter and an emoji font)
	$(BIN)/python examples/draw_a_crash.py docs/img/pbft-crash.svg
	RACLETTE_WRITE_PICTURES=1 $(BIN)/python -m pytest -n 0 tests/cli/test_pictures.py tests/cli/test_course.py -k current
	PYTHONPATH=tests:tests/explorer $(BIN)/python tools/screenshots.py
	mkdir -p build/screens
	$(BIN)/python tools/explorer_picture.py build/screens/block.png
	SCREENSHOTS=$(CURDIR)/build/screens $(BIN)/python -m pytest -n 0 tests/webapp/test_wallet_walk.py -k members_join_pay
	SCREENSHOTS=$(CURDIR)/build/screens PYTHONPATH=tests:tests/explorer:tests/operations:tests/rpc:tests/webapp \
		$(BIN)/python tools/server_screens.py
	$(BIN)/python tools/walk_pictures.py build/screens docs/img

protobuf: $(VENV)/dev.stamp ## Regenerate the protobuf code
	$(INSTALL) --require-hashes -r requirements/protobuf.txt
	cd src && for file in $$(find raclette -name '*.proto' | sort); do \
		../$(BIN)/python -m grpc_tools.protoc -I. --python_out=. --pyi_out=. $$file && \
		echo "# sha256 of the .proto: $$(openssl dgst -sha256 -r < $$file | cut -c-64)" >> $${file%.proto}_pb2.py || exit 1; done

contracts: ## Recompile the bundled contracts (needs Node.js)
	npm install --silent --no-save --prefix build/solc solc@0.8.39
	NODE_PATH=build/solc/node_modules node src/raclette/ledgers/evm/contracts/compile.js

requirements: ## Regenerate the lock files from requirements/*.in and package.json (needs uv and npm)
	$(COMPILE) --universal requirements/run.in -o requirements/run.txt
	sed -n '/^[a-z]/s/ \\$$//p' requirements/run.txt > requirements/locked.txt
	$(COMPILE) -c requirements/run.txt requirements/lab.in -o requirements/lab.txt
	for name in dev protobuf pip site; do $(COMPILE) requirements/$$name.in -o requirements/$$name.txt || exit 1; done
	cd requirements && npm install --package-lock-only --omit-lockfile-registry-resolved --no-audit --no-fund
