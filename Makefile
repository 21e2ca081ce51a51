# make demo, make test and make check do all their own set-up; a second run reuses it.
# Tests run on WORKERS processes side by side, each with nodes of its own.
SHELL := /bin/bash
# Keep Python's compiled files, so that programs start as fast as they do for users.
unexport PYTHONDONTWRITEBYTECODE
BIN := .venv/bin
WORKERS ?= 2
PYTEST := $(BIN)/pytest -n $(WORKERS)
# A warning is an error, except for files that a test leaves open, and for what strace may not see in a container.
STRICT := -W error -W ignore::ResourceWarning -W "default:syncs are not checked"
# The proof names its plugin, which makes a skip an error too.
STRICT += $(addprefix -p ,$(PLUGIN))
# Hypothesis' plugin would read all source files, although no property test runs.
QUICK := -q $(STRICT) -p no:hypothesispytest -m "not slow and not long"
# The parts of `make test` keep a few cores busy by themselves. Workers would only collect the same tests again.
TEST_WORKERS := $(if $(filter 1 2 3,$(shell nproc)),0,$(WORKERS))
# `make check` runs the gate's mutation tests only if the gate or its tests have changed since they last passed.
GATE_CHANGED := $(shell sha256sum --check --status tests/matrix/gate/noticed.sha256 2>/dev/null || echo yes)
# shellcheck reads the scripts in lib/ through the scripts that include them.
SCRIPTS := $(shell find etcdctl_remote tests/lab -name '*.sh' -not -path '*/lib/*')
LIBRARIES := $(shell find etcdctl_remote tests/lab -name lib -o -path '*/lib/*.sh')
FIRST_CLUSTER := tests/journeys/test_first_cluster.py
# The longest journeys start first, so that the workers end at about the same time.
LONGEST := $(patsubst %,tests/journeys/test_%.py,members adopt upgrade)
JOURNEYS := $(LONGEST) $(filter-out $(LONGEST) $(FIRST_CLUSTER),$(sort $(wildcard tests/journeys/test_*.py)))
# The parts that have a target of their own. Each other folder of the matrix is a part too.
GROUPS := faults gate lives plans stored
PARTS := $(sort $(GROUPS) $(notdir $(patsubst %/,%,$(dir $(wildcard tests/matrix/*/test_*.py)))))
PART ?= $(PARTS)
ON_NODES := $(patsubst %,tests/matrix/%,$(filter-out $(GROUPS),$(PART)))
MATRIX := -p tests.early_failures --durations=10
# pytest exits with 5 if it has no test to run.
OR_NOTHING = || [ $$? = 5 ]

.PHONY: parts help demo test check lint unit unit-core unit-features contract first-cluster slow journeys stress lives proof matrix matrix-nodes matrix-alone matrix-faults matrix-gate matrix-lives matrix-plans matrix-stored bench pictures versions lock clean
help:
	@echo "make demo      start three local nodes with an etcd cluster"
	@echo "make test      run lint, the quick tests and one journey on lab nodes: after each edit"
	@echo "make check     run the slow tests and the other journeys: before you send a change"
	@echo "make lint      run ruff, shfmt, shellcheck, mypy --strict and the import rules"
	@echo "make unit      run the quick tests that need neither sshd nor containers"
	@echo "make contract  run the quick tests against a real sshd on loopback"
	@echo "make slow      run the other unit and contract tests"
	@echo "make journeys  run the common tasks on lab nodes"
	@echo "make stress    look for flaky tests: repeat those without nodes, in random order and under load"
	@echo "make lives     run random tasks and mishaps on one cluster: SEED=7 STEPS=30 (see tests/lives/README.md)"
	@echo "make proof     prove a commit for a release, in two hours: PIECE=backups runs one piece (see tests/proof/README.md)"
	@echo "make matrix    run all other tests, for a day: PART=certificates runs one part (see tests/matrix/README.md)"
	@echo "make bench     measure the speed on lab nodes, compared with plain ssh"
	@echo "make pictures  record the pictures of the README on lab nodes"
	@echo "make versions  show the etcd releases that the built-in table lacks, and their changed flags"
	@echo "make lock      regenerate requirements.lock"
	@echo "make clean     remove the demo, the environment and all caches of this checkout"

demo:
	@scripts/setup demo
	@scripts/demo

test:
	@scripts/setup test
	@WORKERS=$(TEST_WORKERS) $(BIN)/python -m tests.parts lint unit-core unit-features contract --on-nodes first-cluster

check:
	@scripts/setup test
	@$(BIN)/python -m tests.parts slow $(if $(GATE_CHANGED),matrix-gate) --on-nodes journeys

lint:
	@scripts/setup tools
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	shfmt --indent 2 --case-indent --diff etcdctl_remote/scripts $(filter-out %/lab/scripts,$(wildcard etcdctl_remote/features/*/scripts))
	@$(MAKE) --silent .shellcheck_passed
	$(BIN)/mypy
	$(BIN)/lint-imports

# Checks the scripts that have changed since the last pass, or all if anything else has changed.
.shellcheck_passed: $(SCRIPTS) $(LIBRARIES) .shellcheckrc $(shell command -v shellcheck)
	@echo shellcheck
	@touch $@.new
	@shellcheck --check-sourced $(if $(filter-out $(SCRIPTS),$?),$(SCRIPTS),$?)
	@mv $@.new $@

unit: unit-core unit-features

unit-core:
	@scripts/setup tools
	$(PYTEST) $(QUICK) tests/unit --ignore=tests/unit/features

unit-features:
	@scripts/setup tools
	$(PYTEST) $(QUICK) tests/unit/features

contract:
	@scripts/setup test
	$(PYTEST) $(QUICK) tests/contract

first-cluster:
	@scripts/setup demo
	$(BIN)/pytest -q $(STRICT) $(FIRST_CLUSTER)

slow:
	@scripts/setup test
	$(PYTEST) -q $(STRICT) -m "slow and not long" tests/contract tests/unit

journeys:
	@scripts/setup check
	$(PYTEST) -q $(STRICT) --durations=10 $(JOURNEYS)

stress:
	@scripts/setup test
	scripts/stress tests/contract 15
	scripts/stress tests/unit 3

# SEED, STEPS and REPLAY reach the test through the environment. The default seed is the current time.
lives:
	@scripts/setup matrix
	SEED="$${SEED:-$$(date +%s)}" $(PYTEST) --dist=worksteal --verbose tests/lives

proof:
	@scripts/setup matrix
	@$(BIN)/python -m tests.proof --workers $(WORKERS) $(PIECE)

# Runs the groups one after the other, and goes on if one fails.
matrix:
	$(if $(or $(filter-out $(PARTS),$(PART)),$(if $(strip $(PART)),,none),$(filter $(PARTS),$(MAKECMDGOALS)),$(part)),$(error \
	  name parts so: make matrix PART="lab status"; there are: $(PARTS). tests/matrix/README.md says which belongs to which code))
	@failed=; \
	for group in $(if $(ON_NODES),nodes alone) $(filter $(GROUPS),$(PART)); do \
	  $(MAKE) --no-print-directory matrix-$$group || failed="$$failed $$group"; \
	done; [ -z "$$failed" ] || { echo "failed:$$failed" >&2; exit 1; }; \
	echo "passed: $(PART)"

parts:
	@echo $(PARTS)

matrix-nodes:
	@scripts/setup matrix
	$(PYTEST) $(MATRIX) -m "not alone" $(ON_NODES) $(OR_NOTHING)

matrix-alone:
	$(BIN)/pytest $(MATRIX) -m alone $(ON_NODES) $(OR_NOTHING)

# Any free worker takes the next cell. Elsewhere a module stays on one worker, because its tests share a cluster.
matrix-faults:
	@scripts/setup matrix
	$(PYTEST) --dist=worksteal $(MATRIX) tests/matrix/faults

matrix-gate:
	@scripts/setup tools
	$(BIN)/pytest $(STRICT) tests/matrix/gate

matrix-lives: lives

matrix-stored:
	@scripts/setup matrix
	$(PYTEST) $(MATRIX) tests/stored

matrix-plans:
	@scripts/setup matrix
	$(PYTEST) $(MATRIX) -m "long or hypothesis" --hypothesis-profile=unhurried tests/unit tests/contract

bench:
	@scripts/setup check
	$(BIN)/python -m bench
	$(BIN)/python -m bench.salvage
	$(BIN)/python -m bench.namespace

pictures:
	@scripts/setup check
	$(BIN)/python -m bench.pictures

versions:
	@scripts/setup tools
	@$(BIN)/python scripts/versions.py

lock:
	@scripts/setup tools
	scripts/lock

clean:
	@if [ -x $(BIN)/invoke ]; then $(BIN)/invoke lab.down --name demo || true; fi
	rm -rf .venv .lab/demo build dist .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache .shellcheck_passed*
	rmdir .lab 2>/dev/null || true
	find . -name __pycache__ -not -path './.git/*' -prune -exec rm -rf {} +
