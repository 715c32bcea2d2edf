# Everything here runs with Go alone; the tools are pinned in internal/tools and
# built on first use. `make` lists the targets.
.DEFAULT_GOAL := help
SHELL := /bin/bash

include messages.mk

VERSION  ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
FUZZTIME ?= 30s
# Packages with goroutines of their own: the race detector looks at these.
CONCURRENT := ./actors/... ./cluster/... ./storage/... ./client/... ./node/... ./messages/codec/... ./loadtest/...

# Packages whose tests run in bubbles of testing/synctest: these get one thread for Go code under the race
# detector. With Go 1.26 a bubble's timers share one context of the detector, and two of them that fire on two
# threads at once end the process in its midst (runtime.(*timer).unlockAndRun). It goes by what happened before
# what, and finds as much on one.
BUBBLES := ./actors ./actors/delivery ./client ./loadtest/drive

# Whole clusters that live through something, and a store's conformance over a disk
# that crashes: in the plain form they take their time, under the race detector
# minutes each. TestThreeNodesBecomeACluster, a rolling restart, calls on three nodes,
# the refusals and node/route's clusters are raced.
WHOLE := ^(TestThreeToOneAndBack|TestLostNodeIsReplaced|TestBackFromALongAbsence|TestNodesOfOneMachine|TestAllStopped|TestRemovedNodeComesBack|TestVerifyAgrees|TestFlippedBitIsRebuilt|TestRestoreHasEverything|TestFullDiskIsWorkedFree|TestMutualTLSBetweenNodes|TestFlippedStateBitIsRebuilt|TestRecoverAfterTheMajority|TestRecoverTakesTheNewestCopies|TestCallWhileLeadersCrash|TestDamagedMetaIsReplaced|TestUnreadablePartitionIsRebuilt|TestNeededNodeIsNotRemoved|TestFlippedBitAnywhere|TestFailingDisk|TestDiskOfAnyVoter|TestBootstrapExpect|TestLossyConformance)$$

.PHONY: help
help: ## List the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sort | awk -F':.*## ' '{printf "  %-16s %s\n", $$1, $$2}'

.PHONY: build run test race model user vet lint fuzz bench planted loadtest chaos powerloss chaos-short ci
build: ## Build bin/waystation
	go build -trimpath -o bin/waystation ./node

run: ## Start a node in ./waystation-data
	go run ./node

test: ## The README's test command
	go test ./...

race: ## The packages with goroutines, under the race detector
	go test -race -short -timeout 15m -cpu 1 $(BUBBLES)
	go test -race -short -timeout 15m -skip '$(WHOLE)' $$(go list $(CONCURRENT) | grep -vxF "$$(go list $(BUBBLES))")

model: ## The replicated core against its model: SEEDS seeds from FIRST on
	go test ./actors/repository -count=1 -run '^TestMachineAgainstModel$$' -timeout 6h -model.seeds $(or $(SEEDS),200) -model.first $(or $(FIRST),0)

user: ## Random users of whole clusters, with network and disks in memory: SEEDS of them from FIRST on
	go test ./internal/whole -count=1 -run '^TestRandomUser$$' -timeout 24h -heavy -seeds $(or $(SEEDS),100) -first $(or $(FIRST),1) $(if $(V),-v)

vet: ## go vet
	go vet ./...

lint: ## golangci-lint as .golangci.yml says, and the .proto files
	$(LINT) run ./...
	$(MAKE) lint-proto

fuzz: ## Every fuzz target for FUZZTIME each
	@go list ./... | while read -r p; do \
		for f in $$(go test -list '^Fuzz' "$$p" | grep '^Fuzz'); do \
			echo "== $$p $$f" && go test -run '^$$' -fuzz "^$$f$$" -fuzzminimizetime 200x -fuzztime $(FUZZTIME) "$$p" || exit 1; \
		done; \
	done

bench: ## Every benchmark, once
	go test -run '^$$' -bench . -benchmem ./...

.PHONY: sim sim-time sim-planted
MINUTES ?= 5
EVENTS  ?= 8000

sim: ## Whole clusters from SEEDS seeds on all cores: new ones, or those from FIRST on; FLIPS=1 flips bits, too; POLICIES=1 has groups block and park, redrives and discards
	go test ./internal/sim -run '^TestSeeds$$' -v -timeout 0 -seeds $(or $(SEEDS),1000) -first $(or $(FIRST),0) -events $(EVENTS) $(if $(FLIPS),-flips) $(if $(POLICIES),-policies)

sim-time: ## The same with new seeds for MINUTES
	go test ./internal/sim -run '^TestSeeds$$' -v -timeout 0 -for $(MINUTES)m -events $(EVENTS) $(if $(FLIPS),-flips) $(if $(POLICIES),-policies)

sim-planted: ## Rules of PROTOCOL.md broken on purpose: how the simulator finds each; KEEP=300 writes the scripts anew
	go test -tags planted ./internal/sim -run '^TestPlanted$$' -v -timeout 0 -keep $(or $(KEEP),0)

planted: ## Break each promise on purpose, in a copy, and see that a test notices
	go run ./internal/planted

loadtest: ## The load test's default: real code through one node of its own; HTML=page.html draws the run, here and below
	go run ./loadtest $(if $(HTML),--html $(HTML))

chaos: ## Kill, pause and cut off one of three nodes after the other, under load, and verify every packet
	go run ./loadtest --nodes 3 --duration 60s --resend 0.05 --fault kill:every=10s,pause:every=7s,partition:every=13s $(if $(HTML),--html $(HTML))

powerloss: ## Cut three nodes' power under load, and verify every packet
	go run ./loadtest --nodes 3 --duration 60s --resend 0.05 --fault powerloss:every=15s

.PHONY: workers-die isolation backlog batches burst
workers-die: ## Half of the workers killed every 3 s: never two valid leases, the speed back within one
	go run ./loadtest --scenario workers-die

isolation: ## A stuck, a failing and a hot repository among 1,000,000: what the others make of it; HTML=isolation.html draws it
	go run ./loadtest --scenario isolation $(if $(HTML),--html $(HTML))

backlog: ## 10,000,000 packets in 1,000,000 lanes, then workers come; takes minutes and about 3 GB of disk
	go run ./loadtest --scenario backlog

burst: ## Ten times the rate for 10 s on a node with 512 MiB, then eight hot repositories beside a thousand quiet ones
	go run ./loadtest --scenario burst $(if $(HTML),--html $(HTML))
	go run ./loadtest --scenario burst:hot=8

batches: ## docs/batches.svg and batches-latency.svg anew: settled/s and latency over lane depth, adaptive and fixed batches
	bash internal/docs/batches.sh

.PHONY: compare versus engine compare-test
compare: ## Waystation and NATS JetStream at the same work, side by side, as tables; ARGS="--rounds 1 --duration 1s" is a short form
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
	go build -o "$$dir/loadtest" ./loadtest && (cd loadtest/compare && go build -o "$$dir/compare" .) && \
	"$$dir/compare" --loadtest "$$dir/loadtest" --build "$(VERSION)" $(ARGS)

versus: ## This tree's load test and that of BASE=<commit or tag>, in turn, as a table; ROUNDS=5, ARGS="--phases publish,work"
	@bash internal/docs/measure.sh versus "$(BASE)" $(or $(ROUNDS),5) $(or $(ARGS),--phases publish --warmup 2s --duration 8s)

engine: ## How much of the speed of raft and Pebble alone the whole way has, in turn; NODES=3, ROUNDS=3
	@bash internal/docs/measure.sh engine $(or $(NODES),1) $(or $(ROUNDS),3)

# A module of its own: neither `go vet ./...` nor `go test ./...` here looks into it.
compare-test: ## Vet and test what compare runs
	cd loadtest/compare && go vet ./... && go test ./...

# What nodes log is left out; COUNT=1 FIRST=n and the command without grep show it for one.
.PHONY: flips eio
flips: ## Flip COUNT bits (400) of any files, each in a copy of a data folder, start a node and read everything; from FIRST on
	@set -o pipefail; go test ./node/server -run '^TestFlippedBitAnywhere$$' -v -count=1 -timeout 0 \
		-flips $(or $(COUNT),400) -flips.first $(or $(FIRST),0) | grep -v 'level='

eio: ## COUNT nodes (200) whose disk answers EIO somewhere, under load: all that they acknowledged is there on a good one; from FIRST on
	@set -o pipefail; go test ./node/server -run '^TestFailingDisk$$' -v -count=1 -timeout 0 \
		-faults $(or $(COUNT),200) -faults.first $(or $(FIRST),0) | grep -v 'level='

.PHONY: pgo
# The loads that the compiler is to know: one node and three, with and without workers, with ids, at a given rate, and
# with more repositories than actors.
PGO_LOADS := "" "--phases publish,work" "--nodes 3" "--nodes 3 --phases publish,work" "--ids id" "--nodes 3 --rate 8000" "--repos 200000"
pgo: ## Measures again what the compiler optimizes node and load test for: default.pgo of both; after changes of the hot path
	go build -o bin/ ./loadtest
	rm -rf bin/pgo
	n=0; for load in $(PGO_LOADS); do n=$$((n+1)); \
		bin/loadtest --workload synthetic --phases publish --warmup 2s --duration 10s --profile bin/pgo/$$n $$load || exit 1; done
	go tool pprof -proto bin/pgo/*/*.pprof > bin/pgo/all
	cp bin/pgo/all node/default.pgo && cp bin/pgo/all loadtest/default.pgo

.PHONY: crowd soak
crowd: ## 10,000 connections that say nothing, weighed, and clients that do not behave beside a load
	go run ./loadtest --scenario crowd

soak: ## A load for an hour, or DURATION=10m: memory, files, goroutines and disk must not grow; HTML=soak.html is the plot
	go run ./loadtest --scenario soak --duration $(or $(DURATION),1h) --html $(or $(HTML),soak.html)

.PHONY: operations
operations: ## docs/operations.md's commands on four machines: network namespaces, where there are rights
	bash internal/docs/operations.sh

.PHONY: update
update: ## Three nodes of the released build are replaced by this one under load, and its backup is restored; RELEASED=<commit>
	bash internal/docs/update.sh

chaos-short: ## All of it at once, for half a minute
	go run ./loadtest --nodes 3 --warmup 1s --duration 14s --rate 2000 --resend 0.05 \
		--fault kill:every=4s,pause:every=5s,partition:every=6s,for=2s,powerloss:every=8s

ci: ## What .ci/run runs
	bash .ci/run
