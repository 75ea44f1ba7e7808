# What a developer runs. `make` alone lists it; CI runs the same through .ci/run.
#
# Cargo honours CARGO_TARGET_DIR by itself, so programs are run through `cargo run`, not by their path.

SHELL := /bin/bash
.DEFAULT_GOAL := help
# Each target is one cargo run after another, and cargo is parallel by itself.
.NOTPARALLEL:

TRACE := google-2011-t0
# The targets use the quick build, until `make build` has made the fully optimised programs.
TUNED := $(or $(CARGO_TARGET_DIR),target)/release/.tuned
IS_TUNED := $(filter build,$(MAKECMDGOALS))$(wildcard $(TUNED))
# Only the fully optimised programs read SQLite, which is compiled from C.
RELEASE := --release --features sqlite
BUILD := $(if $(IS_TUNED),cargo build $(RELEASE) --locked,scripts/quick-build.sh) -p experiments -p fauxmaster
EXPERIMENTS := cargo run --quiet $(if $(IS_TUNED),$(RELEASE)) --locked -p experiments --bin experiments --

.PHONY: help
help: ## list these targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: setup
setup: ## see to the tools that building needs
	@scripts/setup.sh

.PHONY: programs
programs: setup ## build fauxmaster and experiments quickly: target/release
	$(BUILD)

.PHONY: build
build: setup ## the same, fully optimised
	$(BUILD)
	@touch $(TUNED)

.PHONY: benchmark
benchmark: setup ## compare six policies by machines, harm and delay, on small workloads: out/benchmark/index.html
	$(BUILD)
	@$(EXPERIMENTS) benchmark --quick --brief --out out/benchmark

.PHONY: benchmark-full
benchmark-full: setup ## the benchmark at full size, with all tables: out/benchmark-full/index.html
	$(BUILD)
	$(EXPERIMENTS) benchmark --out out/benchmark-full

.PHONY: papers
papers: setup ## repeat the Borg and Omega papers in their quick versions: out/borg and out/omega
	$(BUILD)
	$(EXPERIMENTS) paper borg --quick --out out/borg
	$(EXPERIMENTS) paper omega --quick --out out/omega

.PHONY: optimize
optimize: ## prove how few machines the bundled cell's workload needs, and come close to it
	@scripts/setup.sh optimizer
	cargo run $(RELEASE) --locked -p optimizer --bin optimizer -- pareto --trace $(TRACE) \
	  --policy borg-hybrid --queue round-robin --keep-constraints=false \
	  --pending-allowance 0 --trials 3 --seed 1 --certificate out/optimize/certificate.json

.PHONY: optimizer
optimizer: ## build the optimizer, for `borgcfg dev up --optimize`
	@scripts/setup.sh optimizer
	cargo build $(RELEASE) --locked -p optimizer

# `borgcfg` is where cargo puts it; a user of it has it in the PATH.
.PHONY: cell
cell: ## start a local cell of 3 masters and 4 borglets that runs real tasks; `borgcfg dev down` ends it
	@scripts/cell.sh

.PHONY: package
package: ## make a Debian package and a .tar.gz of all programs: out/package
	@scripts/setup.sh package
	scripts/package.sh out/package

PACKAGE = $(wildcard out/package/*)
.PHONY: test-package
test-package: ## install packages on a bare Debian and start a cell there: make test-package PACKAGE=FILE
	scripts/test-package.sh $(PACKAGE)

.PHONY: wheel
wheel: ## make a wheel of the Python package, which installs without Rust: out/wheel
	@scripts/setup.sh wheel
	scripts/wheel.sh out/wheel

.PHONY: check
check: ## format, clippy and the tests of the crates that differ from HEAD, or from BASE=COMMIT
	@scripts/check.py $(BASE)

.PHONY: test
test: ## run the quick tests, which need only Rust and a C compiler
	@scripts/test.sh quick

.PHONY: test-all
test-all: ## run every test; first lists and installs what they need, such as Slurm and Chromium
	@scripts/test.sh all

# In the build that tests use, where known bugs can be switched on.
SEEDS ?= 200
.PHONY: sim
sim: setup ## simulate whole cells under faults: make sim SEEDS=1000
	cargo run --locked -p sim -- --seeds $(SEEDS)

# Hosts with networks of their own, as root. Debug builds check more, and `make test-all` has built them.
MINUTES ?= 2
.PHONY: soak
soak: ## run a real cell under load and faults: make soak MINUTES=60
	@scripts/setup.sh test
	SOAK_MINUTES=$(MINUTES) cargo test --quiet --workspace --exclude benches --locked --test it -- --nocapture soak::

.PHONY: fuzz
fuzz: setup ## fuzz the readers of files and messages, each for some minutes: make fuzz MINUTES=15
	@scripts/fuzz.sh $$(($(MINUTES) * 60))

.PHONY: lint
lint: ## check format, clippy, docs, and (with cargo-deny) licences and advisories
	@scripts/lint.sh

.PHONY: docs
docs: ## build the documentation as a book with search: out/book/index.html
	@scripts/setup.sh docs
	@scripts/book.py out/book

.PHONY: reference
reference: ## generate docs/reference again, from the programs and the Python package
	@scripts/setup.sh package
	cargo build --workspace --exclude benches --exclude fauxmaster-python --locked --bins
	scripts/python.sh install
	scripts/python.sh reference
	UPDATE_DOCS=1 cargo test --workspace --exclude benches --exclude fauxmaster-python --locked --tests -- the_manual_has

.PHONY: examples
examples: ## run the examples of the manual, and write their output, figures and screenshots into it
	@scripts/setup.sh test
	cargo build --workspace --exclude benches --exclude fauxmaster-python --locked --bins
	scripts/python.sh install
	scripts/python.sh examples --screenshots $(abspath $(PAGES))

.PHONY: fmt
fmt: ## format all code
	cargo fmt --all

.PHONY: bench
bench: setup ## measure reading, scoring, packing and replays
	cargo bench --locked -p benches
