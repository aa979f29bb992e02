# Everything a developer types. `make help` lists it.

LINT    := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
NFPM    ?= go run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1
FUZZ    ?= 10000x
SEEDS   ?= 5000
CUTS    ?= 5000
TIMEOUT ?= 1h
PKGS    := ./...
PREFIX  ?= /usr/local
BIN     ?= bin
CHAOS   ?= 1h
DATABASES ?= all
MOVES   ?= 100
LAB     ?= /tmp/supd-lab
LAB_VARIANT ?= plain
SYSTEM  := ./supervisor/test/system

# With ALLOWED_SKIPS=FILE, which CI sets, a skipped test fails the run unless the file lists it. SLOW takes patterns of whole test
# names, and fails if one matches no test. supervisor/test/DESIGN.md describes the suites.
SUITE   := go run ./supervisor/test/suite $(if $(ALLOWED_SKIPS),-allowed-skips $(ALLOWED_SKIPS))
SLOW     = $(SUITE) -v -subtests '$(SUBTESTS)' slow

# Tests, lint and releases compile alike, so that each package is compiled once. go vet is part of lint.
export CGO_ENABLED := 0
export GOFLAGS := $(shell go env GOFLAGS)
ifeq ($(findstring -trimpath,$(GOFLAGS)),)
GOFLAGS += -trimpath
endif

# The programs and the tests are linked without debug data, so the compiler need not generate it.
# The libraries compile side by side, so more threads for each would only add overhead. Other packages wait for runtime and for ours.
# pgtype is the slowest library to compile, and pgconn imports it for one constant.
ifeq ($(findstring -gcflags,$(GOFLAGS)),)
GOFLAGS += '-gcflags=all=-c=1 -dwarf=false' -gcflags=runtime=-dwarf=false -gcflags=supd/...=-dwarf=false
GOFLAGS += '-gcflags=github.com/jackc/pgx/v5/pgtype=-l -dwarf=false'
endif

# The compiler and the linker need a third less time if they collect garbage only when they near this limit.
ifeq ($(findstring -toolexec,$(GOFLAGS)),)
GOFLAGS += '-toolexec=env GOGC=off GOMEMLIMIT=700MiB'
endif

# The version is the constant release in build.go. Once that release has its tag, such as v1.2.0, later commits count on, as 1.2.0+3.0123abc.
git      = $(shell git $(1) 2>/dev/null)
release := $(shell sed -n 's/^const release = "\(.*\)"$$/\1/p' supervisor/sys/build/build.go)
tagged   = $(shell git describe --tags --match 'v$(release)' --match 'v$(release)-*' 2>/dev/null | sed 's/^v//; s/-\([0-9]*\)-g/+\1./; s/-/~/g')
VERSION ?= $(or $(tagged),$(release))
COMMIT  ?= $(or $(call git,describe --always --dirty --abbrev=12 --exclude='*'),unknown)
EPOCH   ?= $(or $(call git,log -1 --format=%ct),0)
MAINTAINER ?= $(or $(call git,log -1 --format='%an <%ae>'),supd <root@localhost>)
LDFLAGS  = -s -w -X supd/supervisor/sys/build.version=$(VERSION) -X supd/supervisor/sys/build.commit=$(COMMIT)

.DEFAULT_GOAL := help
.PHONY: help build client install packages release test test-ci test-full test-long test-promises test-versions chaos plants databases moves lab flakes race sim powercut fuzz lint check e2e bench soak demo golden save-release cover tidy

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9%-]+:.*## / { sub("%", "TOPIC", $$1); printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build static supd, supctl, supd-keeper and supd-db binaries in bin/
	@mkdir -p $(BIN)
	go build -buildvcs=false -ldflags '$(LDFLAGS)' -o $(BIN)/ ./cmd/supd ./cmd/supctl ./cmd/supd-keeper ./cmd/supd-db
	@sh configs/packages/licenses.sh >$(BIN)/third-party.txt

client: ## build only supctl in bin/, which also works on macOS
	@mkdir -p $(BIN)
	go build -buildvcs=false -ldflags '$(LDFLAGS)' -o $(BIN)/ ./cmd/supctl

install: build ## install the programs, units and manual under DESTDIR (/) and PREFIX (/usr/local), keeping an existing configuration
	@BIN=$(BIN) DESTDIR=$(DESTDIR) PREFIX=$(PREFIX) sh configs/install.sh

packages release: export VERSION := $(VERSION)
packages release: export COMMIT := $(COMMIT)
packages release: export MAINTAINER := $(MAINTAINER)
packages release: export SOURCE_DATE_EPOCH := $(EPOCH)
packages: ## build a deb, an rpm and an archive of supd and of supctl alone, for amd64 and arm64, in bin/packages (VERSION=1.2.0)
	@NFPM='$(NFPM)' OUT=$(BIN)/packages sh configs/packages/build.sh

release: ## turn a clean commit into bin/release/VERSION, with packages, an apt repository, checksums, SBOMs and notes (SIGNING_KEY=FILE)
	@NFPM='$(NFPM)' OUT=$(BIN)/release/$(VERSION) SECTION=$(release) sh configs/packages/release.sh

# supervisor/test/suite/tiers.go defines the three tiers, and their budgets on two idle cores.
test: ## run the quick tests of every package. V=1 lists the skipped and the most expensive ones (5 minutes)
	$(SUITE) $(if $(V)$(ALLOWED_SKIPS),,-brief) -packages '$(PKGS)' tier quick

test-ci: ## run what CI runs, without installing anything: lint, the quick tests with and without root, and the essential slow tests (30 minutes, root)
	$(SUITE) tier ci

PROGRESS := bin/test-full.passed

test-full: ## run lint, and the quick, long and lab tests. CONTINUE=1 leaves out what has passed (2 hours, root)
	$(if $(CONTINUE),,rm -f $(PROGRESS))
	$(SUITE) -progress $(PROGRESS) tier full

test-promises: ## run the soak tests of the README's promises: restores, growth, the production guide and disk faults (1 hour, root)
	$(SUITE) tier promises

test-versions: ## repeat the databases' tests on Debian 12 hosts, and with the newest servers of conda-forge and Debian testing (1 hour, root)
	$(SUITE) tier versions

# The name of test-full in earlier versions.
test-long: test-full

test-%: ## run the slow tests whose names start with TOPIC after the suite's prefix, as in make test-walk
	@$(SLOW) $(or $(TESTS_$*),'Test(Long|Lab)(?i:$*).*')

test-archives: ## restore random times after host faults and outages of S3, and all databases after the loss of all hosts (root, debootstrap, SeaweedFS)
test-databases: ## test the databases in configs/examples with Debian's packages (root, debootstrap)
test-examples: ## test the replication commands, and the steps in the guides to failover and the examples' READMEs (root)
test-failover: ## run PostgreSQL, MariaDB and Redis through a short walk of host faults and administrators' actions (root, debootstrap)
test-hosts: ## test the units and the runbooks on hosts with systemd (root, debootstrap)
test-kubernetes: ## run the scenarios of Kubernetes' own StatefulSet tests
test-monitoring: ## test configs/monitoring with Prometheus and rsyslog, firing and resolving each alert (root)
test-packages: ## install, upgrade and remove the packages on three hosts, manually and with Ansible (root, debootstrap)
test-platforms: ## run test-vm, and test the arm64 package and MariaDB under AppArmor, in QEMU (root, qemu-system-x86, qemu-system-arm)
test-releases: ## test the clients, API calls, definitions and upgrades of the released commits against this source (root, debootstrap, git history)
test-sabotage: ## change firewalls, routes, users and packages under running members (root, debootstrap)
test-services: ## test the addresses and node ports of services through failovers, on both lab variants and in both network modes (root, debootstrap)
test-setups: ## test make release with apt, the guide to WireGuard, and the examples of PgBouncer and the exporter (root, debootstrap, git history)
test-ui: ## test the web interface in a browser (chromium)
test-vm: ## test units, volume sizes, limits, shutdown and a power cut on Debian in QEMU (root, qemu-system-x86)

# These topics are not the start of their tests' names, or include soak tests.
TESTS_archives  := TestSoakArchiveWalk TestSoakAllHostsLost TestSoakArchiveLoss
TESTS_examples  := 'TestLongReplication.*' TestSoakNewestDatabases TestSoakSettingsSweep TestSoakExamples TestSoakLogicalSlots
TESTS_images    := TestLongImages TestLabImages TestSoakImages TestSoakFailoverInImages
TESTS_packages  := TestLabPackages TestSoakPackagesWithAnsible
TESTS_platforms := TestLabVM 'TestSoakPlatform.*'
TESTS_releases  := 'TestLongReleased.*' TestLongRollingUpgrade TestSoakFailoverUpgrade TestSoakReleasedDatabaseUpgrade
TESTS_services  := TestLabServices TestSoakServices
TESTS_setups    := TestSoakRelease TestSoakWireGuard TestSoakPoolerAndExporter

# The other targets run the programs of only the last release.
test-releases: export SUPD_ALL_RELEASES := 1

# STAGES selects stages, as in STAGES='install|sizes'.
test-vm: SUBTESTS = $(STAGES)

chaos: export SUPD_CHAOS_CLOCKS := 1
chaos: export SUPD_CHAOS_FOR := $(CHAOS)
chaos: export SUPD_WALK_FOR := $(CHAOS)
chaos: export SUPD_DATABASES_FOR := $(CHAOS)
chaos: ## inject faults into five hosts for CHAOS (1h), then run the random walks and the host sabotage for as long (root)
	$(SLOW) TestLabChaos 'TestLongWalk.*' TestLabWalkHosts TestLabFailoverWalk TestSoakFailoverInterference TestSoakFailoverSchedules TestLabSabotage TestSoakSabotageManaged TestSoakManyWalks

plants: ## plant known bugs in the daemons, and check that make test, the walks and the fault tests find each (hours, root, debootstrap)
	$(SLOW) 'TestSoak.*FindsMutations'

databases: ## run DATABASES (a,b or all) through reboots, partitions, power cuts, restores and moves, and check their data (root)
	SUPD_DATABASES=$(DATABASES) $(SLOW) 'TestLab(Databases|ExampleLife)'
	$(if $(filter all,$(DATABASES))$(findstring -ha,$(DATABASES)),SUPD_DATABASES=$(DATABASES) SUPD_DATABASES_FOR=10m $(SLOW) TestLabFailoverWalk)
	$(if $(filter all,$(DATABASES)),@$(MAKE) --no-print-directory test-examples)

moves: ## move members of PostgreSQL and etcd MOVES times (100) while clients write, with one fault in each move (root, debootstrap)
	SUPD_MOVES=$(MOVES) $(MAKE) --no-print-directory test-moves

lab: ## boot a cluster of three systemd hosts in network namespaces. LAB_VARIANT=managed adds systemd-networkd and firewalld (root, debootstrap)
	@$(MAKE) --no-print-directory install DESTDIR=$(LAB)/layer
	@LAB=$(LAB) LAB_VARIANT=$(LAB_VARIANT) sh configs/lab.sh up
	@echo "To run a command on host 1: LAB=$(LAB) sh configs/lab.sh run 1 supctl get nodes"
	@echo "To remove the lab:          LAB=$(LAB) sh configs/lab.sh down"
	@echo "To list all lab commands:   sh configs/lab.sh"

flakes: ## run the tests of PKGS (all) REPEAT times (20) under load, and list those that fail with their failure rates
	@SUPD_TEST_EXTRA=1 sh supervisor/test/scripts/flakes.sh $(PKGS)

race: ## run all but the end-to-end tests under the race detector
	CGO_ENABLED=1 GORACE=halt_on_error=1 SUPD_TEST_EXTRA=1 SUPD_SIM_SEEDS=10 go test -vet=off -race -short -timeout $(TIMEOUT) $(PKGS)

sim: ## run the simulation with SEEDS seeds (5000), and the exhaustive search for SUPD_SEARCH_FOR (30m)
	SUPD_SIM_SEEDS=$(SEEDS) $(MAKE) --no-print-directory test-simulation
	$(SLOW) TestSoakSearch

powercut: ## simulate CUTS power cuts (5000) for each component that writes to disk (root, FUSE)
	SUPD_POWER_CUTS=$(CUTS) $(SLOW) 'TestPowerCut.*' 'TestLong.*PowerCut'

# The default is a count, because Go's fuzzer sometimes reports the end of a duration as a failure ("context deadline exceeded").
fuzz: ## run every fuzz target with FUZZ inputs (10000x), or for a duration such as FUZZ=1m
	@set -eu; for pkg in $$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' $(PKGS)); do \
		for target in $$(sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*/\1/p' $$pkg/*_test.go); do \
			echo "fuzz $$pkg $$target"; \
			go test -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZ) -fuzzminimizetime 5x $$pkg; \
		done; \
	done

lint: ## run the pinned version of golangci-lint, and shellcheck
	.ci/shellcheck
	go run $(LINT) run --allow-parallel-runners

check: lint race ## run what a change must pass: lint, race, 200 simulation seeds, fuzzing and go mod tidy
	SUPD_TEST_EXTRA=1 SUPD_SIM_SEEDS=200 go test -count=1 -timeout $(TIMEOUT) ./supervisor/test/sim
	$(MAKE) --no-print-directory fuzz
	$(MAKE) --no-print-directory tidy

tidy:
	go mod tidy -diff

e2e: build ## run only the end-to-end tests, with real binaries on loopback
	$(SLOW) TestEndToEnd TestLongScripts TestLongEndToEnd TestLongKubernetes TestLongRunbookBranches

bench: ## compare supd with other supervisors and update configs/docs/reference/benchmarks.md. SIZES=300,1000,3000 also measures growth (20 minutes, root)
	@SUPD_BENCH_MEMBERS=$(SIZES) sh supervisor/test/scripts/bench.sh peers $(if $(SIZES),growth)

soak: ## change a typical cluster for SOAK (1h), and check that its use of resources levels off (root)
	@SUPD_SOAK_FOR=$(SOAK) sh supervisor/test/scripts/bench.sh soak

demo: build ## run a short demonstration on this host (KEEP=1 leaves the cluster running)
	@sh configs/demo.sh $(if $(KEEP),--keep)

golden: ## rewrite golden files
	SUPD_TEST_EXTRA=1 go test $$(grep -rl --include='*_test.go' 'flag.Bool("update"' . | xargs -n1 dirname | sort -u) -update

save-release: ## save the commit RELEASE (HEAD) as a release that every later version is tested against, and begin the version NEXT (root)
	@sh supervisor/test/scripts/save-release.sh '$(NEXT)' '$(or $(RELEASE),HEAD)'

cover: ## write the test coverage to coverage.html
	go test -short -coverprofile coverage.out $(PKGS)
	go tool cover -html coverage.out -o coverage.html
