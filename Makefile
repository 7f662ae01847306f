# "make help" lists the targets. docs/internals/testing.md describes the test tiers.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory
export PATH := $(PATH):$(CURDIR)/.cache/bin

# Tests, the linter and releases compile with the same flags, so they share the build cache. -trimpath also
# shares it between checkouts, and with the unchanged packages of an old release. The linker would discard
# the debug information of tests and releases, and generating it takes 8% of the compiler's time.
export GOFLAGS := $(shell go env GOFLAGS) -trimpath -tags=grpcnotrace -gcflags=all=-dwarf=false
export CGO_ENABLED := 0

CORES := $(shell getconf _NPROCESSORS_ONLN)
# Inlining takes 30% of the time to compile the black-box tests, and their own code is not what makes them slow.
GOTEST := go test -vet=off -gcflags='./test/e2e/...=-dwarf=false -l' $(TESTFLAGS)
# SQLite is translated C with its own allocator, and instrumenting those two nearly doubles the cost of its tests.
# The other modernc packages stay instrumented: they instantiate generic types such as sync.Map, the linker
# shares those instances with all packages, and an uninstrumented one causes false reports.
# -race also turns on checks of unsafe pointers. They stay on only for this module's packages.
RACEFLAGS := -race -gcflags='all=-dwarf=false -d=checkptr=0' -gcflags='./...=-dwarf=false' \
	$(foreach package,sqlite/lib memory,-gcflags='modernc.org/$(package)=-dwarf=false -race=false -d=checkptr=0')
# In these packages, the tests mostly compute or run other programs, so the race detector would
# cost minutes and find little. test-slow runs them without it.
NO_RACE := ./internal/app/cli ./console ./examples/... ./model ./tools/... ./sandbox/... ./mcptest/oidcprovider ./mcptest/typescript \
	./internal/base/schemacheck ./internal/llm/imagescale ./test/compat ./test/conformance ./test/interop ./test/repo \
	./test/scale ./test/storage ./test/e2e/commands ./test/e2e/policy
# These packages have their own targets, and no test that runs without them.
OWN_TARGET := ./test/clustertest ./test/memory ./test/modelservers
# Every test of these packages needs another program, so "make test" does not link them.
NO_QUICK := ./console ./journal/postgres ./mcptest/oidcprovider ./pgdatabase ./test/conformance ./tokenstore/postgres
# The packages that take longest, or that mostly wait, start first. Otherwise they would leave cores idle at the end.
except = $$(go list ./test/... ./httpapi ./mcpwire ./internal/app/cli ./tokenstore/... ./telemetry ./journal/... ./... | grep -vxFf <(go list $(1)))

# ALL=1 makes "make test" a stage of test-all. It then leaves out the packages that test-slow runs in full, and adds
# the tests that are too slow for the race detector. All stages use one seed, so that every run tries the same cases.
ifdef ALL
SEED ?= 1
export RAPID_SEED ?= $(SEED)
export PSYCH_CHAOS_SEED ?= $(SEED)
test: export PSYCH_COMPUTING := 1
test: PACKAGES ?= $(call except,$(NO_RACE) $(NO_QUICK) $(OWN_TARGET))
else
test: PACKAGES ?= $(call except,$(NO_QUICK) $(OWN_TARGET))
endif
test test-race test-slow static: export GOGC ?= 400
# Most property test cases run without the race detector, where they are much cheaper.
# -short divides the number by five.
test: export RAPID_CHECKS ?= 375
test-slow: export RAPID_CHECKS ?= 75
test-race: export RAPID_CHECKS ?= 25

.PHONY: help
help: ## list the targets
	@sed -nE 's/^([a-z-]+):.*## (.*)/\1\t\2/p' $(MAKEFILE_LIST) | expand -t 15

.PHONY: build
build: ## build bin/runtime
	@tools/build

.PHONY: demo
demo: build ## run two tenants' agents against a local MCP server
	@bin/runtime demo

.PHONY: dist
dist: ## build release archives and checksums in dist/ (VERSION=v1.2.3, PLATFORMS=linux/amd64)
	@go run ./tools/dist -version '$(VERSION)' -out '$(or $(DIST),dist)' $(PLATFORMS)

# Tests build the runtime in subprocesses. Concurrent go commands do not share their work in progress, so with
# an empty cache each of them would compile the same packages. "go test" reports any errors.
.PHONY: compile
compile:
	@go list -e -export ./cmd/runtime >/dev/null

# Most tests wait on sockets and timers, so more packages run than there are cores. The tag "quick" leaves out the
# tests that import the OpenAI and Anthropic SDKs, which take almost as long to compile as all other dependencies.
.PHONY: test
test: $(if $(PACKAGES),,compile) ## run the quick tests, which need only Go (PACKAGES=./spec, TESTFLAGS=-v)
	$(GOTEST) -tags=grpcnotrace,quick$(TAGS) -short -p $$(($(CORES) + 2)) -parallel 8 $(PACKAGES)
ifndef ALL
	@echo 'SKIPPED: slow tests and those that need Node.js, PostgreSQL, etcd, Kubernetes, a model server, a browser, bwrap or root.'
	@echo 'They include all tests of $(NO_QUICK).'
	@echo '"make test TESTFLAGS=-v" names the others; "make test-all" runs them all.'
endif

.PHONY: test-jitter
test-jitter: ## run "make test" with random delays in the actors' jobs, to find assumptions about their order
	@$(MAKE) test TAGS=,jitter TESTFLAGS='-count=1 $(TESTFLAGS)'

# The cluster test mostly waits for leases to expire, so the static checks run beside it, at a lower priority.
.PHONY: test-all
test-all: ## run "make test", the slow tests and all checks; as root on Debian, installs the programs they need (SEED=n)
	@ALL=1 tools/stages peers test test-cluster+static test-race test-slow test-memory+test-bench

.PHONY: test-peers
test-peers: ## run the tests against large outside programs: model servers, Kubernetes, large Python peers and old releases
	@tools/stages peers test-releases test-python test-kubernetes test-models

.PHONY: static
static:
	@MAKEFLAGS= nice $(MAKE) --no-print-directory -k lint lint-js lint-clients lint-workflows proto-check api-check docs

# Huge pages for the detector's shadow memory save about 5% of the time.
.PHONY: test-race
test-race: peers ## run the tests with the race detector, PostgreSQL and third-party servers
	CGO_ENABLED=1 GORACE='atexit_sleep_ms=0 no_huge_pages_for_shadow=0' \
		$(GOTEST) $(RACEFLAGS) -p $$(($(CORES) + 1)) -parallel 4 -timeout 30m \
		$(or $(PACKAGES),$(call except,$(NO_RACE) $(OWN_TARGET)))

.PHONY: test-slow
test-slow: peers ## run all tests of the packages that test-race leaves out, such as conformance and the browser
	PSYCH_COMPUTING=1 $(GOTEST) -p $$(($(CORES) + 1)) -parallel 4 -timeout 30m $(NO_RACE)

.PHONY: test-releases
test-releases: peers ## run rolling upgrades from every release, each built from git history
	PSYCH_LARGE_PEERS=1 $(GOTEST) -count=1 -parallel 4 -timeout 30m ./test/compat
	PSYCH_LARGE_PEERS=1 $(GOTEST) -count=1 -run '^TestMemory$$/ReleasedRun' ./test/memory

.PHONY: test-python
test-python: peers ## run LiteLLM, Open WebUI and schemathesis, installed from PyPI
	PSYCH_LARGE_PEERS=1 $(GOTEST) -count=1 -timeout 30m -run '^TestLargePeer' ./test/interop

# No race detector: Proto.Actor's remote package has data races.
.PHONY: test-cluster
test-cluster: peers ## inject faults into a three-node cluster; needs root (FORM=outages, SEED=n)
	go test -count=1 -timeout 3h -v -run '^TestCluster$$' ./test/clustertest -cluster $(or $(FORM),short) -seed $(or $(SEED),0)

# No race detector: it would slow the mock peers. The subtests partly wait for leases to expire.
.PHONY: test-memory
test-memory: ## measure runtime serve under memory caps; needs a writable memory cgroup
	$(GOTEST) -count=1 -v -parallel 8 ./test/memory

# No race detector: the clients have it in other tests, and this package would cost another link.
.PHONY: test-models
test-models: ## run agents on Ollama and llama.cpp, also with a trained model; installs them and downloads 3.4 GB
	@tools/need-model-servers
	PSYCH_LARGE_PEERS=1 $(GOTEST) -count=1 -v -timeout 60m ./test/modelservers

# No race detector: only Helm and Kubernetes run here.
.PHONY: test-kubernetes
test-kubernetes: peers ## install the Helm chart on a real control plane; installs that with micromamba
	@tools/need-kubernetes
	nice $(GOTEST) -count=1 -v -parallel 4 -timeout 20m -run '^TestControlPlane$$' ./test/e2e/commands -control-plane

.PHONY: test-bench
test-bench: peers ## check the benchmarks' responses and counts on small inputs
	go test -C bench -vet=off $(TESTFLAGS) ./...

.PHONY: soak
soak: ## inject cluster faults for an hour (SEED=n)
	@$(MAKE) test-cluster FORM=long

.PHONY: lint
lint: ## run vet and the linters
	tools/lint

JS_TOOLS := tools/js/node_modules/.package-lock.json
$(JS_TOOLS): tools/js/package-lock.json
	@tools/need npm npm
	cd tools/js && npm ci --ignore-scripts --no-audit --no-fund

.PHONY: lint-workflows
lint-workflows: ## check the GitHub Actions workflows
	tools/pinned actionlint .github/workflows/*.yml

.PHONY: vulncheck
vulncheck: ## look for known vulnerabilities in the code that we call; needs the internet
	go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

.PHONY: lint-js
lint-js: $(JS_TOOLS) ## lint and type-check the JavaScript
	tools/js/lint

.PHONY: lint-clients
lint-clients: $(JS_TOOLS) ## lint and type-check the Python and TypeScript clients, and check that their types are current
	clients/check

.PHONY: docs
docs: ## build the manual as a site in .cache/site/html, and check its links (SITE_URL=https://docs.example.com/)
	@tools/need npm npm
	@tools/site/build

.PHONY: docs-tables
docs-tables: ## regenerate the manual's tables of fields, commands and routes
	$(GOTEST) -count=1 -run '^TestManual_TablesAreCurrent$$' ./internal/app/cli -update

.PHONY: vendor-js
vendor-js: $(JS_TOOLS) ## rebuild the libraries that the console embeds
	node tools/js/vendor.js

.PHONY: tidy
tidy: ## tidy go.mod here and in bench, which must follow it
	go mod tidy
	go mod tidy -C bench

.PHONY: proto
proto: $(JS_TOOLS) ## regenerate the protobuf code
	tools/js/node_modules/.bin/buf generate

.PHONY: proto-check
proto-check: $(JS_TOOLS) ## check that the protobuf code is up to date
	tools/proto/check

.PHONY: api-check
api-check: ## compare the exported Go API with each release
	cd tools/apidiff && go run . *.api.gz ../..

.PHONY: conformance
conformance: peers ## run the official MCP conformance suite
	go test -count=1 -v ./test/conformance

.PHONY: fuzz
fuzz: ## fuzz every parser (FUZZTIME=30s each)
	@tools/fuzz/run

.PHONY: fuzz-smoke
fuzz-smoke: ## fuzz every parser for one second, without coverage guidance
	FUZZTIME=1s tools/fuzz/run --blind

.PHONY: bench
bench: peers ## run the benchmarks and update docs/internals/performance.md (ROWS=regexp)
	go test -C ./bench -v -count=1 -timeout 1h -run '^TestTable$$/($(ROWS))' $(if $(ROWS),,-skip '^TestTable$$/^(store|queries)$$') . -table

.PHONY: bench-store
bench-store: ## benchmark the stores and update docs/internals/performance.md
	@$(MAKE) bench ROWS='store|queries'

.PHONY: bench-cluster
bench-cluster: peers ## benchmark a cluster and update docs/internals/performance.md
	go test -C ./bench/cluster -v -count=1 -timeout 30m -run '^TestCluster$$' . -table

.PHONY: simulate
simulate: ## simulate ten million pool keys on a thousand nodes (SEED=n)
	go test -v -count=1 -timeout 30m -run '^TestTable$$' ./test/scale -full -seed $(or $(SEED),1)

# The programs that the full tier needs. The race detector needs the C compiler.
.PHONY: peers
peers:
	@tools/need cc gcc libc6-dev
	@tools/need node nodejs
	@tools/need npm npm
	@tools/need '/usr/lib/postgresql/*/bin/initdb' postgresql
	@tools/need /usr/sbin/pgbouncer pgbouncer
	@tools/need etcd etcd-server
	@tools/need ip iproute2
	@tools/need nsenter util-linux
	@tools/need openssl openssl
	@tools/need bwrap bubblewrap
	@tools/need /usr/bin/python3 python3
	@tools/need '/usr/lib/python3*/ensurepip' python3-venv
	@tools/need /usr/lib/python3/dist-packages/pip python3-pip
	@tools/need git git
	@tools/need promtool prometheus
	@tools/need chromium chromium
	@tools/need curl curl
	@tools/need jq jq
	@tools/need-helm
	@tools/need-node
