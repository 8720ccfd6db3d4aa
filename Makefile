# Plain `make` lists the targets. A line `##@` begins a group, and `##` describes a target.

# Flags live in .cargo/config.toml. A RUSTFLAGS in the environment, even an empty one, replaces them.
ifneq ($(origin RUSTFLAGS),undefined)
$(error RUSTFLAGS is set, which would replace the flags of .cargo/config.toml: run `unset RUSTFLAGS` first)
endif
ifneq ($(origin CARGO_ENCODED_RUSTFLAGS),undefined)
$(error CARGO_ENCODED_RUSTFLAGS is set, which would replace the flags of .cargo/config.toml: run `unset CARGO_ENCODED_RUSTFLAGS` first)
endif

TARGET := $(or $(CARGO_TARGET_DIR),target)

# The demo and the tests select the same packages: cargo then gives the dependencies the same features, and compiles
# them once. The benches have no tests, and the one default feature is jemalloc.
TESTED := --workspace --exclude cartwheel-benches --no-default-features

# Optimised programs contain RocksDB, so they run on machines without it, and at the same speed on all.
STATIC := library=$$(scripts/rocksdb compile) && env $${library:+ROCKSDB_LIB_DIR="$$library" ROCKSDB_STATIC=1}

# The packages that never see RocksDB.
FAST := -p cartwheel -p cartwheel-wire -p cartwheel-actors -p cartwheel-backup -p cartwheel-client -p cartwheel-dynamodb -p cartwheel-dynamodb-api -p cartwheel-items -p cartwheel-memory-store -p cartwheel-redis -p cartwheel-simulation -p cartwheel-tests -p cartwheel-index -p cartwheel-counter -p cartwheel-tally -p cartwheel-aggregate -p cartwheel-outbox

# Simulated clusters and the nodes of the tests in Python share a build whose core is optimised. Unoptimised nodes under
# load miss their timeouts.
OPTIMISED := --config .cargo/simulator.toml $(TESTED)
SIMULATED := $(OPTIMISED) --test simulation

# An eighth of the planted bugs, a quarter of the first seeds, and half of the long suites in Python, chosen by the commit.
ROTATING_SHARE = $(shell echo $$((0x$$(git rev-parse HEAD 2>/dev/null | cut -c1 | grep . || echo 0) % 8)))/8

.PHONY: help demo extension setup tools install release dist measure test test-units test-processes test-python test-idle test-core test-fast simulator scenarios planted flips fuzz system-test sim scale sim-short golden ratchet bench compare figure8 check check-all fmt fmt-check lint doc
.DEFAULT_GOAL := help

help:
	@awk -F ':.*## ' '/^##@ / { print substr($$0, 5) ":" } /^[a-z0-9-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' Makefile

tools:
	@scripts/setup

##@ Use

demo: setup ## run local clusters with real data through a crash, a join, a decommission and a partition
	cargo build $(TESTED) --bin cartwheel
	@scripts/demo

install: setup ## put an optimised `cartwheel` on the PATH, beside cargo; or in PREFIX=/usr/local
	cargo build --locked --profile local -p cartwheel-cli
	@scripts/install $(TARGET)/local/cartwheel "$(or $(PREFIX:~/%=$(HOME)/%),$(CARGO_HOME),$(HOME)/.cargo)/bin"

extension: setup ## make the crates of a new extension, with a simulation and a node, in DIR=../totals
	@scripts/new-extension "$(DIR:~/%=$(HOME)/%)"

release: tools ## build the program with full link-time optimisation, in target/release
	$(STATIC) cargo build --locked --release -p cartwheel-cli

dist: release ## pack the tarball, the Debian package, the Python wheel and the client's crates, in target/dist
	@scripts/dist $(TARGET)/release/cartwheel

setup: tools ## provide RocksDB, prebuilt or compiled once for all clones; instant if cached
	@scripts/rocksdb

doc: setup ## build the documentation, with warnings denied
	RUSTDOCFLAGS=-Dwarnings cargo doc --workspace --no-default-features --no-deps

##@ Test

test: setup ## run the tests in Rust that need no optimised build; faster where cargo-nextest is installed
	cargo test $(TESTED) --no-run
	@scripts/steps test-units test-processes
	@echo '`make check` adds the tests in Python, the simulated scenarios, 25 seeds of the random mix, an eighth of the planted bugs, and the lints.'

# The README's two commands come first, on a machine where nothing else has run. Targets that are joined by + run at the
# same time: the lints use the core that is idle while the simulator compiles.
check: ## what CI runs: the demo, `make test`, most tests in Python, scenarios, 25 seeds of the mix, an eighth of the planted bugs, lints
	@SHARE=$(ROTATING_SHARE) scripts/steps demo test simulator+fmt-check+lint test-python test-idle scenarios+sim-short+planted
	@echo '`make check-all` adds the other suites in Python, seeds and planted bugs, the instruction counts, the API documentation, and the comparison with dynoxide.'

check-all: ## before a release: `make check` with all tests in Python, 100 seeds, all planted bugs, instruction counts, API documentation and dynoxide
	@dynoxide=$$(scripts/dynoxide) && PATH=$$dynoxide:$$PATH SHARE= scripts/steps demo test simulator+fmt-check+lint test-python test-idle scenarios+sim-short+planted ratchet+doc

test-units: setup ## run the tests of `make test` that start no program
	scripts/test units $(TESTED)

test-processes: setup ## run the tests of `make test` that start the program
	scripts/test processes $(TESTED)

test-python: setup ## run the tests in Python: client, console, documents, and the ports with other people's libraries
	cargo build $(OPTIMISED) --bin cartwheel
	@scripts/python test

test-idle: setup ## run the tests in Python that need an idle machine
	cargo build $(OPTIMISED) --bin cartwheel
	@scripts/python test-idle

test-core: ## run the unit tests of src/
	cargo test -p cartwheel --lib

test-fast: ## run the tests of `make test` that need no RocksDB
	cargo test $(FAST)

simulator: setup
	cargo test $(SIMULATED) --no-run

sim: ## simulate the random mix: RUNS=1000 FROM=101, or SEED=7 with its trace; ONLY=Sets,Pause, WITH=Feeds, WITHOUT=Panics or NODES=100
	cargo run --quiet --profile simulation -p cartwheel-simulation --bin campaign -- $(if $(SEED),--seed $(SEED),--runs $(or $(RUNS),100) --from $(or $(FROM),1)) $(if $(ONLY),--only $(ONLY)) $(if $(WITH),--with $(WITH)) $(if $(WITHOUT),--without $(WITHOUT)) $(if $(NODES),--nodes $(NODES))

scale: ## count the costs of a node in simulated clusters of 30 and 300 nodes; NODES="30 100" for other sizes
	cargo run --quiet --profile simulation -p cartwheel-simulation --bin scale -- $(NODES)

scenarios: simulator ## run the directed scenarios: RUNS=5 seeds of each; ONLY=hints filters by test name
	$(if $(RUNS),CARTWHEEL_SEEDS=$(RUNS)) cargo test $(SIMULATED) $(if $(RUNS),--test simulated) -- --quiet $(ONLY)

sim-short: simulator ## simulate the first hundred seeds of the random mix, and check that they send every message
	CARTWHEEL_SHARE=$(SHARE) cargo test $(SIMULATED) mix:: -- --ignored

planted: simulator ## check that a test catches each planted bug: BUG=SkipTheSync for one, SHARE=3/8 for an eighth
	$(if $(BUG),,cargo test $(TESTED) --test process planted:: -- --ignored)
	CARTWHEEL_BUG=$(BUG) CARTWHEEL_SHARE=$(SHARE) cargo test $(SIMULATED) planted:: -- --ignored $(if $(BUG),--nocapture)

flips: setup ## flip bits on one node's disk, and check that the corruption does not spread: RUNS=200 FROM=0
	CARTWHEEL_FLIPS=$(or $(RUNS),200) CARTWHEEL_FLIPS_FROM=$(or $(FROM),0) cargo test $(TESTED) --test process flipped_bytes -- --nocapture

fuzz: ## fuzz frames, contexts, records, HTTP parameters, Redis commands and DynamoDB requests: SECONDS=600 for each; ONLY=frames
	scripts/fuzz $(or $(SECONDS),600) $(ONLY)

system-test: measure ## run real processes in network namespaces, under load and faults: TEST="matrix --runs 10", or TEST=--help
	@scripts/python system-test $(TARGET)/measure/cartwheel $(TEST)

golden: setup ## rewrite the golden files; any difference is a format change
	CARTWHEEL_GOLDEN=rewrite cargo test $(TESTED) --test golden

# Beside the simulator's build, clippy must neither wait for its lock nor slow its longest crate.
lint: setup ## run clippy with warnings denied; check licences and sources where cargo-deny is installed
	nice -n 19 cargo clippy --target-dir $(TARGET)/lint --workspace --no-default-features --all-targets -- -D warnings
	nice -n 19 cargo clippy --target-dir $(TARGET)/lint --workspace --no-default-features --test simulation -- -D warnings
	@scripts/same-features $(TESTED)
	@scripts/python lint
	@if cargo deny --version >/dev/null 2>&1; then echo cargo deny --workspace check bans licenses sources && cargo deny --workspace check --hide-inclusion-graph bans licenses sources; \
	else echo "lint: SKIPPED licences, bans and sources: cargo-deny is not installed (cargo install cargo-deny --locked)"; fi

fmt: ## format the code
	cargo fmt --all

fmt-check: ## check the formatting
	cargo fmt --all -- --check

##@ Measure

ratchet: ## count the instructions of operations in the core, and fail if they have grown: WRITE=1 keeps new counts
	nice -n 19 cargo build --release -p cartwheel-benches --bin instructions
	@benches/ratchet $(TARGET)/release/instructions $(if $(WRITE),--write)

bench: release ## benchmark the core, then clusters of three and five nodes
	cargo bench -p cartwheel-benches
	@benches/bench

compare: release ## benchmark against Valkey and etcd, if installed: ROUNDS=3 SECONDS=5
	benches/compare peers $(TARGET)/release/cartwheel $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(SECONDS),--seconds $(SECONDS))
	if command -v valkey-benchmark >/dev/null; then benches/compare redis $(TARGET)/release/cartwheel --only commands; else echo "SKIPPED the Redis port: Valkey is not installed"; fi

figure8: ## compare load balance with figures 8 and 6 of the Dynamo paper
	cargo bench -p cartwheel-benches --bench placement

measure: tools ## build an optimised program that links faster, for measurements, in target/measure
	$(STATIC) cargo build --profile measure -p cartwheel-cli
