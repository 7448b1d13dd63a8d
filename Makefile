# Needs only make and Python >= 3.14. `make help` lists the targets.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
# Container images often disable the bytecode cache. Each process that a test starts would then recompile Remit.
unexport PYTHONDONTWRITEBYTECODE
PYTHON ?= python3
NEWEST_PYTHON ?= python3.15
VENV ?= .venv
BIN := $(VENV)/bin
PIP = $(BIN)/python -m pip --disable-pip-version-check --no-input --quiet
# The locks are complete, so dependencies are not resolved again and a new upstream release cannot break the install.
# UV names a uv program that installs them faster than pip does. The scripts of `make services` also use it.
INSTALL = $(if $(UV),$(UV) pip install --quiet --python $(BIN)/python,$(PIP) install) --no-deps --require-hashes --only-binary=:all:
COMPILE = $(BIN)/uv pip compile --quiet --universal --python-version 3.14 --generate-hashes --no-header --no-emit-index-url \
  --fork-strategy fewest --no-annotate pyproject.toml build-requirements.in
# Many tests wait for other processes, so four jobs keep two cores busy. TESTS="-k name" narrows a run.
JOBS ?= 4
TESTS ?=
# TESTS=--resume then goes on after an interruption.
RECORDED = $(BIN)/python -m pytest -n $(JOBS) --record=build/passed
# What can differ between releases: SQL, logins and backups. CI runs races, faults and random histories only on Debian's.
POSTGRESQL_TESTS := \
  $(addprefix tests/adapters/database/connection/test_,connection.py silent_connections.py) \
  $(addprefix tests/adapters/database/postgresql/maintenance/test_,actions.py faults.py setup.py) \
  $(addprefix tests/adapters/database/setup/test_,setup.py setup_roles.py) \
  $(addprefix tests/adapters/database/write/test_,write_postgresql.py write_statements.py) \
  $(addprefix tests/adapters/database/reads/test_,effects.py reads.py) \
  $(addprefix tests/faults/recovery/test_,move_to_postgresql.py postgresql_restore.py) \
  $(addprefix tests/server/runtime/connections/test_,password_rotation.py postgresql_home.py) \
  $(addprefix tests/system/conformance/test_,bus.py shared_limits.py store.py)
DISTANCE_TESTS := \
  $(patsubst %,tests/adapters/database/test_%.py,distance end_to_end plans) \
  $(addprefix tests/adapters/database/,batches/test_commands.py review/test_pages.py write/test_write_cases.py) \
  $(patsubst %,tests/adapters/kubernetes/test_%.py,end_to_end engine plans)
ALL_POSTGRESQL_TESTS := tests/adapters/database tests/faults/recovery tests/execution/store tests/system/cluster/test_operations.py \
  tests/system/conformance/test_postgresql_races.py $(filter tests/server/% tests/system/conformance/%,$(POSTGRESQL_TESTS))
# Each release's editor saves other markup.
WORDPRESS_TESTS := tests/server/console/test_correcting_browser.py tests/server/console/test_inert_drafts_browser.py \
  tests/system/editorial/test_waiting_pictures.py tests/system/editorial/test_hidden_pictures.py \
  $(addprefix tests/adapters/upkeep/test_,comments.py deleted_comments.py guarded_writes.py menus.py pages.py terms.py redirects.py) \
  $(addprefix tests/adapters/upkeep/test_,mail.py page_cache.py multisite.py)
MYPY_CACHE ?= .mypy_cache
BENCH ?=
REFUSALS ?=
SEEDS ?= 100000
# Many tests take far longer in full than the ten minutes after which pytest takes one to hang.
FULL = TEST_FULL=1 $(BIN)/python -m pytest -n $(JOBS) -o faulthandler_timeout=14400
CHAOS_S ?= 600
FUZZ_S ?= 360

.PHONY: help demo demo-lowest cluster-demo test test-slow test-all test-full test-newest test-distance test-postgresql test-wordpress test-upgrades test-jobs test-windows test-refusals test-wheel check docs bench soak chaos services lock audit sbom wheel clean

help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' Makefile | expand -t 17

demo: $(VENV)/.run ## install Remit and publish an article in the sandbox
	$(BIN)/remit demo

demo-lowest: $(VENV)/.dev ## run the demo on the lowest dependency versions that pyproject.toml allows
	$(BIN)/uv venv --quiet --clear --python $(BIN)/python build/lowest
	$(BIN)/uv pip install --quiet --python build/lowest --resolution lowest-direct -r pyproject.toml
	$(BIN)/uv pip install --quiet --python build/lowest --no-deps --reinstall .
	build/lowest/bin/remit --help >/dev/null
	build/lowest/bin/remit demo

cluster-demo: $(VENV)/.dev ## run two gateways and two workers on PostgreSQL, and kill one of each
	$(BIN)/python -u -m tests.system.cluster.demo

test: $(VENV)/.dev ## run the fast test suite
	$(BIN)/python -m pytest -n $(JOBS) -m "not slow" $(TESTS)

test-slow: $(VENV)/.dev ## run the remaining tests (those that need `make services` are skipped without it)
	$(RECORDED) -m slow $(TESTS)

test-all: $(VENV)/.dev ## run both suites
	$(BIN)/python -m pytest -n $(JOBS) $(TESTS)

test-full: $(VENV)/.dev ## run both suites without sampling, and all PostgreSQL tests on the current release too (takes hours)
	$(FULL) $(TESTS)
	TEST_POSTGRESQL=current $(FULL) -m services -k "not mysql and not mariadb" $(TESTS) $(ALL_POSTGRESQL_TESTS)
	TEST_FULL=1 $(MAKE) test-distance test-wordpress

test-newest: ## run the fast test suite on Python 3.15, in an environment of its own (NEWEST_PYTHON names the interpreter)
	@command -v $(NEWEST_PYTHON) >/dev/null || { \
	  echo "$(NEWEST_PYTHON) was not found. Install Python 3.15, or set NEWEST_PYTHON=/path/to/python3.15" >&2; exit 1; }
	$(MAKE) test PYTHON=$(NEWEST_PYTHON) VENV=build/newest

test-distance: $(VENV)/.dev ## run the end-to-end tests of databases and Kubernetes 100 ms from their servers (needs `make services`)
	TEST_DISTANCE_MS=100 $(BIN)/python -m pytest -n $(JOBS) -o faulthandler_timeout=14400 -m services $(TESTS) $(DISTANCE_TESTS)

test-postgresql: $(VENV)/.dev ## repeat the tests of the journal and the database connector's SQL on the current PostgreSQL (needs `make services`)
	TEST_POSTGRESQL=current $(RECORDED) -m services -k "not mysql and not mariadb" $(TESTS) $(POSTGRESQL_TESTS)

test-wordpress: $(VENV)/.dev ## repeat the editor's browser tests on the current WordPress, from Debian's sid (needs `make services`)
	@if tests/testbeds/wordpress_download.sh sid; then TEST_WORDPRESS=current $(RECORDED) $(TESTS) $(WORDPRESS_TESTS); \
	else echo "The current WordPress could not be downloaded, so its tests did not run."; fi

test-upgrades: $(VENV)/.dev ## upgrade Wagtail and JupyterHub from PyPI under a running Remit (needs `make services`)
	$(BIN)/python -m pytest tests/adapters/database/upgrades.py

test-jobs: $(VENV)/.dev ## run everyday jobs on eight systems from PyPI and npm (needs Taskwarrior and Node.js)
	$(BIN)/python -m pytest -s -o faulthandler_timeout=3600 $(TESTS) tests/faults/soak/other_systems/survey.py

test-windows: $(VENV)/.dev ## run join, connect and call on Windows' Python under Wine (root, needs `make services`)
	UV=$(BIN)/uv tests/testbeds/windows_install.sh build/windows
	$(BIN)/python -m pytest tests/faults/soak/windows.py

test-refusals: $(VENV)/.dev ## list the refusals in the authorization code that no test reaches, or that can be removed unnoticed
	$(BIN)/python -m tests.faults.soak.refusals $(REFUSALS)

# The wheel's packages replace those of a clone, so the processes that the tests start also run them.
test-wheel: $(VENV)/.dev ## run the compatibility tests on the wheel of the last commit (needs `make services`)
	rm -rf build/wheel
	git clone --quiet . build/wheel
	$(BIN)/python -m build --wheel --no-isolation build/wheel
	rm -r build/wheel/{remit,server,capabilities,execution,adapters,_remit}
	$(BIN)/python -m zipfile --extract build/wheel/dist/*.whl build/wheel
	$(MAKE) -C build/wheel test-all VENV=.venv TESTS="tests/upgrades $(TESTS)"

check: $(VENV)/.dev ## format, lint, types, import contracts
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy --cache-dir $(MYPY_CACHE)
	$(BIN)/mypy --platform darwin --cache-dir $(MYPY_CACHE)/darwin
	$(BIN)/lint-imports

docs: $(VENV)/.dev ## regenerate the reference pages and build the manual in build/docs
	$(BIN)/python docs/generate_reference.py docs/reference
	$(BIN)/python -m sphinx --quiet --fail-on-warning --fresh-env --doctree-dir build/doctrees docs build/docs

bench: $(VENV)/.dev ## run the benchmarks (BENCH="publication sqlite" selects sections)
	$(BIN)/python -m tests.benchmarks $(BENCH)

soak: $(VENV)/.dev ## run the long simulation, mutation, crash, fuzz and systemd tests, and `make test-full`
	$(MAKE) test-newest
	$(BIN)/python -m tests.faults.soak --seeds $(SEEDS) --at-least $$(($(SEEDS) / 20))
	$(BIN)/python -m tests.simulation.servers
	$(BIN)/python -m tests.simulation.servers --mutants
	$(BIN)/python -m tests.faults.fuzz --seconds $(FUZZ_S)
	$(BIN)/python -m tests.faults.matrix
	$(BIN)/python -m tests.faults.soak.systemd
	$(MAKE) test-refusals REFUSALS=--fresh
	$(MAKE) test-upgrades
	$(MAKE) test-jobs
	$(MAKE) test-windows
	$(MAKE) test-full

chaos: $(VENV)/.dev ## break a cluster for CHAOS_S seconds and count the effects (needs `make services`)
	$(BIN)/python -m tests.system.cluster.chaos --seconds $(CHAOS_S)

services: ## install the system services that the test beds start (root, Debian)
	tests/testbeds/services_install.sh
	tests/testbeds/postgresql_install.sh
	tests/testbeds/mysql_install.sh
	tests/testbeds/kubernetes_install.sh
	tests/testbeds/image_install.sh
	tests/testbeds/clients_install.sh
	tests/testbeds/third_party/install.sh

# The locks are universal (markers for other Pythons and systems) and name no index.
lock: $(VENV)/.dev ## update the lock files
	$(COMPILE) -o requirements.lock
	$(COMPILE) --all-extras --group dev -c requirements.lock -o requirements-dev.lock

audit: $(VENV)/.dev ## check the lock files for known vulnerabilities (queries osv.dev)
	$(BIN)/python -m tests.supply.audit requirements.lock requirements-dev.lock

sbom: $(VENV)/.dev ## write a CycloneDX bill of materials to dist/remit.cdx.json
	$(BIN)/python -m tests.supply.bill dist/remit.cdx.json

wheel: sbom ## build dist/remit-*.whl, with its bill of materials beside it
	$(BIN)/python -m build --wheel --no-isolation

clean: ## remove the virtual environment and what was built
	rm -rf $(VENV) dist build

$(VENV)/.made:
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 14))' || { \
	  echo "remit needs Python 3.14 or newer; $(PYTHON) is $$($(PYTHON) -V). Set PYTHON=/path/to/python3.14" >&2; exit 1; }
	@$(PYTHON) -c 'import ensurepip, venv' 2>/dev/null || { \
	  if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
	    echo "installing python3-venv"; apt-get update -qq; \
	    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq python3-venv >/dev/null; \
	  else echo "Python's venv module is incomplete. On Debian and Ubuntu: sudo apt install python3-venv" >&2; exit 1; fi; }
	$(PYTHON) -m venv --clear $(VENV)
	touch $@

$(BIN)/uv: | $(VENV)/.made
	$(PIP) install --no-deps --require-hashes -r <(sed -n '/^uv==/,/[^\\]$$/p' requirements-dev.lock)

# hatchling is in both locks, so the editable install builds without fetching anything.
$(VENV)/.run: requirements.lock pyproject.toml | $(VENV)/.made
	$(INSTALL) -r requirements.lock
	$(PIP) install --no-deps --no-build-isolation --editable .
	touch $@

$(VENV)/.dev: requirements-dev.lock pyproject.toml | $(VENV)/.made
	$(INSTALL) -r requirements-dev.lock
	$(PIP) install --no-deps --no-build-isolation --editable .
	touch $@ $(VENV)/.run
