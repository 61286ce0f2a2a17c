# All commands for developers. `make` without a target lists the main ones, and tests/README.md the others.

CARGO      ?= cargo
DESTDIR    ?=
PREFIX     ?= /usr/local
TARGET_DIR := $(or $(CARGO_TARGET_DIR),target)

# The binaries of each profile are linked here, so tests run what `make` built, even if cargo builds something else
# meanwhile.
DEV_BIN    := $(abspath $(TARGET_DIR))/mini/debug
DIST_BIN   := $(abspath $(TARGET_DIR))/mini/dist
RESULTS    := $(abspath $(TARGET_DIR))/mini/results

# The processor that `make optimised` compiles for, and the platforms of `make dist`.
ARCH       := $(shell uname -m)
PLATFORMS  := linux-x86_64 linux-aarch64 macos-x86_64 macos-aarch64

# $(call collect,PROFILE,DIRECTORY,OTHERS): minid, mini-ingress and mini-docker-api are one file with three names.
define collect
	@mkdir -p $(2)
	@for name in minid mini-ingress mini-docker-api; do ln -f $(TARGET_DIR)/$(1)/mini $(2)/$$name || exit 1; done
	@ln -f $(addprefix $(TARGET_DIR)/$(1)/,minictl minirun $(3)) $(2)
endef

BUILD_PACKAGES := gcc libc6-dev
TEST_PACKAGES  := mmdebstrap debian-archive-keyring buildah skopeo docker-registry iproute2 nftables curl binutils \
                  groff-base systemd uidmap slirp4netns runc git xz-utils openssl iptables acl attr btrfs-progs \
                  e2fsprogs libcap2-bin netbase openssh-client procps prometheus restic rpm rsyslog rsyslog-gnutls \
                  strace sudo xfsprogs
DEMO_PACKAGES  := mmdebstrap debian-archive-keyring docker-registry iproute2 nftables curl openssl
BENCH_PACKAGES := $(TEST_PACKAGES) python3

ROOT := $(filter 0,$(shell id -u))
SUDO := $(if $(ROOT),,sudo)

# Selects, builds and runs tests: see tests/runner/src/main.rs.
RUNNER := CARGO='$(CARGO)' MINI_BIN_DIR=$(DEV_BIN) $(DEV_BIN)/runner

# `make deb`, `make lab-files` and `make bench` use the optimised programs. With TRIAL=1, they use those of
# `make build`.
CHOSEN_BIN := $(if $(TRIAL),$(DEV_BIN),$(DIST_BIN))

# `su` without a login leaves these out, and `nft` is there.
export PATH := $(PATH):/usr/sbin:/sbin
# For the remedy that tests/setup/needs prints.
export MINI_MAKE_GOALS ?= $(strip $(MAKECMDGOALS) $(if $(TESTS),TESTS='$(TESTS)'))

MAKEFLAGS += --no-print-directory
# Needs are checked before anything is compiled, in the order of the prerequisites. Cargo uses all processors by itself.
.NOTPARALLEL:

.PHONY: help build test-programs tools optimised dist deb docs demo shell pictures install uninstall clean \
    lint lint-code audit publish
.PHONY: build-packages basics demo-packages test-packages fixtures ci-fixtures bench-packages bench-programs \
    lab-files lab-tools
.PHONY: check test test-tier test-all test-list stress test-vm test-arm test-optimised test-callers test-tools \
    lab-test clients bench bench-rows
.PHONY: chaos chaos-volumes chaos-https scenarios scenarios-simulated scenarios-lab differential soak soak-distance \
    soak-dashboard fuzz

help:
	@echo 'make demo      Deploy with HTTPS on three nodes, update under visitors, and lose a node (TOUR=1: much more)'
	@echo 'make shell     Open a shell on the host of the demo, to try things out'
	@echo 'make build     Build the programs for a trial, into $(TARGET_DIR)/mini/debug'
	@echo 'make deb       Build the optimised Debian package. With TRIAL=1, pack the programs of make build'
	@echo 'make check     Test what you have changed, or the tests that TESTS=NAME selects'
	@echo 'make test      Run the unit tests, short simulations and the main end-to-end tests'
	@echo 'make lint      Check format, code, spelling, workflows and licences'
	@echo 'make test-all  Run all tests, in parts. A run continues where the last one ended (PARTS=NAME)'
	@echo 'make bench     Compare time and memory with Docker and others, in parts (PARTS=NAME, or ROWS=NAME)'
	@echo
	@echo 'Run .ci/run before you submit a change. tests/README.md lists the other targets.'

build-packages:
	@command -v cc >/dev/null || tests/setup/packages 'building' $(BUILD_PACKAGES)
	@CARGO='$(CARGO)' tests/setup/needs compiler

# What `make test` needs. If the machine can't have it, tests are skipped, and this says so before the long wait.
basics: build-packages
	@if tests/setup/needs privileges >/dev/null; then \
	    tests/setup/needs ip nft curl >/dev/null || tests/setup/packages 'the tests' iproute2 nftables curl; \
	    tests/setup/basics >/dev/null; \
	fi; \
	reason=$$(tests/setup/needs hosts) || \
	    { echo "The tests with containers can't run, because $$reason"; [ -z '$(NO_SKIPS)' ]; }

demo-packages: build-packages
	@[ -z '$(SUDO)' ] || command -v sudo >/dev/null || \
	    { echo 'The demo needs root, and there is no sudo; run make as root'; exit 1; }
	@reason=$$($(SUDO) tests/setup/needs privileges) || \
	    { echo "The demo can't run, because $${reason:-sudo has failed}"; exit 1; }
	@tests/setup/packages 'the demo' $(DEMO_PACKAGES)

test-packages: build-packages
	@reason=$$(tests/setup/needs privileges nodejs) || { echo "These tests can't run, because $$reason"; exit 1; }
	@tests/setup/packages 'the tests' $(TEST_PACKAGES) python3 php-cli ruby ruby-webrick gunicorn python3-grpcio \
	    python3-seccomp tmux bind9-dnsutils

# What the tests beyond `make test` share. The few that need more get it when they first run, except those of the
# ingress, which have no network.
fixtures: test-packages basics
	@{ tests/images/build && tests/setup/newest oauth2-proxy && tests/setup/delivery && tests/setup/compose-schema; } >/dev/null

ci-fixtures: fixtures
	@{ tests/setup/browser && tests/setup/databases && tests/setup/server && vagrant/image/build; } >/dev/null

# The demo and all tests share one build. With --workspace, each dependency has the same features in all of them.
PROGRAMS := mini minictl minirun load
build: build-packages
	$(CARGO) build --workspace $(PROGRAMS:%=--bin %)
	$(call collect,debug,$(DEV_BIN),load)

# `probe` is the program that tests run inside containers.
TEST_PROGRAMS := minictl-client probe isolate runner
test-programs: build-packages
	$(CARGO) build --workspace $(PROGRAMS:%=--bin %) $(TEST_PROGRAMS:%=--bin %)
	$(call collect,debug,$(DEV_BIN),load $(TEST_PROGRAMS))

# The programs for chaos, scenarios and comparisons.
tools: test-programs
	$(CARGO) build --workspace --bins

optimised: build-packages
	CARGO='$(CARGO)' packaging/compile $(ARCH)
	$(call collect,$(ARCH)-unknown-linux-gnu/dist,$(DIST_BIN))

dist: optimised
	@tests/setup/packages 'the release' binutils python3-pip rpm xz-utils
	@CARGO='$(CARGO)' packaging/release $(PLATFORMS)

deb: $(if $(TRIAL),build,optimised)
	@MINI_PACK_FAST=$(TRIAL) packaging/build $(CHOSEN_BIN)

docs: build
	@packaging/site $(DEV_BIN) $(TARGET_DIR)/site

demo: demo-packages build
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' tests/demo/run $(if $(TOUR),tour)

shell: demo-packages build
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' tests/demo/run shell

pictures: SCRIPT := pictures.js
soak-dashboard: SCRIPT := soak.js
pictures soak-dashboard: demo-packages test-programs
	@echo 'node tests/e2e/dashboard/$(SCRIPT) </dev/null || kill -TERM $$PPID' | \
	    $(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' \
	    MINUTES=$(or $(MINUTES),1440) PATH="$$PATH" \
	    NODE_PATH="$$($(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/setup/browser)" tests/demo/run shell

lint: lint-code
	$(CARGO) doc --workspace --lib --no-deps --document-private-items --quiet

# CI has no time for the rest of `lint`.
lint-code: build-packages
	$(CARGO) fmt --all --check
	@tests/setup/typos
	tests/setup/linter actionlint .github/workflows/*.yml examples/*/.github/workflows/*.yml
	tests/setup/linter cargo-deny --locked check licenses bans sources
	$(CARGO) clippy --workspace --all-targets --quiet -- -D warnings

# The examples in the documentation of the libraries.
.PHONY: test-examples
test-examples: build-packages
	$(CARGO) test --workspace --doc --quiet

audit: build-packages
	tests/setup/linter cargo-deny --locked check advisories

publish:
	@packaging/publish $(TARGET_DIR)/mini/release

# SINCE=origin/main also tests what was committed since then.
check: basics test-programs
	@$(RUNNER) $(if $(TESTS),run $(TESTS),check $(if $(SINCE),--since '$(SINCE)'))

test: basics test-programs
	@$(RUNNER) run --tier quick

# SHARD=1/2 runs the first half.
test-tier: fixtures test-programs
	@$(RUNNER) run --tier '$(TIER)' $(if $(SHARD),--shard $(SHARD))

test-list: test-programs
	@$(RUNNER) list

stress: basics test-programs
	@$(RUNNER) run --busy --times $(or $(TIMES),20) $(or $(TESTS),$(error name the tests: make stress TESTS=NAME))

# With one of these, a step would do less than its kept result says.
NARROWING := ROWS CELLS CASES ENGINE TARGET INPUT SEED OPTIONS API PROXIES VM_EXTENT MINI_VM_ONLY MINI_DEB \
    MINI_BENCH_PHASE PROPTEST_CASES

# $(call parts,SUITE,VARIANT) runs a suite of tests/runner/parts.toml. Each variant has its own results.
define parts
	$(foreach name,$(NARROWING),$(if $($(name)), \
	    $(error make $(1) keeps its results, so $(name) must not be set; choose with PARTS=NAME)))
	@$(CARGO) build --quiet --workspace --bin runner
	@$(TARGET_DIR)/debug/runner parts $(1) --results $(RESULTS)/$(1)$(2) $(if $(AGAIN),--again) \
	    $(if $(SUMMARY),--summary) $(PARTS)
endef

# The other commands always try the same random cases. This one tries new ones.
test-all: export PROPTEST_RNG_SEED := $(or $(PROPTEST_RNG_SEED),$(shell date +%s))
test-all: export NO_SKIPS := 1
test-all: $(if $(SUMMARY),,bench-packages ci-fixtures test-programs)
	@$(if $(SUMMARY),,echo 'The random cases are those of PROPTEST_RNG_SEED=$(PROPTEST_RNG_SEED)')
	$(call parts,test-all)

# On Debian 12's own kernel and systemd, cgroup v2 only: three virtual machines, provisioned as in vagrant/README.md.
# Unoptimised binaries are ten times slower on emulated CPUs, so the long run is worth a release build.
test-vm: VM_EXTENT := short
test-vm: VM_BIN := $(DEV_BIN)
test-vm: test-programs
lab-test: VM_EXTENT := all
lab-test: VM_BIN := $(DIST_BIN)
lab-test: lab-tools
test-vm lab-test:
	@tests/setup/packages 'the tests in virtual machines' $(TEST_PACKAGES)
	@program=$$($(CARGO) test --workspace --test e2e --no-run 2>&1 | sed -n 's/.*Executable .*(\(.*\))$$/\1/p') && \
	    $(SUDO) env MINI_BIN_DIR=$(VM_BIN) MINI_CACHE='$(MINI_CACHE)' MINI_TEST_PROGRAM="$$program" \
	    tests/vm/run $(VM_EXTENT)

# Link-time optimisation can break programs that work unoptimised.
test-optimised: ci-fixtures test-programs lab-tools
	@install -C $(DEV_BIN)/minictl-client $(DIST_BIN)
	@CARGO='$(CARGO)' MINI_BIN_DIR=$(DIST_BIN) NO_SKIPS=1 $(DEV_BIN)/runner run --tier quick --tier ci tests::

test-arm: PLATFORMS := linux-x86_64 linux-aarch64
test-arm: dist lab-tools
	@tests/setup/packages 'the tests in virtual machines' $(TEST_PACKAGES) kmod
	@$(SUDO) env MINI_BIN_DIR=$(DIST_BIN) MINI_CACHE='$(MINI_CACHE)' MINI_RELEASE=$(abspath $(TARGET_DIR))/mini/release \
	    tests/vm/run arm

test-callers: test-programs
	@tests/setup/packages 'the tests with other engines' $(TEST_PACKAGES)
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' tests/compat/callers/run $(CALLERS)

lab-files: deb
	@tests/setup/packages 'the images of the demo' $(TEST_PACKAGES)
	@mkdir -p vagrant/files/images
	@install -m 644 $$(ls -t $(CHOSEN_BIN)/mini_*.deb | head -n 1) vagrant/files/
	@images=$$($(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/images/build) && cp -r $$images/registry vagrant/files/images/
	@install -m 755 $$(command -v docker-registry) vagrant/files/images/docker-registry
	@install -m 644 tests/images/registry.yml vagrant/files/images/
	@install -m 644 tests/demo/blog.yaml vagrant/files/
	@du -sh vagrant/files

# CELLS='node stack update' chooses cells, JOBS=4 runs four rows at once, and ENGINE=swarm judges Docker Swarm.
# MINI_BIN_DIR names other programs than those of this tree.
.PHONY: applications
applications: $(if $(MINI_BIN_DIR),,test-programs)
	@tests/setup/needs micromamba
	@tests/setup/packages 'the applications' $(TEST_PACKAGES)
	@$(SUDO) env PATH="$$PATH" MINI_BIN_DIR=$(abspath $(or $(MINI_BIN_DIR),$(DEV_BIN))) MINI_CACHE='$(MINI_CACHE)' \
	    ENGINE='$(ENGINE)' JOBS='$(JOBS)' RESULTS=$(RESULTS)/applications$(ENGINE:%=-%) tests/applications/run $(CELLS)

# CASES='matrix ufw' chooses the cases that have all of these words.
.PHONY: servers
servers: $(if $(MINI_BIN_DIR),,test-programs) test-packages
	@$(SUDO) env PATH="$$PATH" MINI_BIN_DIR=$(abspath $(or $(MINI_BIN_DIR),$(DEV_BIN))) MINI_CACHE='$(MINI_CACHE)' \
	    MINI_DEB='$(MINI_DEB)' RESULTS=$(RESULTS)/servers tests/servers/run $(CASES)

clients: test-programs
	@tests/setup/needs nodejs
	@tests/setup/packages 'the clients' $(TEST_PACKAGES) python3-venv tmux
	$(CARGO) build --manifest-path tests/compat/clients/files/bollard/Cargo.toml --target-dir $(TARGET_DIR)/clients
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' ENGINE='$(ENGINE)' RANDOM_SECONDS='$(SECONDS)' \
	    BOLLARD=$(abspath $(TARGET_DIR))/clients/debug/bollard-job tests/compat/clients/run $(JOBS)

# DIVISOR=10 divides the rounds and sizes of all rows. ROWS measures those rows now, and keeps no result.
BENCH_VARIANT := $(if $(TRIAL),-trial)$(if $(DIVISOR),-divided-by-$(DIVISOR))
BENCH_VARIANT := $(BENCH_VARIANT)$(if $(MINI_HOLLOW_AGENTS),-agents-$(MINI_HOLLOW_AGENTS))
ifdef ROWS
bench: bench-rows
else
bench: $(if $(SUMMARY),,bench-programs)
	$(call parts,bench,$(BENCH_VARIANT))
endif

bench-packages: build-packages
	@$(SUDO) tests/setup/needs privileges
	@tests/setup/needs micromamba
	@tests/setup/packages 'the benchmarks' $(BENCH_PACKAGES)

bench-programs: bench-packages $(if $(TRIAL),tools,lab-tools)
	$(if $(TRIAL),,$(CARGO) build --profile measure --package bench)

bench-rows: bench-programs
	@$(SUDO) env PATH="$$PATH" MINI_BIN_DIR=$(CHOSEN_BIN) MINI_CACHE='$(MINI_CACHE)' \
	    MINI_BENCH_DIVISOR=$(or $(DIVISOR),1) \
	    $(foreach name,MINI_HOLLOW_AGENTS MINI_BENCH_BEFORE MINI_BENCH_PHASE,$(if $($(name)),$(name)='$($(name))')) \
	    tests/bench/run $(TARGET_DIR)/$(if $(TRIAL),debug,measure)/bench $(ROWS)

soak-distance: ROWS := distance-quiet
soak-distance: bench-rows

# Runs the tools that are too slow for tests once, at a tiny size, so that they don't break unnoticed.
test-tools: fixtures tools
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' $(TARGET_DIR)/debug/cluster-chaos --seed 1 \
	    --minutes 0.1 --only scaled
	@$(MAKE) chaos-volumes FAULTS=1
	$(TARGET_DIR)/debug/soak --seeds 0..2
	$(TARGET_DIR)/debug/chaos --seeds 0..2
	$(TARGET_DIR)/debug/scenarios --seeds 0..2
	@$(MAKE) scenarios-lab LABS=0..1 OPTIONS='--steps 5'
	@$(MAKE) differential SCRIPTS=0..2

# Extra tools for tests in a lab: a server and a load generator.
lab-tools: optimised
	$(CARGO) build --profile measure --package load --package tests --bin load --bin probe --bin isolate
	@install -C $(addprefix $(TARGET_DIR)/measure/,load probe isolate) $(DIST_BIN)

# Injects seeded random faults into a lab under constant load. Reports unexpected failures, delays and the seed. SEED=17
# MINUTES=1 ONLY=drained. The program itself is not a release build, which would abort on a panic before it takes the
# lab down.
chaos: lab-tools
	@tests/setup/packages 'the chaos' $(TEST_PACKAGES)
	$(CARGO) build --workspace --bin cluster-chaos
	@$(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/images/build >/dev/null
	@$(SUDO) env MINI_BIN_DIR=$(DIST_BIN) MINI_CACHE='$(MINI_CACHE)' \
	    $(TARGET_DIR)/debug/cluster-chaos $(if $(SEED),--seed $(SEED)) --minutes $(or $(MINUTES),10) --only '$(ONLY)' \
	    $(if $(CITIES),--cities)

# Four seeds in a row give the four databases.
chaos-volumes: fixtures tools
	@for seed in $(or $(SEED),0 1 2 3); do \
	    $(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' $(TARGET_DIR)/debug/volume-chaos $$seed \
	    $(or $(FAULTS),50) || exit 1; done

chaos-https: fixtures tools
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' $(TARGET_DIR)/debug/https-chaos $(or $(SEED),0) \
	    $(or $(MINUTES),30)

# The random operator. Each seed in SIMULATED or LABS gives one script. OPTIONS="--script 'up shop; leave home'" runs
# that one.
scenarios: scenarios-simulated scenarios-lab

scenarios-simulated: build-packages
	$(CARGO) build --profile measure --package world --bin scenarios
	$(TARGET_DIR)/measure/scenarios --seeds $(or $(SIMULATED),0..2000) --jobs $$(nproc) $(OPTIONS)

# Labs mostly wait, so there are more of them than processors.
scenarios-lab: fixtures tools
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' \
	    $(TARGET_DIR)/debug/lab-scenarios --seeds $(or $(LABS),0..12) --jobs $$((2 * $$(nproc))) $(OPTIONS)

# Each seed in SCRIPTS gives one script. SHRINK=no prints failing scripts whole, which saves minutes. The scripts run
# against a project and then against a stack, or only against the one that AS names.
ifdef PROXIES
differential: build-packages
	@program=$$($(CARGO) test --workspace --test processes --no-run 2>&1 | sed -n 's/.*Executable .*(\(.*\))$$/\1/p') && \
	    $(SUDO) env MINI_CACHE='$(MINI_CACHE)' MINI_PROXY_CASES=$(or $(SCRIPTS),0..2000) $$program --ignored \
	    --nocapture differential
else
differential: tools
	@tests/setup/packages 'the comparison with Docker' $(TEST_PACKAGES)
	@$(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/images/build >/dev/null
	@status=0; for kind in $(if $(API),api,$(or $(KIND),project stack)); do \
	    $(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' \
	    MINI_DOCKER="$$($(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/setup/docker $(if $(API),,--newest))" \
	    MINI_COMPOSE="$$($(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/setup/newest docker-compose)" \
	    $(TARGET_DIR)/debug/differential $(or $(SCRIPTS),0..300) $$([ $$kind = project ] || echo --$$kind) \
	    $(if $(filter no,$(SHRINK)),--no-shrink) || status=1; \
	done; exit $$status
endif

# Prints a line for each failed simulation, with its seed. The same seed always gives the same run. The random tests of
# services, of which CI tries about 50 cases each, get CASES.
SEEDS ?= 0..6000

soak: build-packages
	$(CARGO) build --release --package simulation --bin soak --package world --bin chaos \
	    --package cluster-sim --bin races
	@status=0; \
	$(TARGET_DIR)/release/soak --seeds $(SEEDS) || status=1; \
	$(TARGET_DIR)/release/chaos --seeds $(SEEDS) || status=1; \
	$(TARGET_DIR)/release/races --seeds $(SEEDS) || status=1; \
	PROPTEST_CASES=$(or $(CASES),20000) $(CARGO) test --release --quiet --package world || status=1; exit $$status

# One libFuzzer program for each parser of untrusted input. They are compiled as `cargo fuzz --sanitizer none` does it,
# which needs no nightly compiler: each counts which code an input reaches.
FUZZ_TARGETS = $(or $(TARGET),$(basename $(notdir $(wildcard tests/fuzz/src/bin/*.rs))))
FUZZ_PROFILE ?= release
FUZZ_FLAGS := -Cpasses=sancov-module -Clink-dead-code \
    $(addprefix -Cllvm-args=-sanitizer-coverage-,level=4 inline-8bit-counters pc-table trace-compares)

fuzz: build-packages tests/fuzz/Cargo.lock
	@command -v c++ >/dev/null || tests/setup/packages 'fuzzing' g++
	@host=$$(rustc -vV | sed -n 's/^host: //p') && \
	    RUSTFLAGS='$(FUZZ_FLAGS)' $(CARGO) build --profile $(FUZZ_PROFILE) --manifest-path tests/fuzz/Cargo.toml \
	    --target $$host --target-dir $(TARGET_DIR)/fuzz $(FUZZ_TARGETS:%=--bin %) && \
	    $(SUDO) env INPUT='$(INPUT)' tests/fuzz/run $(TARGET_DIR)/fuzz $$host/$(FUZZ_PROFILE) $(or $(SECONDS),60) \
	    $(FUZZ_TARGETS)

# Fuzz the same crate versions that we ship.
tests/fuzz/Cargo.lock: Cargo.lock
	@cp Cargo.lock $@

install: optimised
	packaging/stage $(DIST_BIN) $(DESTDIR)$(PREFIX) $(PREFIX)

UNITS := minid.service mini-containers.* mini-docker.*

uninstall:
	cd $(DESTDIR)$(PREFIX) && rm -rf \
	    $(foreach name,minictl minid minirun mini-ingress mini-docker-api,bin/$(name) share/man/man?/$(name).?.gz) \
	    $(addprefix lib/systemd/*/,$(UNITS)) lib/modules-load.d/mini.conf lib/sysctl.d/60-mini.conf share/doc/mini \
	    share/man/man1/minictl-*.1.gz \
	    lib/systemd/network/00-mini.network lib/NetworkManager/conf.d/60-mini.conf lib/tmpfiles.d/mini.conf \
	    share/bash-completion/completions/minictl share/zsh/site-functions/_minictl \
	    share/fish/vendor_completions.d/minictl.fish
	[ -n "$(DESTDIR)" ] || [ ! -w /etc/firewalld ] || sh packaging/scripts/undo-firewalld

clean:
	$(CARGO) clean
