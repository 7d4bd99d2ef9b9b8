# Builds, tests, demonstrates and installs shoal. `make help` lists the targets.

PREFIX  ?= /usr/local
DESTDIR ?=
HOSTS   ?= 3
ROUNDS  ?= 7
GB      ?= 10

BINDIR  ?= $(PREFIX)/bin
UNITDIR ?= $(PREFIX)/lib/systemd/system
SYSDIR  ?= $(PREFIX)/lib/sysctl.d
BASHDIR ?= $(PREFIX)/share/bash-completion/completions
ZSHDIR  ?= $(PREFIX)/share/zsh/site-functions
FISHDIR ?= $(PREFIX)/share/fish/vendor_completions.d
MANDIR  ?= $(PREFIX)/share/man/man1
OUT     ?= bin/shoal
ARCHS   ?= amd64 arm64 armv7

# Version information of a build. A source archive has no history of its own, even
# if it was unpacked within a repository, so its build has no commit.
# A changed tree has no commit either. The time is the commit's, for reproducible
# builds.
OWN     := $(if $(shell git rev-parse --show-prefix 2>&1),,$(shell git ls-files Makefile 2>/dev/null))
VERSION := $(shell sed -n 's/^const Number = "\(.*\)"/\1/p' cluster/lib/release/version.go)
COMMIT  := $(if $(OWN),$(shell git diff --quiet HEAD && git rev-parse --short=7 HEAD))
BUILT   := $(if $(COMMIT),$(shell TZ=UTC0 git log -1 --date=format-local:%Y-%m-%dT%H:%M:%SZ --format=%cd))

GO            := go
GOLANGCI_LINT := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0

# Packages whose tests run engines. "unit" runs the fast tests of the others, including
# kernel tests, and the tests in these packages that need no engine.
E2E := ./internal/test/testbed/... ./internal/test/e2e/... ./task/docker ./internal/httpapi

# Run two more tests at a time than there are processors: many wait for half of their
# time. For end-to-end tests, run three more. The few end-to-end tests that measure,
# load or need the whole machine run alone, before the others.
JOBS    := $$(($$(nproc) + 2))
STORIES := -timeout 60m -parallel $$(($(JOBS) + 1))

# The compiler, the linker and the simulated tests allocate much and keep little. Fewer
# garbage collections save much of their time. Test hosts do not inherit the setting.
GOTEST := GOGC=400 $(GO) test -vet=off

# All packages. The slowest come first, so that none of them runs alone at the end.
PACKAGES := ./network/netkit/meshtest ./cluster/gossip ./internal/test/testbed ./internal/daemon ./internal/httpapi \
	./internal/test/simulation ./network/overlay ./lb/nft ./task/docker ./network/floating ./...

export CGO_ENABLED = 0

# Tests look for nft and dockerd in PATH, which does not have these directories after a plain "su".
export PATH := $(PATH):/usr/local/sbin:/usr/sbin:/sbin

# The same flags as for the build: with others, tests and linters would compile
# every module again.
export GOFLAGS := $(GOFLAGS) -trimpath

.DEFAULT_GOAL := build
.PHONY: build tools test unit e2e test-engine compare compare-compose test-packages test-projects lint bench bench-scale bench-growth bench-peers browser gcc reflinks demo demo-down screenshots setup install uninstall package clean help

build: ## compile bin/shoal
	@scripts/check-go.sh $(GO)
	$(GO) build -buildvcs=false -trimpath -ldflags '-s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT) -X main.built=$(BUILT)' -o $(OUT) .

tools: ## compile bin/testbed, which creates and removes test hosts
	@scripts/check-go.sh $(GO)
	$(GO) build -buildvcs=false -trimpath -o bin/testbed ./internal/test/testbed/cmd/testbed

# The packages of `make test`: the central ones, as many as compile and run within its six minutes on two cores.
CENTRAL := ./cli ./internal/httpapi ./service/orchestrator ./internal/membership ./cluster/session \
	./service/compose ./cluster ./lb/router ./task ./service/control ./service/rollout/serviceapi \
	./cluster/api ./cluster/access ./cluster/ca ./cluster/client ./cluster/rpc ./cluster/store ./cluster/wal \
	./network/dns ./network/ipam ./lb ./lb/route ./service/deploy/... ./service/stacks/executor ./service/secrets ./service/rules/scheduler \
	./task/docker ./cli/service ./cli/stack ./internal/test/docs

# All other packages except the end-to-end tests.
REST := $$($(GO) list $(PACKAGES) | grep -v /internal/test/e2e | grep -vxF "$$($(GO) list $(CENTRAL))")

# -count=1 disables Go's test cache, which ignores the machine's kernel and engine.
# -vet=off leaves out what `make lint` checks: vet would read every module again.
# The end-to-end tests run separately, as clusters that share two cores with
# compilers are slow and log it. They run even if other tests fail. What they need
# of Debian's software is downloaded meanwhile; a test that misses it tries again.
TEST_JSON   := SHOAL_BIN=$(CURDIR)/bin/shoal $(GOTEST) -json -count=1
RUN_CENTRAL := $(TEST_JSON) -timeout 20m -p $(JOBS) -parallel $(JOBS) $(CENTRAL) || echo FAIL; \
	$(TEST_JSON) -run '^TestMainJob$$' ./internal/test/e2e || echo FAIL
RUN_REST    := $(GO) run ./internal/test/testbed/cmd/testbed fetch >&2 & \
	$(TEST_JSON) -timeout 20m -p $(JOBS) -parallel $(JOBS) $(REST) || echo FAIL; \
	wait; $(TEST_JSON) $(STORIES) -skip '^TestMainJob$$' ./internal/test/e2e || echo FAIL
REPORT      := $(GO) run ./internal/test/report

.PHONY: test-all test-rest test-unprivileged test-released

# In these targets, a test fails if the machine does not have what the test needs. See internal/test/testenv.
test-all test-rest test-released e2e test-engine test-projects test-packages test-vm compare compare-compose \
	race-packages race-e2e soak bench: export SHOAL_FULL_RUN = 1

test: build ## test the central packages and, as root, a cluster of three real engines
	@[ "$$(id -u)" != 0 ] || scripts/setup.sh || echo 'The tests that need the missing programs cannot run.'
	@echo 'Testing the central packages, then a cluster of three hosts. "make test-all" runs the other tests too.'
	@{ $(RUN_CENTRAL); } | $(REPORT)

test-all: setup browser reflinks build ## test all packages, with the end-to-end tests and the simulation's stories (as root)
	@{ $(RUN_CENTRAL); $(RUN_REST); } | $(REPORT)

test-rest: setup browser reflinks build ## run the tests of test-all that make test leaves out (as root)
	@{ $(RUN_REST); } | $(REPORT)

# The packages whose tests use the kernel, engines or other programs most.
UNPRIVILEGED ?= ./network/... ./lb/nft ./task/docker ./task/projectfiles ./task/volume/tree ./service/deploy \
	./internal/test/testbed ./internal/test/simulation ./internal/test/e2e

test-unprivileged: setup ## check that tests pass for an ordinary user who has only Go (UNPRIVILEGED=./... for all packages; as root)
	@{ $(GOTEST) -json -count=1 -p $(JOBS) -parallel $(JOBS) -exec $(CURDIR)/.ci/unprivileged $(UNPRIVILEGED) || echo FAIL; } | $(REPORT)

test-released: setup browser build ## run the last release's end-to-end tests against this build (TESTS=regexp chooses some; as root)
	SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) run ./internal/test/released -run '$(TESTS)'

unit: ## run the fast tests that need no engine
	@scripts/check-go.sh $(GO)
	$(GOTEST) -short -timeout 10m -p $(JOBS) -parallel $(JOBS) $$($(GO) list $(PACKAGES) | grep -v -e /internal/test/testbed -e /internal/test/e2e)

e2e: setup browser build ## run the tests on real engines (as root)
	SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -count=1 $(STORIES) $(E2E)

ENGINE ?=

# The directory comes first in PATH, because the engine finds containerd, its shim, runc and docker-proxy there.
test-engine: setup browser build ## run the tests on a given engine (ENGINE=directory with dockerd, containerd and runc; as root)
	@test -x '$(ENGINE)/dockerd' || { echo 'ENGINE=directory has to name one with dockerd, containerd, containerd-shim-runc-v2 and runc' >&2; exit 2; }
	PATH="$$(realpath '$(ENGINE)'):$$PATH" SHOAL_TESTBED_ENGINE="$$(realpath '$(ENGINE)')" SHOAL_BIN=$(CURDIR)/bin/shoal \
		$(GO) test -count=1 $(STORIES) $(E2E)

compare: setup build ## compare shoal with Docker Swarm (as root)
	SHOAL_COMPARE=1 SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -count=1 -v -timeout 60m -run 'TestConversation|TestEveryFlag' ./internal/test/e2e

COMPOSE_TOOL := internal/test/comparecompose/tool
COMPOSE      := bin/docker-compose-$(shell sed -n 's|.*github.com/docker/compose/v5 \(v[^ ]*\).*|\1|p' $(COMPOSE_TOOL)/go.mod)
PARALLEL     ?= 12

$(COMPOSE):
	cd $(COMPOSE_TOOL) && $(GO) build -buildvcs=false -o $(CURDIR)/$@ \
		-ldflags '-s -w -X github.com/docker/compose/v5/internal.Version=$(@:bin/docker-compose-%=%)' github.com/docker/compose/v5/cmd

test-projects: setup browser build $(COMPOSE) ## run ten Compose projects, and a week with three real applications (as root)
	@scripts/setup.sh mmdebstrap
	SHOAL_ALL_PROJECTS=1 SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -count=1 -v -timeout 30m -run 'TestRealSoftware$$/(Projects|Stores)' ./internal/test/e2e
	SHOAL_COMPOSE_BIN=$(CURDIR)/$(COMPOSE) SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -count=1 -v -timeout 60m -run 'TestWeek$$' ./internal/test/e2e
	SHOAL_ALL_PROJECTS=1 SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -count=1 -v -timeout 40m -run 'TestPatroniExample$$' ./internal/test/e2e
	SHOAL_ALL_PROJECTS=1 SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -count=1 -v -timeout 20m -run 'TestPostgresUpgrade$$' ./internal/test/e2e
	SHOAL_ALL_PROJECTS=1 SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -count=1 -v -timeout 20m -run 'TestShopUpgrades$$' ./internal/test/e2e
	SHOAL_MOMENTS=30 SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -count=1 -v -timeout 60m -run 'TestContinuousBackup$$' ./internal/test/e2e

# Without a package argument, go test prints each sequence's result at once.
compare-compose: setup build $(COMPOSE) ## compare shoal compose with Docker Compose (SEEDS=1-100 PARALLEL=12; as root)
	cd internal/test/comparecompose && SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -count=1 -timeout 0 -compose $(CURDIR)/$(COMPOSE) \
		-recordings $(CURDIR)/bin/compose-recordings -sequences $(PARALLEL) $(if $(SEEDS),-seeds $(SEEDS)) $(if $(UPDATE),-update)

# The go test commands measure single components: raft, the store, the scheduler,
# the mesh's table, and the network between nodes.
bench: build $(COMPOSE) ## measure against Docker and Docker Swarm (as root)
	@scripts/setup.sh wrk h2load=nghttp2-client haproxy openssl docker-compose restic mmdebstrap zstd mkfs.xfs=xfsprogs
	-@command -v nginx >/dev/null || $(MAKE) -s bin/nginx/usr/sbin/nginx
	-@command -v caddy >/dev/null || $(MAKE) -s bin/caddy/usr/bin/caddy
	PATH="$$PATH:$(CURDIR)/bin/nginx/usr/sbin:$(CURDIR)/bin/caddy/usr/bin" \
		$(GO) run ./internal/test/bench -shoal bin/shoal -compose $(COMPOSE) -rounds $(ROUNDS) -volume-gb $(GB)
	$(GO) test -run '^$$' -bench . -benchmem -benchtime 1s ./cluster ./cluster/store ./service/rules/scheduler ./lb/nft
	$(GO) test -run '^$$' -bench BetweenNodes ./network/netkit/meshtest
	SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -run '^$$' -bench 'GitPush|BranchPreview' -benchtime $(ROUNDS)x -timeout 30m ./internal/test/e2e
	SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -run '^$$' -bench PatroniFailover -benchtime $(ROUNDS)x -timeout 60m ./internal/test/e2e
	$(GO) test -run '^$$' -bench Search -benchtime 3x ./task/logstore
	SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -run '^$$' -bench KeepLogs -benchtime 1x ./internal/test/e2e
	$(GO) test -run '^$$' -bench Meter -benchtime 60x ./network/netkit/meshtest

.PHONY: bench-swarm bench-compose bench-released

# Each round of these comparisons creates two clusters, so ROUNDS has a lower default than for `make bench`.
BENCH_PAIR := $(GO) run ./internal/test/bench -shoal bin/shoal -rounds $(if $(filter file,$(origin ROUNDS)),3,$(ROUNDS))

bench-swarm: setup build ## measure shoal beside Docker Swarm, print the table and draw docs/images/swarm.svg (ROUNDS=3; as root)
	$(BENCH_PAIR) -against swarm -svg docs/images/swarm.svg

bench-compose: setup build $(COMPOSE) ## measure everyday commands beside Docker Compose (ROUNDS=3; as root)
	$(BENCH_PAIR) -only levels -compose $(COMPOSE)

bench-released: setup build ## measure this build beside the last release, and mark what is worse (ROUNDS=3; as root)
	@scripts/setup.sh wrk
	$(BENCH_PAIR) -against released

NODES     ?= 100,200,400,800
PER       ?= 10
SCENARIOS ?= join,idle,place,record,one,crash,update,loss,leader,restart
PORTS     ?= yes
PROFILE   ?=

bench-scale: ## measure what changes cost the leader of a large cluster (NODES=400 PER=10 SCENARIOS=join,place,one PORTS=no PROFILE=directory)
	@$(if $(PROFILE),mkdir -p '$(PROFILE)')
	SHOAL_SCALE_NODES=$(NODES) SHOAL_SCALE_PER=$(PER) SHOAL_SCALE_SCENARIOS=$(SCENARIOS) SHOAL_SCALE_PORTS=$(PORTS) SHOAL_SCALE_PROFILE=$(abspath $(PROFILE)) SHOAL_SCALE_SVG=$(CURDIR)/docs/images/scale.svg \
		$(GO) test -count=1 -v -timeout 170m -run 'TestScale$$' ./internal/daemon

# These packages are only unpacked, because installing them would start web servers on this machine.
bin/nginx/usr/sbin/nginx bin/caddy/usr/bin/caddy:
	mkdir -p bin/$(@F) && cd bin/$(@F) && apt-get download -qq $(@F) && dpkg-deb -x $(@F)_*.deb .

bench-growth: ## measure whether requests, plans and logs cost more per item the more there are
	$(GO) test -run '^$$' -bench Growth -benchtime 1x ./service/compose ./internal/console ./service/rollout/serviceapi ./service/volumes ./internal/httpapi

test-packages: setup ## install this architecture's packages, and the source, on new Debian machines (as root)
	@scripts/setup.sh mmdebstrap ssh=openssh-client /sbin/init=systemd-sysv
	@$(MAKE) -s package ARCHS="$$($(GO) env GOARCH | sed 's/^arm$$/armv7/')"
	SHOAL_PACKAGES=$(CURDIR)/dist $(GO) test -count=1 -v -timeout 30m -run '^TestMachine' ./internal/test/testbed
	SHOAL_PACKAGES=$(CURDIR)/dist $(GO) test -count=1 -v -timeout 60m -run '^(TestPackage|TestInstallSystemd)' ./internal/test/e2e

KERNELS ?=

.PHONY: test-vm

# The build tag keeps this test out of the other targets.
test-vm: setup build ## run a short story on Debian's stock kernels under qemu (KERNELS="5.10 6.1 6.12"; as root)
	@scripts/setup.sh qemu-system-x86_64=qemu-system-x86 qemu-img=qemu-utils mmdebstrap mke2fs=e2fsprogs depmod=kmod cpio xz=xz-utils
	SHOAL_VM_KERNELS='$(KERNELS)' SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -tags vm -count=1 -v -timeout 120m ./internal/test/vm

bench-peers: ## compare placement with Docker Swarm's scheduler, and small durable writes with etcd
	@scripts/bench-peers.sh

screenshots: setup browser build tools ## take the pictures of the README and docs/guides/console.md (as root)
	@scripts/screenshots.sh
	SHOAL_PICTURES=$(CURDIR)/docs/images SHOAL_BIN=$(CURDIR)/bin/shoal $(GO) test -count=1 -run 'TestReadmePictures$$' ./internal/test/e2e

# The second run has the linters that apply only to code that is new since release 0.4.0, so it needs a full clone.
lint: ## run golangci-lint; "make format" fixes what it says about formatting
	@scripts/check-go.sh $(GO)
	$(GO) run $(GOLANGCI_LINT) run
	$(GO) run $(GOLANGCI_LINT) run --enable-only errcheck,errorlint --new-from-rev 1ebd528

format: ## format the code with gofumpt
	$(GO) run $(GOLANGCI_LINT) fmt

.PHONY: format race race-packages race-e2e race-ci cover

# The packages that CI runs under the race detector: those in which many goroutines share state.
CONCURRENT := ./cluster ./cluster/session ./cluster/store ./cluster/rpc ./cluster/tunnel ./cluster/wal ./cluster/lib/... \
	./lb ./lb/proxy ./lb/router ./network/dns ./task ./task/logstore ./task/stay ./task/volume

# The race detector needs cgo, and a compiler other than tcc.
RACE_ENV  := CGO_ENABLED=1 CC=gcc
RACE_TEST := $(RACE_ENV) $(GOTEST) -race -count=1 -parallel $(JOBS)
TESTS     ?=

race: race-packages race-e2e ## run all tests under the race detector (as root; TESTS=regexp chooses some)

race-ci: gcc ## run the fast tests of the concurrent packages under the race detector
	$(RACE_TEST) -short -timeout 15m $(CONCURRENT)

race-packages: setup browser reflinks gcc
	$(RACE_TEST) -timeout 120m -run '$(TESTS)' $$($(GO) list $(PACKAGES) | grep -v /internal/test/e2e)

# The binary is static, as the real one is, because tests copy it to other root file systems. It needs several times
# the processor time, so only one test runs for each processor.
race-e2e: setup browser gcc
	$(RACE_ENV) $(GO) build -race -buildvcs=false -tags netgo,osusergo -o bin/race/shoal \
		-ldflags '-linkmode external -extldflags -static -X main.version=$(VERSION)' .
	SHOAL_BIN=$(CURDIR)/bin/race/shoal $(GO) test -count=1 -timeout 240m -parallel $$(nproc) -run '$(TESTS)' ./internal/test/e2e

COVER ?= $(PACKAGES)

# Each test counts for all packages that it runs, because the simulation is the main test of many of them.
cover: ## measure which statements the fast tests run, and write bin/cover.html (COVER=./lb/... chooses the tests)
	@mkdir -p bin
	$(GOTEST) -short -timeout 30m -p $(JOBS) -parallel $(JOBS) -coverprofile bin/cover.out \
		-coverpkg "$$($(GO) list $(COVER) | grep -v /internal/test/ | paste -sd ,)" \
		$$($(GO) list $(COVER) | grep -v -e /internal/test/testbed -e /internal/test/e2e) \
		>bin/cover.log || { cat bin/cover.log; exit 1; }
	$(GO) tool cover -html bin/cover.out -o bin/cover.html
	@$(GO) tool cover -func bin/cover.out | tail -n 1

FOR     ?= $(if $(SEEDS),0,10m)
SEEDS   ?=
THEME   ?=
MUTANTS ?=
CRASHES ?=
CELLS   ?=

SIMULATE    := $(GO) run ./internal/test/simulation/cmd/simulate
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0

.PHONY: simulate matrix crash-points mutants vulncheck

simulate: ## play new random stories in a simulated cluster (FOR=10m or SEEDS=1000, THEME=name)
	$(SIMULATE) -for $(FOR) $(if $(SEEDS),-seeds $(SEEDS)) $(if $(THEME),-theme $(THEME))

matrix: ## play every operation with every setting
	$(SIMULATE) matrix $(CELLS)

crash-points: ## kill the leader after each commit of updates, moves and other operations (CRASHES="name ..." for some of them)
	$(SIMULATE) crashes $(CRASHES)

mutants: ## put past bugs back, and require the simulation to find 27 (MUTANTS="name ..." requires each of these)
	$(SIMULATE) mutants -need 27 $(MUTANTS)

.PHONY: soak

# FOR has another default here than for `make simulate`. Each step of the test has its own timeout.
soak: setup build ## run nginx and PostgreSQL under load, updates, faults and an upgrade (FOR=1h; as root)
	SHOAL_SOAK_FOR=$(if $(filter file,$(origin FOR)),1h,$(FOR)) SHOAL_BIN=$(CURDIR)/bin/shoal \
		$(GO) test -count=1 -v -timeout 0 -run 'TestSoak$$' ./internal/test/e2e

vulncheck: ## check for known vulnerabilities in Go and the modules (needs access to vuln.go.dev)
	$(GO) run $(GOVULNCHECK) ./...

demo: setup build tools ## deploy, update and roll back a Compose project, and lose a host (as root; HOSTS=1 for one host)
	$(GO) run ./internal/test/testbed/cmd/demo -hosts $(HOSTS)

demo-down: ## remove the hosts of the demo
	$(GO) run ./internal/test/testbed/cmd/testbed --bed demo down

browser: # the console's tests use a real one
	@scripts/setup.sh chromium

gcc: # the race detector needs it
	@scripts/setup.sh gcc /usr/include/stdlib.h=libc6-dev

reflinks: # the tests of volumes make a file system that has them, and an ext4 for write tracking
	@scripts/setup.sh mkfs.xfs=xfsprogs mkfs.btrfs=btrfs-progs mkfs.ext4=e2fsprogs

setup: ## install missing tools for building and testing
	@scripts/setup.sh

install: build ## install the binary, the systemd unit and shell completion
	install -d '$(DESTDIR)$(UNITDIR)' '$(DESTDIR)$(BASHDIR)' '$(DESTDIR)$(ZSHDIR)' '$(DESTDIR)$(FISHDIR)'
	umask 022 && mkdir -p '$(DESTDIR)$(BINDIR)' '$(DESTDIR)$(SYSDIR)'
	install -m 0755 bin/shoal '$(DESTDIR)$(BINDIR)/shoal'
	sed 's|@BINDIR@|$(BINDIR)|' packaging/shoal.service >'$(DESTDIR)$(UNITDIR)/shoal.service'
	install -m 0644 packaging/sysctl.conf '$(DESTDIR)$(SYSDIR)/60-shoal.conf'
	bin/shoal completion bash >'$(DESTDIR)$(BASHDIR)/shoal'
	bin/shoal completion zsh >'$(DESTDIR)$(ZSHDIR)/_shoal'
	bin/shoal completion fish >'$(DESTDIR)$(FISHDIR)/shoal.fish'
	bin/shoal man '$(DESTDIR)$(MANDIR)'
	@DESTDIR='$(DESTDIR)' scripts/service.sh start

.PHONY: install-client

# Without a PREFIX from the user, the script chooses one that needs no root.
install-client: build ## install only the command, without root, on Linux or macOS (PREFIX=directory)
	@DESTDIR='$(DESTDIR)' scripts/install-client.sh '$(OUT)' '$(if $(filter file,$(origin PREFIX)),,$(PREFIX))'

# RELEASE_URL is where the files of this release are published. The project has no such address yet.
RELEASE_URL ?=
SIGNING_KEY ?=
PLATFORMS   ?=
DIST        := dist

.PHONY: release cross

# The settings go through the environment, so that the shell does not interpret them.
export RELEASE_URL SIGNING_KEY DIST

release: ## build dist/ for a download page (SIGNING_KEY=file RELEASE_URL=url PLATFORMS="linux/amd64 darwin/arm64")
	@scripts/check-go.sh $(GO)
	@$(GO) run ./internal/mkrelease -version '$(VERSION)' -commit '$(COMMIT)' -time '$(BUILT)' \
		-dir "$$DIST" -url "$$RELEASE_URL" -key "$$SIGNING_KEY" $(PLATFORMS)

package: ## the same for Linux only: .deb, .rpm and .tar.gz (ARCHS="amd64 arm64 armv7")
	@$(MAKE) -s release PLATFORMS='$(addprefix linux/,$(ARCHS))'

# Optimization and debug information would only cost time here.
cross: ## vet the code for 32-bit Linux, macOS and Windows, and link the clients for macOS and Windows
	SHOAL_CROSS=1 $(GOTEST) -count=1 -timeout 60m -run '^TestPlatforms$$' ./internal/test/source
	GOOS=darwin GOARCH=arm64 $(CROSS_BUILD)
	GOOS=windows GOARCH=amd64 $(CROSS_BUILD)

CROSS_BUILD := GOGC=400 $(GO) build -buildvcs=false -gcflags 'all=-N -l -dwarf=false' -ldflags '-s -w' -o /dev/null .

uninstall: ## remove the installed files and the node's data
	@DESTDIR='$(DESTDIR)' scripts/service.sh check
	@DESTDIR='$(DESTDIR)' BINDIR='$(BINDIR)' scripts/service.sh stop
	rm -f '$(DESTDIR)$(BINDIR)/shoal' '$(DESTDIR)$(UNITDIR)/shoal.service' '$(DESTDIR)$(SYSDIR)/60-shoal.conf' \
		'$(DESTDIR)$(BASHDIR)/shoal' '$(DESTDIR)$(ZSHDIR)/_shoal' '$(DESTDIR)$(FISHDIR)/shoal.fish' \
		'$(DESTDIR)$(MANDIR)/shoal.1' '$(DESTDIR)$(MANDIR)/shoal-'*.1
	@DESTDIR='$(DESTDIR)' scripts/service.sh purge

clean: ## remove build results
	rm -rf bin dist

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  %-17s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
