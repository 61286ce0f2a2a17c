# All commands for developers. `make` without a target lists them.

CARGO      ?= cargo
DESTDIR    ?=
PREFIX     ?= /usr/local
TARGET_DIR := $(or $(CARGO_TARGET_DIR),target)

# The binaries of each profile are copied here, so tests run what `make` built, even if cargo builds something else
# meanwhile.
DEV_BIN    := $(abspath $(TARGET_DIR))/mini/debug
QUICK_BIN  := $(abspath $(TARGET_DIR))/mini/quick
DIST_BIN   := $(abspath $(TARGET_DIR))/mini/dist

# The processor that `make optimised` compiles for, and the platforms of `make dist`.
ARCH       := $(shell uname -m)
PLATFORMS  := linux-x86_64 linux-aarch64 macos-x86_64 macos-aarch64

# $(call collect,PROFILE,DIRECTORY,OTHERS): minid, mini-ingress and mini-docker-api are one file with three names.
define collect
	@install -D -C $(TARGET_DIR)/$(1)/mini $(2)/minid
	@ln -f $(2)/minid $(2)/mini-ingress
	@ln -f $(2)/minid $(2)/mini-docker-api
	@install -C $(addprefix $(TARGET_DIR)/$(1)/,minictl minirun $(3)) $(2)
endef

BUILD_PACKAGES := gcc libc6-dev
TEST_PACKAGES  := mmdebstrap buildah skopeo docker-registry iproute2 nftables curl binutils groff-base systemd uidmap slirp4netns runc git xz-utils openssl iptables \
                  acl attr btrfs-progs e2fsprogs libcap2-bin openssh-client procps prometheus restic rpm rsyslog rsyslog-gnutls strace sudo xfsprogs
DEMO_PACKAGES  := mmdebstrap docker-registry iproute2 nftables curl openssl
BENCH_PACKAGES := $(TEST_PACKAGES) python3

ROOT := $(filter 0,$(shell id -u))
SUDO := $(if $(ROOT),,sudo)

# The profile that `make deb` packages: dist, or debug, which builds much faster.
PROFILE        ?= dist

.PHONY: help build optimised dist test-arm test-optimised dev deb docs demo shell pictures test test-all test-one stress test-vm test-callers lab-test lab-files lab-tools clients bench test-tools chaos chaos-volumes chaos-https scenarios scenarios-simulated scenarios-lab differential soak soak-dashboard fuzz lint lint-text images install uninstall clean build-packages test-packages

help:
	@echo 'make build      the programs, lightly optimised: $(QUICK_BIN)/{minictl,minid,minirun,mini-ingress,mini-docker-api}'
	@echo 'make optimised  the same, fully optimised and statically linked, for packages and benchmarks: $(DIST_BIN)'
	@echo 'make dev        the same, unoptimised, for tests: $(DEV_BIN)'
	@echo 'make demo       runs two containers, a cluster that loses its leader, and a blog that is updated under load; leaves nothing behind'
	@echo "make shell      opens a shell on the demo's host, to try things out; leaves nothing behind"
	@echo 'make test       runs what CI checks: lint, unit tests, simulations, and the main end-to-end tests (these need root)'
	@echo 'make test-all   the same with all end-to-end tests, and three virtual machines in place of one'
	@echo 'make test-tools runs benchmarks, chaos, scenarios, soak, differential and fuzzers once, at a tiny size, and builds the docs (part of make test-all)'
	@echo 'make test-one   builds the programs, and runs some end-to-end tests (TESTS=NAME, or a folder of tests/e2e: TESTS=stacks::)'
	@echo 'make stress     repeats tests on a busy machine (TESTS=NAME TIMES=20)'
	@echo "make test-vm    tests a cluster of three virtual machines with Debian 12's kernel and systemd (part of make test-all)"
	@echo 'make lab-test   the same, with power cuts, reboots, pulled cables, and the tests of single hosts on that kernel'
	@echo 'make test-arm   installs the release on an emulated ARM machine, which then joins two x86 machines'
	@echo 'make test-optimised  runs the main end-to-end tests with the programs as they are shipped'
	@echo 'make test-callers  runs podman, buildah, Docker and containerd with minirun and with runc, and compares (CALLERS=podman)'
	@echo 'make lab-files  builds what the machines of vagrant/ need: the package and the images of the demo'
	@echo "make clients    lets real clients of Docker's API do a job each: Compose, Traefik, Testcontainers and others (JOBS='compose traefik')"
	@echo 'make pictures   takes the pictures of the dashboard in docs/pictures, from a running lab'
	@echo 'make bench      measures time and memory, and compares with Docker, Swarm, containerd, runc, crun and etcd; fails if a limit is missed (ROWS=push)'
	@echo 'make chaos      causes random failures for ten minutes, in a lab whose services are under load (SEED=17 MINUTES=1 ONLY=drained; CITIES=1: far apart)'
	@echo 'make chaos-volumes  causes random failures while four databases are moved and replicated (FAULTS=50 for each)'
	@echo 'make chaos-https  kills leaders and nodes for half an hour, while the certificates of a site expire every two minutes (MINUTES=5)'
	@echo 'make scenarios  types random commands on simulated clusters and on labs, and checks what the product promises (SIMULATED=0..2000 LABS=0..12)'
	@echo 'make differential  runs random compose commands with minictl and with Docker Compose, and compares their effects (SCRIPTS=0..300; API=1: requests)'
	@echo "make soak       simulates 6,000 clusters of managers with crashes and bad disks, and as many of services (SEEDS=0..6000; takes minutes)"
	@echo "make soak-dashboard  leaves the dashboard's page open for a day, with a new leader twice a minute (MINUTES=60)"
	@echo 'make fuzz       fuzzes all parsers of untrusted input, a minute each (TARGET=layer SECONDS=3600; INPUT=FILE repeats one input)'
	@echo 'make lint       checks format, code (clippy), spelling, workflows, and the licences and sources of dependencies'
	@echo 'make audit      checks the dependencies for known vulnerabilities (needs the Internet)'
	@echo 'make publish    uploads the files of make dist as a draft release: see docs/design/releasing.md'
	@echo "make install    installs the programs and minid's systemd unit to \$$(DESTDIR)\$$(PREFIX), $(PREFIX) by default"
	@echo 'make uninstall  removes them again'
	@echo "make deb        builds a Debian package: $(DIST_BIN)/mini_VERSION_ARCH.deb (PROFILE=debug: with the binaries of make dev)"
	@echo 'make dist       builds all files of a release: $(TARGET_DIR)/mini/release (PLATFORMS=linux-x86_64 for fewer)'
	@echo 'make docs       builds the documentation as a site, and checks its links: $(TARGET_DIR)/site/index.html'
	@echo 'make clean      removes what make built here, but not the cached images (tests/images/build --print)'

build-packages:
	@command -v cc >/dev/null || tests/setup/packages 'building' $(BUILD_PACKAGES)

test-packages:
	@$(if $(ROOT),tests/setup/packages 'the tests' $(TEST_PACKAGES) python3 php-cli ruby ruby-webrick gunicorn python3-grpcio)
	@$(if $(ROOT),command -v node >/dev/null || tests/setup/packages 'the tests' nodejs)

build: build-packages
	$(CARGO) build --profile quick --package cli --package mini --package runtime --package load
	$(call collect,quick,$(QUICK_BIN),load)

optimised: build-packages
	CARGO='$(CARGO)' packaging/compile $(ARCH)
	$(call collect,$(ARCH)-unknown-linux-gnu/dist,$(DIST_BIN))

dist: optimised
	@tests/setup/packages 'the release' binutils python3-pip rpm xz-utils
	@CARGO='$(CARGO)' packaging/release $(PLATFORMS)

# The same for tests: quick to build. `probe` is the program that tests run inside containers. `make test` builds the test programs in
# the same run of cargo, which keeps all processors busy to its end, and compiles each dependency with one set of features.
DEV_TARGETS ?= --bins
dev: build-packages
	$(CARGO) build --workspace $(DEV_TARGETS)
	$(call collect,debug,$(DEV_BIN),minictl-client probe load isolate)

deb: $(if $(filter debug,$(PROFILE)),dev,optimised)
	@packaging/build $(if $(filter debug,$(PROFILE)),$(DEV_BIN),$(DIST_BIN))

docs: dev
	@packaging/site $(DEV_BIN) $(TARGET_DIR)/site

images:
	@tests/images/build >/dev/null

demo: build
	@tests/setup/packages 'the demo' $(DEMO_PACKAGES)
	@$(SUDO) env MINI_BIN_DIR=$(QUICK_BIN) MINI_CACHE='$(MINI_CACHE)' tests/demo/run

shell: build
	@tests/setup/packages 'the demo' $(DEMO_PACKAGES)
	@$(SUDO) env MINI_BIN_DIR=$(QUICK_BIN) MINI_CACHE='$(MINI_CACHE)' tests/demo/run shell

pictures: SCRIPT := pictures.js
soak-dashboard: SCRIPT := soak.js
pictures soak-dashboard: dev
	@tests/setup/packages 'the demo' $(DEMO_PACKAGES)
	@echo 'node tests/e2e/dashboard/$(SCRIPT) </dev/null || kill -TERM $$PPID' | $(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' \
	    MINUTES=$(or $(MINUTES),1440) PATH="$$PATH" NODE_PATH="$$($(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/setup/browser)" tests/demo/run shell

lint: lint-text
	$(CARGO) clippy --workspace --all-targets --quiet -- -D warnings

# The checks that need no compiler.
lint-text: build-packages
	$(CARGO) fmt --all --check
	@tests/setup/typos
	tests/setup/linter actionlint .github/workflows/*.yml examples/*/.github/workflows/*.yml
	tests/setup/linter cargo-deny --locked check licenses bans sources

.PHONY: audit nextest publish

audit: build-packages
	tests/setup/linter cargo-deny --locked check advisories

# For the workflows, whose machines lack it.
nextest: build-packages
	@$(CARGO) nextest --version >/dev/null 2>&1 || $(CARGO) install --locked --debug cargo-nextest@0.9.143

publish:
	@packaging/publish $(TARGET_DIR)/mini/release

# The images of containers and machines are built while the compiler runs, because that is half waiting. `make test-all` begins
# with the parts that CI never runs, because they are the most likely to be broken.
test: TIER := gate
test: AFTER_TESTS := test-vm VM_EXTENT=one
test-all: TIER := all
test-all: BEFORE_TESTS := test-tools test-vm
test test-all: export DEV_TARGETS := --bins --tests
test test-all: export RUSTC_WORKSPACE_WRAPPER := $(abspath .cargo/clippy)
test test-all: build-packages
ifeq ($(ROOT),)
	@echo 'not root: the tests that need it are skipped (to run them too: sudo -E make $@)'
	@$(MAKE) --no-print-directory lint-text dev
else
	@$(MAKE) --no-print-directory test-packages
	@{ tests/images/build && tests/setup/browser && tests/setup/databases && vagrant/image/build; } >/dev/null & images=$$!; \
	    $(MAKE) --no-print-directory lint-text dev; status=$$?; wait $$images && exit $$status
endif
	@$(if $(and $(ROOT),$(BEFORE_TESTS)),$(MAKE) --no-print-directory $(BEFORE_TESTS))
	@CARGO='$(CARGO)' MINI_BIN_DIR=$(DEV_BIN) tests/run $(TIER)
	@$(if $(and $(ROOT),$(AFTER_TESTS)),$(MAKE) --no-print-directory $(AFTER_TESTS))

# Builds only the end-to-end tests, which is quicker than all test programs.
test-one: dev test-packages
	@MINI_BIN_DIR=$(DEV_BIN) $(CARGO) nextest run --workspace --test e2e $(TESTS)

stress: dev test-packages
	@CARGO='$(CARGO)' MINI_BIN_DIR=$(DEV_BIN) tests/run stress '$(TESTS)'

# On Debian 12's own kernel and systemd, cgroup v2 only: three virtual machines, provisioned as in vagrant/README.md.
# Unoptimised binaries are ten times slower on emulated CPUs, so the long run is worth a release build.
test-vm: VM_EXTENT := short
test-vm: VM_BIN := $(DEV_BIN)
test-vm: dev
lab-test: VM_EXTENT := all
lab-test: VM_BIN := $(DIST_BIN)
lab-test: lab-tools
test-vm lab-test:
	@tests/setup/packages 'the tests in virtual machines' $(TEST_PACKAGES)
	@program=$$($(CARGO) test --workspace --test e2e --no-run 2>&1 | sed -n 's/.*Executable .*(\(.*\))$$/\1/p') && \
	    $(SUDO) env MINI_BIN_DIR=$(VM_BIN) MINI_CACHE='$(MINI_CACHE)' MINI_TEST_PROGRAM="$$program" tests/vm/run $(VM_EXTENT)

# Static linking and link-time optimisation can break programs that work unoptimised.
test-optimised: dev lab-tools test-packages
	@install -C $(DEV_BIN)/minictl-client $(DIST_BIN)
	@CARGO='$(CARGO)' MINI_BIN_DIR=$(DIST_BIN) tests/run programs

test-arm: PLATFORMS := linux-x86_64 linux-aarch64
test-arm: dist lab-tools
	@tests/setup/packages 'the tests in virtual machines' $(TEST_PACKAGES) kmod
	@$(SUDO) env MINI_BIN_DIR=$(DIST_BIN) MINI_CACHE='$(MINI_CACHE)' MINI_RELEASE=$(abspath $(TARGET_DIR))/mini/release tests/vm/run arm

test-callers: dev
	@tests/setup/packages 'the tests with other engines' $(TEST_PACKAGES)
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' tests/compat/callers/run $(CALLERS)

lab-files: deb
	@tests/setup/packages 'the images of the demo' $(TEST_PACKAGES)
	@mkdir -p vagrant/files/images
	@install -m 644 $$(ls -t $(if $(filter debug,$(PROFILE)),$(DEV_BIN),$(DIST_BIN))/mini_*.deb | head -n 1) vagrant/files/
	@images=$$($(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/images/build) && cp -r $$images/registry vagrant/files/images/
	@install -m 755 $$(command -v docker-registry) vagrant/files/images/docker-registry
	@install -m 644 tests/images/registry.yml vagrant/files/images/
	@install -m 644 tests/demo/blog.yaml vagrant/files/
	@du -sh vagrant/files

clients: dev
	@command -v npm >/dev/null || tests/setup/packages 'the clients' nodejs npm
	@tests/setup/packages 'the clients' $(TEST_PACKAGES) python3-venv tmux
	$(CARGO) build --manifest-path tests/compat/clients/files/bollard/Cargo.toml --target-dir $(TARGET_DIR)/clients
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' ENGINE='$(ENGINE)' RANDOM_SECONDS='$(SECONDS)' \
	    BOLLARD=$(abspath $(TARGET_DIR))/clients/debug/bollard-job tests/compat/clients/run $(JOBS)

# ROWS selects rows, and DIVISOR=10 divides their rounds and sizes.
bench: lab-tools
	$(CARGO) build --profile measure --package bench
	@$(call bench,$(DIST_BIN),measure,$(or $(DIVISOR),1))

# $(call bench,PROGRAMS,PROFILE,DIVISOR)
bench = tests/setup/packages 'the benchmarks' $(BENCH_PACKAGES) && $(SUDO) env PATH="$$PATH" MINI_BIN_DIR=$(1) MINI_CACHE='$(MINI_CACHE)' \
    MINI_BENCH_DIVISOR=$(3) $(if $(MINI_HOLLOW_AGENTS),MINI_HOLLOW_AGENTS=$(MINI_HOLLOW_AGENTS)) tests/bench/run $(TARGET_DIR)/$(2)/bench $(ROWS)

# Runs the tools that are too slow for tests once, at a tiny size, so that they don't break unnoticed.
test-tools: dev docs
	@$(call bench,$(DEV_BIN),debug,100)
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' $(TARGET_DIR)/debug/cluster-chaos --seed 1 --minutes 0.1 --only scaled
	@$(MAKE) --no-print-directory chaos-volumes FAULTS=1
	$(TARGET_DIR)/debug/soak --seeds 0..2
	$(TARGET_DIR)/debug/chaos --seeds 0..2
	$(TARGET_DIR)/debug/scenarios --seeds 0..2
	@$(MAKE) --no-print-directory scenarios-lab LABS=0..1 OPTIONS='--steps 5'
	@$(MAKE) --no-print-directory differential SCRIPTS=0..2
	@$(MAKE) --no-print-directory fuzz SECONDS=1 FUZZ_PROFILE=unoptimised

# Extra tools for tests in a lab: a server and a load generator.
lab-tools: optimised
	$(CARGO) build --profile measure --package load --package tests --bin load --bin probe --bin isolate
	@install -C $(addprefix $(TARGET_DIR)/measure/,load probe isolate) $(DIST_BIN)

# Injects seeded random faults into a lab under constant load. Reports unexpected failures, delays and the seed. SEED=17 MINUTES=1
# ONLY=drained. The program itself is not a release build, which would abort on a panic before it takes the lab down.
chaos: lab-tools
	@tests/setup/packages 'the chaos' $(TEST_PACKAGES)
	$(CARGO) build --package tests --bin cluster-chaos
	@$(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/images/build >/dev/null
	@$(SUDO) env MINI_BIN_DIR=$(DIST_BIN) MINI_CACHE='$(MINI_CACHE)' \
	    $(TARGET_DIR)/debug/cluster-chaos $(if $(SEED),--seed $(SEED)) --minutes $(or $(MINUTES),10) --only '$(ONLY)' $(if $(CITIES),--cities)

# Four seeds in a row give the four databases.
chaos-volumes: dev test-packages images
	@for seed in $(or $(SEED),0 1 2 3); do \
	    $(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' $(TARGET_DIR)/debug/volume-chaos $$seed $(or $(FAULTS),50) || exit 1; \
	done

chaos-https: dev test-packages images
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' $(TARGET_DIR)/debug/https-chaos $(or $(SEED),0) $(or $(MINUTES),30)

# The random operator. Each seed in SIMULATED or LABS gives one script. OPTIONS="--script 'up shop; leave home'" runs that one.
scenarios: scenarios-simulated scenarios-lab

scenarios-simulated: build-packages
	$(CARGO) build --profile measure --package world --bin scenarios
	$(TARGET_DIR)/measure/scenarios --seeds $(or $(SIMULATED),0..2000) --jobs $$(nproc) $(OPTIONS)

# Labs mostly wait, so there are more of them than processors.
scenarios-lab: dev test-packages
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' \
	    $(TARGET_DIR)/debug/lab-scenarios --seeds $(or $(LABS),0..12) --jobs $$((2 * $$(nproc))) $(OPTIONS)

# Each seed in SCRIPTS gives one script. SHRINK=no prints failing scripts whole, which saves minutes.
ifdef PROXIES
differential: build-packages
	@program=$$($(CARGO) test --workspace --test processes --no-run 2>&1 | sed -n 's/.*Executable .*(\(.*\))$$/\1/p') && \
	    $(SUDO) env MINI_CACHE='$(MINI_CACHE)' MINI_PROXY_CASES=$(or $(SCRIPTS),0..2000) $$program --ignored --nocapture differential
else
differential: dev
	@tests/setup/packages 'the comparison with Docker' $(TEST_PACKAGES)
	@$(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/images/build >/dev/null
	@$(SUDO) env MINI_BIN_DIR=$(DEV_BIN) MINI_CACHE='$(MINI_CACHE)' \
	    MINI_DOCKER="$$($(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/setup/docker)" \
	    MINI_COMPOSE="$$($(SUDO) env MINI_CACHE='$(MINI_CACHE)' tests/setup/newest docker-compose)" \
	    $(TARGET_DIR)/debug/differential $(or $(SCRIPTS),0..300) $(if $(API),--api,$(if $(filter no,$(SHRINK)),--no-shrink))
endif

# Prints a line for each failed simulation, with its seed. The same seed always gives the same run. The random tests of services, of
# which `make test` tries about 50 cases each, get CASES.
SEEDS ?= 0..6000

soak: build-packages
	$(CARGO) build --release --package simulation --bin soak --package world --bin chaos
	@status=0; \
	$(TARGET_DIR)/release/soak --seeds $(SEEDS) || status=1; \
	$(TARGET_DIR)/release/chaos --seeds $(SEEDS) || status=1; \
	PROPTEST_CASES=$(or $(CASES),20000) $(CARGO) test --release --quiet --package world || status=1; exit $$status

# One libFuzzer program for each parser of untrusted input. They are compiled as `cargo fuzz --sanitizer none` does it, which needs no nightly
# compiler: each counts which code an input reaches.
FUZZ_TARGETS = $(or $(TARGET),$(basename $(notdir $(wildcard tests/fuzz/src/bin/*.rs))))
FUZZ_PROFILE ?= release
FUZZ_FLAGS := -Cpasses=sancov-module -Clink-dead-code \
    $(addprefix -Cllvm-args=-sanitizer-coverage-,level=4 inline-8bit-counters pc-table trace-compares)

fuzz: build-packages tests/fuzz/Cargo.lock
	@command -v c++ >/dev/null || tests/setup/packages 'fuzzing' g++
	@host=$$(rustc -vV | sed -n 's/^host: //p') && \
	    RUSTFLAGS='$(FUZZ_FLAGS)' $(CARGO) build --profile $(FUZZ_PROFILE) --manifest-path tests/fuzz/Cargo.toml --target $$host \
	        --target-dir $(TARGET_DIR)/fuzz $(FUZZ_TARGETS:%=--bin %) && \
	    $(SUDO) env INPUT='$(INPUT)' tests/fuzz/run $(TARGET_DIR)/fuzz $$host/$(FUZZ_PROFILE) $(or $(SECONDS),60) $(FUZZ_TARGETS)

# Fuzz the same crate versions that we ship.
tests/fuzz/Cargo.lock: Cargo.lock
	@cp Cargo.lock $@

install: optimised
	packaging/stage $(DIST_BIN) $(DESTDIR)$(PREFIX) $(PREFIX)

UNITS := minid.service mini-containers.* mini-jobs.* mini-docker.*

uninstall:
	cd $(DESTDIR)$(PREFIX) && rm -rf $(foreach name,minictl minid minirun mini-ingress mini-docker-api,bin/$(name) share/man/man?/$(name).?.gz) \
	    $(addprefix lib/systemd/*/,$(UNITS)) lib/modules-load.d/mini.conf lib/sysctl.d/60-mini.conf share/doc/mini share/man/man1/minictl-*.1.gz \
	    share/bash-completion/completions/minictl share/zsh/site-functions/_minictl share/fish/vendor_completions.d/minictl.fish

clean:
	$(CARGO) clean
