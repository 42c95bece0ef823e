# `make` alone prints the main targets. Everything real is done by cargo and by the programs themselves.

CARGO ?= cargo
PREFIX ?= /usr/local
# Flags for the programs behind the targets, for example: make chaos ARGS="--duration 30s --writers 4"
ARGS ?=
BUILD := $(or $(CARGO_TARGET_DIR),target)
BIN := $(BUILD)/release
# The programs for this machine. NEW=DIR names ready ones.
NATIVE_BIN = $(or $(NEW),$(BIN))
LINTED := --workspace --all-targets --test as_root --test upgrade --test differential
# The commit of the last release.
RELEASED := 8fc4a52b
# The last release that cannot resume proxied connections, and whose files do not grow with the store.
RELEASE_0_4 := f25cc637
# The last releases that support only feature levels 3, 2 and 1.
LEVEL_3_RELEASE := 475e0c25
LEVEL_2_RELEASE := 0bb8fa36
LEVEL_1_RELEASE := 5d66a8e

.DEFAULT_GOAL := help
.PHONY: help cargo python build test lint check root-test proof bless sim cluster kill-leader demo chaos faults bench bench-compare bench-etcd growth
.PHONY: bench-files bench-capacity failover model bugbank fuzz fulldisk redis-tests redis-differential install uninstall deb clean
.PHONY: healing-test audit lint-js doc package upgrade-test bench-build bench-pairs bench-coordination btrfs-test alerts-test lua-test manual-test
.PHONY: sharding-test bench-collections bench-import queue-tests restart-test etcd-tests etcd-differential browser-test
.PHONY: differential differential-build record bench-stability bench-archive scale-test memory-test chart-test help-all sanitize sanitize-quick
.PHONY: kubernetes-test machine-test compose-test recipes-test recovery-drill bench-upload bench-beside-redis bench-waiters bench-cold eviction-test move-test bench-move

help:
	@echo 'make cluster    run three nodes in this terminal; connect at localhost:9001'
	@echo 'make demo       kill three leaders under load, and look for every acknowledged write'
	@echo 'make build      build the programs in $(BIN)'
	@echo 'make install    copy them to PREFIX=$(PREFIX)'
	@echo 'make test       run the tests; make check adds the lints'
	@echo 'make help-all   list all targets'

help-all:
	@echo 'Run and install:'
	@echo '  build              build the server, the client and the chaos tool (release)'
	@echo '  build-guided       build the server twice more, for profile-guided optimisation; deb and dist do so if llvm-profdata is there'
	@echo '  cluster            three nodes in this terminal, clients at localhost:9001 to 9003; ARGS=--etcd adds etcd at 11001 to 11003'
	@echo '  kill-leader        kill -9 the leader of the running cluster'
	@echo '  demo               unattended: a cluster, three killed leaders, the verdict'
	@echo '  install            copy programs, man pages and completions to PREFIX=$(PREFIX); make uninstall removes them'
	@echo '  deb                build packages for Debian and Ubuntu; needs cargo-deb'
	@echo '  dist               build archives and Debian packages for x86-64 and aarch64; see docs/contributing/packaging.md'
	@echo '  build-arm          build the programs for aarch64; needs a cross compiler'
	@echo '  package            pack the three crates, and build each from its package'
	@echo '  doc                build the documentation of the code; warnings are errors'
	@echo '  clean              remove what was built; the data of make cluster stays in data/'
	@echo
	@echo 'Test:'
	@echo '  check              format, lints and all tests; with STRICT=1 warnings are errors, as in CI'
	@echo '  test               run all tests; ONLY=word runs those with this word in their name, IN=lib|cluster|... builds only that target;'
	@echo '                     ONLY builds incrementally and without optimisation; INCREMENTAL=1 incrementally and with it'
	@echo '  lint               only the format and the lints'
	@echo '  lint-js            lint the JavaScript of the status page; downloads Biome from conda-forge'
	@echo '  audit              check the dependencies for security advisories; needs the network'
	@echo '  proof              make test, differential and healing-test; the long tests try all their cases instead of a sample'
	@echo '  release-check      every long check that has not passed for this commit; ARGS=--list only reports, MINUTES=n bounds the time'
	@echo '  sanitize           the tests of C and unsafe code under AddressSanitizer, with SCRIPTS=1000 generated Lua scripts'
	@echo '  sanitize-quick     a sample of those tests under valgrind, without another build'
	@echo '  root-test          the tests that need root'
	@echo '  upgrade-test       build the releases 0.1.0 to 0.5.0; from each, upgrade a loaded cluster node by node, and back'
	@echo '  manual-test        run all examples of the README and of getting started; needs redis-cli, and downloads redis-py with pip'
	@echo '  browser-test       check the data browser in Chromium, up to a million keys (ARGS="--keys N"); needs chromium and chromedriver'
	@echo '  fulldisk           fill the disks of three nodes, on small file systems of their own: as root, or where user namespaces are allowed'
	@echo '  memory-test        fill clusters in cgroups of 256 MiB and 1 GiB, then merge, back up, replace and restart; needs root'
	@echo '  memory-crowd       the last part of memory-test: 300 clients send every command to small nodes; ARGS=--help lists the filters'
	@echo '  memory-audit       one client sends every command, and the nodes check their grants; ARGS=--all tries all shapes'
	@echo '  memory-connections as many connections as a full node admits, in each state; needs root; ARGS=--help lists the filters'
	@echo '  memory-counts      watches, subscriptions, leases, sessions and members at their limits, on a full node; needs root'
	@echo '  memory-sizes       the largest script, request, reply and index in 256 MiB, against the last release (or OLD=DIR)'
	@echo '  eviction-test      overfill memory and disks with a cache, beside queues and locks; needs root, npm and Ruby'
	@echo '  arm-test           run the programs for aarch64 in an emulator, alone and in a mixed cluster; needs qemu-user'
	@echo '  btrfs-test         fill a btrfs disk under a node; needs root and btrfs-progs'
	@echo '  alerts-test        test the alert rules; needs promtool'
	@echo '  troubleshooting-test  produce each lasting failure, and look for it in status and the alerts; needs promtool'
	@echo '  bless              record the transcripts of the Raft scripts and the valid fuzz inputs again; read the diff before you commit'
	@echo
	@echo 'Inject faults:'
	@echo '  chaos              loop writes on the running cluster until Ctrl-C, then verify'
	@echo '  faults             break a cluster of its own in every way for 30 s, then check the history; report in target/faults.html;'
	@echo '                     with MIXED=1, each start of a node or proxy gets this version or the last release (or OLD=DIR)'
	@echo '  healing-test       break 3 and 5 nodes whose disks stay 60 % full: as root, or where user namespaces are allowed'
	@echo '  failover           kill the leader of a cluster of its own 50 times; ARGS="--how pause" silences it'
	@echo '  sim                simulate clusters with faults: KIND=all MINUTES=5 tries every kind of seeds, from a random seed on;'
	@echo '                     KIND=name FIRST=0 SEEDS=100000 tries these seeds of one kind; see docs/contributing/testing.md'
	@echo '  model              visit every state of the Raft core within the large bounds, up to STATES=$(STATES) of each set'
	@echo '  fuzz               fuzz TARGET=$(TARGET) for SECONDS=$(or $(SECONDS),60), with AddressSanitizer; TARGET=all takes one after another'
	@echo '  bugbank            inject known bugs and show which test catches each'
	@echo
	@echo 'Test with other programs:'
	@echo '  differential       compare with Redis 7.2 and 8.8 and etcd 3.4, from SEED=100, and check the recordings of their replies'
	@echo '  redis-differential compare a cluster with Redis 7.2 and 8.8: ROUNDS=30 times COMMANDS=20000 random commands, from SEED'
	@echo '  etcd-differential  compare a cluster with etcd 3.4: ROUNDS=100 times 250 random calls, from SEED'
	@echo '  lua-test           compare the recorded Lua replies with redis-server 7.2; ARGS=--write records them again'
	@echo '  record             record the replies of Redis and etcd in tests/commands again; read the diff before you commit'
	@echo '  redis-tests        run the tests of redis-py, or with PART=libraries those for Java and Go; downloads them'
	@echo '  queue-tests        run job queues, counters and kube-apiserver through 100 changes of leader; ARGS=--help lists more parts;'
	@echo '                     downloads them with npm and pip, and from conda-forge'
	@echo '  restart-test       run Redis libraries, job queues and a gRPC client through 30 restarts behind HAProxy and of the proxy,'
	@echo '                     and cut workers off: fifteen minutes; needs haproxy, and downloads the rest; ARGS=--help lists more parts'
	@echo '  ray-test           run the control service of Ray through the proxy, and kill each node; downloads Ray with pip'
	@echo '  etcd-tests         run etcdctl and kube-apiserver, or with PART=libraries the libraries for Java and Go; downloads them'
	@echo '  move-test          move Redis and etcd in and back, with faults and under BullMQ, Sidekiq and kube-apiserver; needs etcd and Sidekiq'
	@echo '  scale-test         very large commands and replies against Redis and etcd, with killed leaders and power cuts: twelve minutes;'
	@echo '                     ARGS=--help lists the parts'
	@echo '  chart-test         lint and render the Helm chart; downloads Helm from conda-forge'
	@echo '  kubernetes-test    run the image, the chart and the manifests on a real kubelet; needs root, Debian 12 and cgroups v1'
	@echo '  machine-test       follow the manual with the package, systemd, Docker and Compose; needs root and Debian; ARGS=--help lists the parts'
	@echo '  compose-test       only the parts of machine-test for Docker and Compose'
	@echo '  recipes-test       run the recipes of the manual that delete or overwrite; needs rclone, openssl, Redis, etcd and kubeadm'
	@echo '  recovery-drill     lose two nodes and then the site, and recover as the manual says; needs rclone and SeaweedFS'
	@echo '  sharding-test      run the recipes for several clusters; needs nutcracker and Sidekiq, and downloads kube-apiserver'
	@echo
	@echo 'Measure:'
	@echo '  bench              the standard table on a scratch cluster, beside the limits of this machine: RUNS=$(RUNS), some minutes;'
	@echo '                     with ARGS one measurement: make bench ARGS="--workload get --connections 16"'
	@echo '  bench-compare      ApexKV against Redis, Redis with two replicas, etcd, and the programs in OLD=DIR if given: seven minutes'
	@echo '  bench-beside-redis compare with Redis 8, alone and with the same durability; downloads it from conda-forge'
	@echo '  bench-proxy        the proxy against HAProxy and a follower, its pause at a failover, and its memory: three minutes'
	@echo '  bench-clusters     the writes of one cluster and of three, on disks of limited bandwidth: three minutes'
	@echo '  bench-commands     the processor time of common commands, on one node and on Redis 8: two minutes'
	@echo '  bench-waiters      the cost of idle consumers, a burst of jobs and empty polls, against the last release'
	@echo '  bench-cold         reads outside the page cache, against the last release; ARGS="--only limited" needs root'
	@echo '  bench-pairs        this build against the last release (or OLD=DIR), Redis and itself, in pairs: half a minute a row'
	@echo '  bench-etcd         the etcd API against etcd: Put, Range, lists, and failover under kube-apiserver: four minutes'
	@echo '  bench-coordination watches and locks against etcd; the cost of idle watches and exactly-once writes: two minutes'
	@echo '  bench-collections  speed and memory of lists and sorted sets against Redis, up to ten million elements: ten minutes'
	@echo '  bench-import       import against redis-cli --pipe, and its memory with one and ten million keys: three minutes'
	@echo '  bench-move         the pause of writes while a Redis with a million keys moves in and back: four minutes'
	@echo '  bench-archive      SET beside a continuous backup; restores of one and ten million changes: five minutes'
	@echo '  bench-upload       a lone upload of 64 MiB over a slow link, beside the last release; needs /dev/net/tun'
	@echo '  bench-capacity     20 million keys on three nodes, and 150 million on one: memory, restarts; needs 24 GiB of memory, 20 GB of disk'
	@echo '  bench-files        20 GiB in segments of 1 MiB on one small node: files and garbage level off; needs 40 GB of disk'
	@echo '  bench-stability    new terms and failed writes beside 24 busy loops, and with 1,000 connections: eleven minutes'
	@echo '  growth             throughput as keys, connections and values grow, on scratch clusters: RUNS=$(RUNS) of SECONDS=$(or $(SECONDS),3)'
	@echo '                     for each point, some six minutes; KEYS_MAX=10000000 adds ten million keys, ARGS="--plot FILE.svg" a plot'
	@echo
	@echo 'ARGS passes flags on: make chaos ARGS="--duration 30s --writers 4"'

cargo:
	@command -v $(CARGO) >/dev/null || { echo 'make: there is no cargo here: install the Rust toolchain from https://rustup.rs,' \
	'open a new terminal (or run `. ~/.cargo/env`), and try again' >&2; exit 1; }
	@test -f Cargo.toml || { echo 'make: this works in the folder of the source only:' \
	'make -C $(dir $(firstword $(MAKEFILE_LIST))) $(MAKECMDGOALS)' >&2; exit 1; }

build: cargo
	@$(CARGO) build --release --bins

# With the programs that only the benchmarks need.
bench-build: cargo
	@$(CARGO) build --release --workspace --bins

# It replaces the server in $(BIN), until the next `make build` or `make install`.
# `rustup component add llvm-tools` brings llvm-profdata.
PROFDATA ?= $(wildcard $(shell rustc --print target-libdir)/../bin/llvm-profdata)
.PHONY: build-guided
build-guided: python $(if $(NEW),,bench-build)
	@test -n '$(PROFDATA)' || { echo 'make: this needs llvm-profdata: rustup component add llvm-tools, or set PROFDATA' >&2; exit 1; }
	@CARGO='$(CARGO)' python3 -B tests/bench/guided.py --new $(or $(NEW),$(BIN)) --server $(BIN)/apexkv --profdata '$(PROFDATA)' \
	--scratch-in $(SCRATCH)

HAS_PYTHON := python3 -c 'import sys; sys.exit(sys.version_info < (3, 14))' 2>/dev/null
python:
	@$(HAS_PYTHON) || { echo 'make: this needs python3, 3.14 or later' >&2; exit 1; }

# A first build of the tests is much quicker without the means for a quick second one. tests/builds.py has the incremental builds.
TESTING := test sim lint doc bless fulldisk root-test upgrade-test sanitize-quick troubleshooting-test
TESTING += differential-build differential redis-differential etcd-differential record
$(TESTING): export CARGO_INCREMENTAL ?= $(if $(filter 1,$(INCREMENTAL)),1,0)
$(TESTING): export CARGO_PROFILE_DEV_CODEGEN_UNITS ?= 2
$(TESTING): export CARGO_PROFILE_DEV_DEBUG ?= false
$(TESTING): export RUSTC_WORKSPACE_WRAPPER ?= $(CURDIR)/tests/quick-rustc

test: cargo python
	@CARGO='$(CARGO)' python3 -B tests/runner.py $(IN) $(ONLY:%=--only %)

# Each release of Rust brings new lints, which must not fail a user's check. CI sets STRICT.
ifdef STRICT
lint: cargo
	$(CARGO) fmt --all --check
	$(CARGO) clippy $(LINTED) -- -D warnings
	$(CARGO) check --quiet -p apexkv-client --no-default-features
else
lint: cargo
	@if $(CARGO) fmt --version >/dev/null 2>&1; then $(CARGO) fmt --all --check || echo 'make: run cargo fmt --all' >&2; \
	else echo 'make: the format is not checked, because rustfmt is not installed' >&2; fi
	@if $(CARGO) clippy --version >/dev/null 2>&1; then $(CARGO) clippy $(LINTED) -- --cap-lints warn; \
	else echo 'make: the lints are not checked, because clippy is not installed' >&2; fi
endif

# The server joins the two scripts in the same way.
lint-js:
	@biome=$(or $(BIOME),$$($(LOCATE) biome)) && mkdir -p $(BUILD)/lint-js && cp .ci/biome.json $(BUILD)/lint-js && \
	sed -e '1,/<script>/s/.*//' -e '/<\/script>/,$$d' src/admin/page.html | cat - src/admin/browse/page.js >$(BUILD)/lint-js/page.js && \
	cd $(BUILD)/lint-js && "$$biome" lint --error-on-warnings page.js

# cargo-audit passes if its database is empty.
ADVISORIES ?= $(BUILD)/advisory-db
audit:
	@audit=$(or $(CARGO_AUDIT),$$($(LOCATE) cargo-audit)) && "$$audit" audit --db '$(ADVISORIES)' --deny unsound $(ARGS)
	@ls '$(ADVISORIES)'/crates/*/RUSTSEC-*.md >/dev/null 2>&1 || { echo 'make: nothing was checked, because $(ADVISORIES) has no' \
	'advisories; set ADVISORIES to a clone of https://github.com/RustSec/advisory-db' >&2; exit 1; }

check: lint
	@$(MAKE) --no-print-directory test

proof: cargo
	@APEXKV_THOROUGH=1 CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=true $(MAKE) --no-print-directory test differential healing-test \
	SEED=$(or $(SEED),$$(date +%s))

.PHONY: release-check
release-check: python
	@python3 -BS tests/release/release_check.py --folder $(BUILD)/release-check $(MINUTES:%=--minutes %) $(EXTRA:%=--extra %) $(ARGS)

root-test: cargo
	$(CARGO) test --workspace --test as_root

doc: cargo
	RUSTDOCFLAGS='-D warnings' $(CARGO) doc --workspace --no-deps

package: cargo
	$(CARGO) package --locked -p apexkv-client -p apexkv -p apexkv-chaos $(ARGS)

# Upgrades from the commit $(1), whose feature level is $(2). $(3) names further tests.
UPGRADE = old=$$(CARGO='$(CARGO)' tests/upgrade/build-release.sh $(1) $(BUILD)/releases) && \
	APEXKV_OLD=$$old APEXKV_OLD_LEVEL=$(2) $(CARGO) test --workspace --test upgrade -- upgraded $(3) --nocapture --test-threads 1
upgrade-test: cargo
	$(CARGO) build --workspace --bins
	$(call UPGRADE,$(RELEASED),4,mixed_proxies:: mixed_sharing::)
	$(call UPGRADE,$(RELEASE_0_4),4,proxy:: large::)
	$(call UPGRADE,$(LEVEL_3_RELEASE),3)
	$(call UPGRADE,$(LEVEL_2_RELEASE),2)
	$(call UPGRADE,$(LEVEL_1_RELEASE),1)

bless: cargo
	APEXKV_BLESS=1 $(CARGO) test --test raft scripts
	APEXKV_BLESS=1 $(CARGO) test --lib --test fuzz valid_inputs

sim: KIND = $(if $(READ_LEASES),no_read_lease,$(if $(CHANGES),no_change,$(if $(PIPELINES),no_pipeline,$(if $(LARGE),no_large_entry,$(if $(SCARCE),no_shortage,no_seed)))))
sim: cargo python
	@CARGO='$(CARGO)' python3 -B tests/simulate.py '$(KIND)' $(FIRST:%=--first %) $(SEEDS:%=--seeds %) $(MINUTES:%=--minutes %)

cluster: $(if $(NEW),,build)
	@$(NATIVE_BIN)/apexkv-chaos cluster $(ARGS)

kill-leader: $(if $(NEW),,build)
	@$(NATIVE_BIN)/apexkv-chaos kill-leader $(ARGS)

demo: $(if $(NEW),,build)
	@$(NATIVE_BIN)/apexkv-chaos demo $(ARGS)

chaos: $(if $(NEW),,build)
	@$(NATIVE_BIN)/apexkv-chaos $(ARGS)

USE_EITHER_RELEASE = old=$(or $(abspath $(OLD)),$$($(BUILD_RELEASED))) && \
	OLD_PROGRAMS=$$old NEW_PROGRAMS=$(abspath $(NATIVE_BIN)) APEXKV_SERVER=tests/upgrade/either-release.sh
faults: $(if $(NEW),,build)
	@mkdir -p $(BUILD)
	@$(if $(MIXED),$(USE_EITHER_RELEASE)) \
	$(NATIVE_BIN)/apexkv-chaos run --faults all --report $(BUILD)/faults.html $(SEED:%=--seed %) $(ARGS)

# On a real disk: the system's folder for temporary files is often memory, where a sync costs nothing.
SCRATCH ?= target
RUNS ?= 3
ifneq ($(strip $(ARGS)),)
bench: $(if $(NEW),,build)
	@$(NATIVE_BIN)/apexkv-chaos with-cluster --scratch-in $(SCRATCH) -- $(NATIVE_BIN)/apexkv-client bench $(ARGS)
else
bench: python $(if $(NEW),,bench-build)
	@python3 -B tests/bench/table.py --bin $(NATIVE_BIN) --scratch-in $(SCRATCH) --runs $(RUNS)
endif

BUILD_RELEASED = CARGO='$(CARGO)' tests/upgrade/build-release.sh $(RELEASED) $(BUILD)/releases optimised
PAIRS = --new $(or $(NEW),$(BIN)) --load $(or $(NEW),$(BIN))/load --scratch-in $(SCRATCH)
bench-pairs: $(if $(NEW),,bench-build)
	@old=$(or $(OLD),$$($(BUILD_RELEASED))) && $(USE_REDIS) \
	python3 -B tests/bench/pairs.py $(PAIRS) --old "$$old" $(ARGS)

.PHONY: bullmq
bullmq:
	@command -v npm >/dev/null || { echo 'make: BullMQ needs Node.js and npm' >&2; exit 1; }
	@mkdir -p $(BUILD)/queues && cp tests/external/queues/package.json $(BUILD)/queues && \
	npm install --prefix $(BUILD)/queues --silent --ignore-scripts --no-audit --no-fund

bench-beside-redis: $(if $(NEW),,bench-build) bullmq
	@redis=$(or $(REDIS_8_SERVER),$(REDIS_SERVER),$$($(LOCATE) redis-8)) && PATH=$$(dirname "$$redis"):$$PATH NODE_PATH=$(abspath $(BUILD))/queues/node_modules \
	python3 -B tests/bench/beside_redis.py $(PAIRS) $(ARGS)

.PHONY: bench-proxy
bench-proxy: $(if $(NEW),,build) bullmq
	@NODE_PATH=$(abspath $(BUILD))/queues/node_modules PYTHONPATH=tests/external/queues \
	python3 -B tests/bench/through_proxy.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

.PHONY: bench-clusters
bench-clusters: $(if $(NEW),,build)
	@python3 -B tests/bench/several_clusters.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

.PHONY: bench-commands
bench-commands: $(if $(NEW),,build)
	@redis=$(or $(REDIS_8_SERVER),$$($(LOCATE) redis-8)) && PATH=$$(dirname "$$redis"):$$PATH \
	python3 -B tests/bench/command_costs.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

bench-waiters: $(if $(NEW),,build)
	@old=$(or $(OLD),$$($(BUILD_RELEASED))) && \
	python3 -B tests/bench/waiters.py --new $(or $(NEW),$(BIN)) --old "$$old" --scratch-in $(SCRATCH) $(ARGS)

bench-cold: $(if $(NEW),,build)
	@old=$(or $(OLD),$$($(BUILD_RELEASED))) && \
	python3 -B tests/bench/cold_data.py --new $(or $(NEW),$(BIN)) --old "$$old" --scratch-in $(SCRATCH) $(ARGS)

# The etcd server, and where the source of its Go client is installed.
ETCD ?= etcd
ETCD_GOPATH ?= /usr/share/gocode
$(BUILD)/etcd-load: $(wildcard tests/bench/etcd-load/*.go)
	@command -v go >/dev/null && test -d $(ETCD_GOPATH)/src/go.etcd.io/etcd/clientv3 || { echo 'make: this needs etcd, Go and the Go client of' \
	'etcd 3.4. On Debian 12: apt-get install etcd-server golang-etcd-server-dev; elsewhere set ETCD and ETCD_GOPATH' >&2; exit 1; }
	GOPATH=$(ETCD_GOPATH) GO111MODULE=off go build -o $@ $^

# NEW=DIR measures the programs in that folder, and builds none.
COMPARISON = --new $(or $(NEW),$(BIN)) --etcd $(ETCD) --etcd-load $(BUILD)/etcd-load --scratch-in $(SCRATCH) --out $(BUILD)
# Its names in release 0.1.0.
.PHONY: bench-peers bench-redis
bench-peers bench-redis: bench-compare

bench-compare: $(if $(NEW),,build) $(if $(findstring --without etcd,$(ARGS)),,$(BUILD)/etcd-load)
	@python3 -B tests/bench/compare.py $(COMPARISON) $(if $(OLD),--old $(OLD)) $(ARGS)

# ETCDCTL, KUBE_APISERVER, REDIS_SERVER and REDIS_8_SERVER may name existing programs.
LOCATE := tests/external/etcd/locate.sh $(BUILD)/etcd-tools
FIND_APISERVER = apiserver=$(or $(KUBE_APISERVER),$$($(LOCATE) kube-apiserver))
USE_REDIS = redis=$(or $(REDIS_SERVER),$$($(LOCATE) redis-server)) && PATH=$$(dirname "$$redis"):$$PATH
bench-etcd: $(if $(NEW),,build) $(BUILD)/etcd-load
	@$(FIND_APISERVER) && python3 -B tests/bench/compare_etcd.py $(COMPARISON) --kube-apiserver "$$apiserver" $(ARGS)

# redis-tests and etcd-tests have two parts each. The libraries need Go and a JDK, and run only with PART=libraries.
IN_PART = case '$(PART)' in '' | $(1)) ;; libraries) exit 0 ;; *) echo 'make: PART is $(1) or libraries' >&2; exit 2 ;; esac;
IN_LIBRARIES = test '$(PART)' = libraries || exit 0;
LIBRARIES = PYTHONPATH=tests/bench:tests/external/queues python3 -B tests/external/libraries/libraries.py \
	--bin $(or $(NEW),$(BIN)) --build $(BUILD)/libraries --scratch-in $(SCRATCH)
etcd-tests: $(if $(NEW),,build)
	@$(call IN_PART,etcdctl) $(FIND_APISERVER) && etcdctl=$(or $(ETCDCTL),$$($(LOCATE) etcdctl)) && PYTHONPATH=tests/bench python3 -B tests/external/etcd/check.py \
	--bin $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) --etcdctl "$$etcdctl" --kube-apiserver "$$apiserver" $(ARGS)
	@$(IN_LIBRARIES) $(LIBRARIES) --reference $(ETCD) --family etcd $(ARGS)

# HELM may name an existing program.
chart-test:
	@helm=$(or $(HELM),$$($(LOCATE) helm)) && \
	PYTHONPATH=tests/bench:tests/external/etcd python3 -B tests/external/deploy/chart.py --helm "$$helm" $(ARGS)

KUBERNETES_TOOLS ?= $(BUILD)/kubernetes
kubernetes-test: $(if $(NEW),,build)
	@tests/external/kubernetes/install.sh $(KUBERNETES_TOOLS)
	@old=$(or $(OLD),$$($(BUILD_RELEASED))) && \
	PYTHONPATH=tests/bench tests/external/kubernetes/isolate.sh $(KUBERNETES_TOOLS) $(or $(NEW),$(BIN)) \
	python3 -B tests/external/kubernetes/scenarios.py --bin $(or $(NEW),$(BIN)) --old "$$old" --released $(RELEASED) $(ARGS)

browser-test: $(if $(NEW),,build)
	@PYTHONPATH=tests/bench python3 -B tests/external/browser/browse.py --bin $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

bench-coordination: $(BUILD)/etcd-load $(if $(NEW),,bench-build)
	@python3 -B tests/bench/coordination.py $(PAIRS) --etcd $(ETCD) --etcd-load $(BUILD)/etcd-load $(ARGS)

bench-collections: $(if $(NEW),,bench-build)
	@python3 -B tests/bench/lists_and_sets.py $(PAIRS) $(ARGS)

bench-import: $(if $(NEW),,build)
	@python3 -B tests/bench/transfer.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

bench-move: $(if $(NEW),,build)
	@$(USE_REDIS) python3 -B tests/bench/move_pause.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

bench-archive: $(if $(NEW),,build)
	@python3 -B tests/bench/archive.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

bench-capacity: $(if $(NEW),,build)
	@python3 -B tests/bench/capacity.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

bench-files: $(if $(NEW),,build)
	@python3 -B tests/bench/many_files.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

bench-stability: $(if $(NEW),,build)
	@python3 -B tests/bench/stability.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

# Up to so many keys.
KEYS_MAX ?= 1000000
growth: python $(if $(NEW),,build)
	@python3 -B tests/bench/growth.py --bin $(NATIVE_BIN) --scratch-in $(SCRATCH) --runs $(RUNS) --seconds $(or $(SECONDS),3) \
	--keys-max $(KEYS_MAX) $(ARGS)

failover: $(if $(NEW),,build)
	@$(NATIVE_BIN)/apexkv-chaos failover --scratch-in $(SCRATCH) $(ARGS)

# About 400 bytes of memory for each state of the largest set.
STATES ?= 10000000
model: cargo
	@APEXKV_MODEL=full APEXKV_MODEL_STATES=$(STATES) $(CARGO) test --release -p apexkv --test model -- --nocapture

# What is found goes to $(FUZZ_DIR)/found, the inputs collected on the way to $(FUZZ_DIR)/corpus; the corpus under tests/fuzz stays as it is.
# Allocations beyond 64 MiB at once (384 MiB for whole commands), and inputs that take longer than 10 s, count as failures too.
# In the target `commands`, the server outlives each input; what its threads hold may look like a leak.
TARGET ?= all
FUZZ_DIR := $(abspath $(or $(CARGO_TARGET_DIR),target))/fuzz
FUZZ_TARGETS := $(sort $(notdir $(wildcard tests/fuzz/corpus/*)))
SANITIZED_CARGO = CARGO='$(CARGO)' tests/sanitize/cargo.sh
COVERAGE := -Cpasses=sancov-module $(addprefix -Cllvm-args=-sanitizer-coverage-,level=4 inline-8bit-counters pc-table trace-compares)
fuzz: cargo
	@for target in $(if $(filter all,$(TARGET)),$(FUZZ_TARGETS),$(TARGET)); do \
	test -d tests/fuzz/corpus/$$target || { echo 'make: TARGET is all, or some of: $(FUZZ_TARGETS)' >&2; exit 1; }; \
	mkdir -p $(FUZZ_DIR)/corpus/$$target $(FUZZ_DIR)/found/$$target && \
	APEXKV_FUZZ_TARGET=$$target RUSTFLAGS='--cfg fuzzing $(COVERAGE)' ASAN_OPTIONS=detect_leaks=1:leak_check_at_exit=0 \
	$(SANITIZED_CARGO) run --manifest-path tests/fuzz/Cargo.toml --target-dir $(FUZZ_DIR)/build -- \
	$(or $(INPUT),$(FUZZ_DIR)/corpus/$$target tests/fuzz/corpus/$$target) -max_total_time=$(or $(SECONDS),60) -max_len=8192 -timeout=10 \
	$$([ $$target = commands ] && echo -malloc_limit_mb=384 -detect_leaks=0 || echo -malloc_limit_mb=64) \
	-print_funcs=0 -artifact_prefix=$(FUZZ_DIR)/found/$$target/ $(ARGS) || exit 1; done

# The tests that reach C or unsafe code. They use the system's allocator, in which a sanitizer sees each block.
SANITIZED_TESTS := lua:: script etcd::transport etcd::fuzzing fuzz_internal storage::disk runtime::
sanitize: cargo
	APEXKV_TEST_LUA_STRESS=1 APEXKV_SCRIPTS=$(or $(SCRIPTS),1000) CARGO_PROFILE_DEV_OPT_LEVEL=0 $(SANITIZED_CARGO) test -p apexkv \
	--target-dir $(BUILD)/sanitize --no-fail-fast --lib --test client_port -- $(or $(ONLY),$(SANITIZED_TESTS))

# It runs the program that `make test` builds. Optimised code gives false reports of uninitialised values.
VALGRIND := valgrind --quiet --error-exitcode=1 --exit-on-first-error=yes --undef-value-errors=no --fair-sched=yes
QUICKLY_SANITIZED_TESTS := lua::tests::stress etcd::transport::tests::grpc storage::disk::mapping --skip finalizers
sanitize-quick: cargo
	@command -v valgrind >/dev/null || { echo 'make: this needs valgrind; make sanitize does not' >&2; exit 1; }
	APEXKV_SCRIPTS=$(or $(SCRIPTS),30) $(CARGO) test --workspace --lib --config 'target."cfg(unix)".runner="$(VALGRIND)"' -- \
	--quiet --test-threads 1 $(or $(ONLY),$(QUICKLY_SANITIZED_TESTS))

# In a namespace of its own even as root, so that no mount outlives it.
fulldisk: cargo
	$(CARGO) build --workspace --bins
	@APEXKV_SMALL_DISKS=mounted unshare $(if $(filter 0,$(shell id -u)),,--map-root-user) --mount \
	$(CARGO) test --workspace --test cluster full_disk $(ARGS)

# It uses the programs that `make proof` has built anyway, or those in NEW=DIR. In a debug build, every second node has responders.
healing-test: $(if $(NEW),,differential-build)
	@for nodes in 3 5; do APEXKV_TEST_RESPONDERS=1 unshare $(if $(filter 0,$(shell id -u)),,--map-root-user) --mount \
	$(or $(NEW),$(BUILD)/debug)/apexkv-chaos run --small-disks --nodes $$nodes --faults all --rate 200 --duration 1m \
	--scratch-in $(SCRATCH) $(SEED:%=--seed %) $(ARGS) || exit 1; done

sharding-test: $(if $(NEW),,build)
	@$(FIND_APISERVER) && PATH=$$(dirname "$$apiserver"):$$PATH PYTHONPATH=tests/bench \
	python3 -B tests/external/sharding/sharding.py --bin $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

# DEB may name an existing package.
MACHINES ?= $(BUILD)/machines
machine-test: $(if $(NEW),,build) $(if $(DEB),,deb)
	@python3 -B tests/external/machine/machine_test.py --bin $(or $(NEW),$(BIN)) --machines $(MACHINES) \
	--deb $(or $(DEB),$$(ls -t $(BUILD)/debian/apexkv_*_amd64.deb | head -1)) $(ARGS)

# These parts do not read the package.
compose-test:
	@$(MAKE) --no-print-directory machine-test DEB=/dev/null ARGS='--part docker compose'

recipes-test: $(if $(NEW),,build)
	@PYTHONPATH=tests/bench python3 -B tests/external/deploy/recipes.py --bin $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

# Runs a command in a network namespace that has only loopback.
ON_LOOPBACK = unshare $(if $(filter 0,$(shell id -u)),,--map-root-user) --net sh -c 'ip link set lo up && exec "$$@"' sh
bench-upload: $(if $(NEW),,build)
	@old=$(or $(OLD),$$($(BUILD_RELEASED))) && $(ON_LOOPBACK) \
	python3 -B tests/bench/slow_upload.py --old "$$old" --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

recovery-drill: $(if $(NEW),,build) bullmq
	@NODE_PATH=$(abspath $(BUILD))/queues/node_modules PYTHONPATH=tests/bench $(ON_LOOPBACK) \
	python3 -B tests/external/deploy/drill.py --bin $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

alerts-test:
	promtool check rules src/deploy/alerts.yaml src/deploy/proxy-alerts.yaml
	promtool test rules tests/external/deploy/alerts.yaml

.PHONY: troubleshooting-test
troubleshooting-test:
	$(if $(NEW),,$(CARGO) build --workspace --bins)
	@PYTHONPATH=tests/bench unshare $(if $(filter 0,$(shell id -u)),,--map-root-user) --mount \
	python3 -B tests/external/troubleshooting/troubleshooting.py --bin $(or $(NEW),$(BUILD)/debug) --scratch-in $(SCRATCH) $(ARGS)

lua-test:
	$(USE_REDIS) tests/client_port/record_lua.py $(ARGS)

btrfs-test: $(if $(NEW),,build)
	@unshare --mount tests/external/btrfs.sh $(NATIVE_BIN)

redis-tests: $(if $(NEW),,build)
	@$(call IN_PART,redis-py) tests/external/redis-py.sh $(abspath $(NATIVE_BIN))/apexkv $(abspath $(BUILD))/redis-py $(ARGS)
	@$(IN_LIBRARIES) redis=$(or $(REDIS_8_SERVER),$$($(LOCATE) redis-8)) && $(LIBRARIES) --reference "$$redis" --family redis $(ARGS)

# The imports need the client, which `cargo test --test` does not build.
USE_BOTH_REDIS = newer=$(or $(REDIS_8_SERVER),$$($(LOCATE) redis-8)) && $(USE_REDIS) REDIS_8_SERVER=$$newer
DIFFERENTIAL = $(CARGO) test --workspace --test differential --
differential-build: cargo
	$(CARGO) build --workspace --bins --test differential

differential: differential-build
	$(USE_BOTH_REDIS) APEXKV_SEED=$(or $(SEED),100) $(DIFFERENTIAL)

record: differential-build
	$(USE_BOTH_REDIS) APEXKV_BLESS=1 $(DIFFERENTIAL) recording imports::

redis-differential: differential-build
	$(USE_BOTH_REDIS) APEXKV_SEED=$(SEED) APEXKV_ROUNDS=$(or $(ROUNDS),30) APEXKV_COMMANDS=$(or $(COMMANDS),20000) $(DIFFERENTIAL) --nocapture --skip etcd

etcd-differential: differential-build
	APEXKV_SEED=$(SEED) APEXKV_ROUNDS=$(or $(ROUNDS),100) $(DIFFERENTIAL) --nocapture etcd

# QUEUE_NODE_MODULES, QUEUE_PYTHON and KUBE_APISERVER may name existing installations.
# The part `backlog-upgrade` needs the last release, or the programs in OLD=DIR.
queue-tests: $(if $(NEW),,build)
	@old=$(if $(findstring backlog-upgrade,$(ARGS)),$(or $(OLD),$$($(BUILD_RELEASED)))) || exit 1; \
	$(FIND_APISERVER); tests/external/queues/run.sh $(BUILD)/queues --server $(or $(NEW),$(BIN))/apexkv $${old:+--old "$$old"} \
	--kube-apiserver "$$apiserver" --scratch-in $(SCRATCH) $(ARGS)

move-test: $(if $(NEW),,build) bullmq
	@$(FIND_APISERVER) && etcdctl=$(or $(ETCDCTL),$$($(LOCATE) etcdctl)) && \
	valkey=$(or $(VALKEY_SERVER),$$($(LOCATE) valkey-server)) && $(USE_BOTH_REDIS) \
	NODE_PATH=$(abspath $(BUILD))/queues/node_modules PYTHONPATH=tests/bench:tests/external/queues \
	python3 -B tests/external/moving/moving.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) --redis-8 "$$newer" \
	--valkey "$$valkey" --etcd $(ETCD) --etcdctl "$$etcdctl" --kube-apiserver "$$apiserver" $(ARGS)

restart-test: $(if $(NEW),,build)
	@$(if $(filter redis-restarts redis-kills partitions,$(ARGS)),$(USE_REDIS)) tests/external/queues/run.sh $(BUILD)/queues \
	--server $(or $(NEW),$(BIN))/apexkv --scratch-in $(SCRATCH) --part restarts proxy-stops cut-off $(ARGS)

# Ray has no build for Python 3.15, so .python-version names 3.14.
.PHONY: ray-test
ray-test: $(if $(NEW),,build)
	@test -x $(BUILD)/ray/bin/pip || python$$(cat .python-version) -m venv $(BUILD)/ray
	@$(BUILD)/ray/bin/pip install --quiet --disable-pip-version-check --requirement tests/external/ray/requirements.txt
	@PYTHONPATH=tests/bench:tests/external/queues unshare $(if $(filter 0,$(shell id -u)),,--map-root-user) --net --pid --kill-child --mount-proc \
	$(BUILD)/ray/bin/python -B tests/external/ray/control_service.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

# Only the part `backup` needs the last release, or the programs in OLD=DIR.
SCALE_BACKS_UP = $(if $(filter --part% --help,$(ARGS)),$(findstring backup,$(ARGS)),yes)
scale-test: $(if $(NEW),,build)
	@old=$(or $(OLD),$(if $(SCALE_BACKS_UP),$$($(BUILD_RELEASED)))) && $(USE_REDIS) PYTHONPATH=tests/bench:tests/external/queues \
	python3 -B tests/external/scale/scale.py --new $(or $(NEW),$(BIN)) $${old:+--old "$$old"} --etcd $(ETCD) --scratch-in $(SCRATCH) $(ARGS)

memory-test: $(if $(NEW),,build)
	@PYTHONPATH=tests/bench python3 -B tests/external/scale/small_nodes.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)
	@$(if $(ARGS),,$(call MEMORY_SCRIPT,crowd) $(SEED:%=--seed %))

.PHONY: memory-crowd memory-audit memory-sizes memory-connections memory-counts
MEMORY_SCRIPT = PYTHONPATH=tests/bench python3 -B tests/memory/$(1).py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH)
memory-crowd: $(if $(NEW),,build)
	@$(call MEMORY_SCRIPT,crowd) $(SEED:%=--seed %) $(ARGS)

# Only a debug build audits its memory.
memory-audit: BIN = $(BUILD)/debug
memory-audit: $(if $(NEW),,differential-build)
	@$(call MEMORY_SCRIPT,audit) $(SEED:%=--seed %) $(ARGS)

memory-connections memory-counts: $(if $(NEW),,build)
	@$(call MEMORY_SCRIPT,$(@:memory-%=%)) $(ARGS)

memory-sizes: $(if $(NEW),,build)
	@old=$(or $(OLD),$$($(BUILD_RELEASED))) && $(call MEMORY_SCRIPT,largest) --old "$$old" $(ARGS)

eviction-test: $(if $(NEW),,build) bullmq
	@python3 -m venv $(BUILD)/queues/venv && \
	$(BUILD)/queues/venv/bin/pip install --quiet --disable-pip-version-check --requirement tests/external/eviction/requirements.txt
	@NODE_PATH=$(abspath $(BUILD))/queues/node_modules PYTHONPATH=tests/bench:tests/external/queues:tests/external/scale \
	$(BUILD)/queues/venv/bin/python -B tests/external/eviction/eviction.py --new $(or $(NEW),$(BIN)) --scratch-in $(SCRATCH) $(ARGS)

manual-test: $(if $(NEW),,build)
	python3 -m venv $(BUILD)/manual && $(BUILD)/manual/bin/pip install --quiet --disable-pip-version-check redis
	$(BUILD)/manual/bin/python tests/manual.py --redis-clients $(NATIVE_BIN)

bugbank: cargo python
	@CARGO='$(CARGO)' tests/bugbank.py $(ARGS)

PROGRAMS := apexkv apexkv-client apexkv-chaos
SHARE := $(DESTDIR)$(PREFIX)/share
BASH := $(SHARE)/bash-completion/completions
ZSH := $(SHARE)/zsh/site-functions
FISH := $(SHARE)/fish/vendor_completions.d

install: $(if $(NEW),,build)
	install -d '$(DESTDIR)$(PREFIX)/bin' '$(BASH)' '$(ZSH)' '$(FISH)'
	install -m 755 $(PROGRAMS:%=$(NATIVE_BIN)/%) '$(DESTDIR)$(PREFIX)/bin'
	@for program in apexkv apexkv-client; do path=$(NATIVE_BIN)/$$program; \
	$$path man '$(SHARE)/man/man1' && $$path completions bash >'$(BASH)'/$$program && \
	$$path completions zsh >'$(ZSH)'/_$$program && $$path completions fish >'$(FISH)'/$$program.fish || exit 1; done

uninstall:
	rm -f $(PROGRAMS:%='$(DESTDIR)$(PREFIX)/bin/%') '$(SHARE)'/man/man1/apexkv*.1 '$(BASH)'/apexkv '$(BASH)'/apexkv-client \
	'$(ZSH)'/_apexkv '$(ZSH)'/_apexkv-client '$(FISH)'/apexkv.fish '$(FISH)'/apexkv-client.fish

.PHONY: cargo-deb x86-host build-fastest build-arm packed-manuals dist arm-test
cargo-deb: cargo
	@$(CARGO) deb --version >/dev/null 2>&1 || { echo 'make: packages need cargo-deb: cargo install cargo-deb' >&2; exit 1; }

x86-host:
	@test "$$(uname -m)" = x86_64 || { echo 'make: this needs an x86-64 machine; make deb packs for this machine' >&2; exit 1; }

build-fastest: build
	@if [ -n '$(PROFDATA)' ] && $(HAS_PYTHON); then $(MAKE) --no-print-directory build-guided || \
	{ echo 'make: the guided build has failed, so the package gets the plain server' >&2; $(MAKE) --no-print-directory build; }; \
	else echo 'make: with Python 3.14 and `rustup component add llvm-tools`, the package would get a faster server' >&2; fi

# The programs for aarch64. ARM=DIR names ready ones, and ARM_CARGO the cargo of another toolchain.
ARM_TARGET := aarch64-unknown-linux-gnu
ARM_BIN = $(or $(ARM),$(BUILD)/$(ARM_TARGET)/release)
ARM_CARGO ?= $(CARGO)
build-arm: cargo
	@command -v aarch64-linux-gnu-gcc >/dev/null || { echo 'make: this needs a cross compiler:' \
	'apt-get install gcc-aarch64-linux-gnu libc6-dev-arm64-cross && rustup target add $(ARM_TARGET)' >&2; exit 1; }
	@CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc $(ARM_CARGO) build --release --bins --target $(ARM_TARGET)

# The native programs write the man pages and the completions for both processors.
MANUALS := $(BUILD)/packed-manuals
packed-manuals: $(if $(NEW),,build-fastest)
	@rm -rf $(MANUALS)
	@$(MAKE) --silent --no-print-directory install NEW=$(NATIVE_BIN) DESTDIR= PREFIX=$(MANUALS)

PACK = CARGO='$(CARGO)' src/deploy/pack.sh
deb: cargo-deb packed-manuals
	@rm -f $(BUILD)/debian/apexkv_*.deb $(BUILD)/debian/apexkv-chaos_*.deb
	@$(PACK) deb "$$(rustc --print host-tuple)" $(NATIVE_BIN) $(MANUALS) $(BUILD)/debian

dist: x86-host cargo-deb $(if $(ARM),,build-arm) packed-manuals
	@rm -rf $(BUILD)/dist
	@for format in deb archive; do \
	$(PACK) $$format x86_64-unknown-linux-gnu $(NATIVE_BIN) $(MANUALS) $(BUILD)/dist && \
	$(PACK) $$format $(ARM_TARGET) $(ARM_BIN) $(MANUALS) $(BUILD)/dist || exit 1; done
	@cd $(BUILD)/dist && sha256sum apexkv* >SHA256SUMS

arm-test: x86-host python $(if $(ARM),,build-arm) $(if $(NEW),,build)
	@PYTHONPATH=tests/bench:tests/client_port:tests/external/etcd tests/external/arm/emulate.sh \
	python3 -B tests/external/arm/arm.py --new $(NATIVE_BIN) --arm $(ARM_BIN) --scratch-in $(SCRATCH) $(ARGS)

clean: cargo
	@$(CARGO) clean
