# Targets that build and check a release: included by the Makefile. docs/internals/releasing.md describes them.
.PHONY: release install-test first-packet

release: ## Build the archives, packages, SBOMs and checksums of the last commit in DIST=dist; TARGETS="linux/amd64 …" limits the platforms; PGO=off compiles without the profile
	go run -C internal/release . -out "$(abspath $(or $(DIST),dist))" -targets "$(TARGETS)" -pgo "$(or $(PGO),auto)"

install-test: ## Install from a package, a clone and a git URL, and run the commands of docs/start/install.md
	bash systemtest/docs/install.sh

first-packet: ## Measure the time from nothing to the first processed packet; WAYS="binary install run"
	bash systemtest/docs/first-packet.sh $(WAYS)

.PHONY: time-zones
time-zones: ## Renew the built-in time zones from the newest release of Python's package tzdata
	dir=$$(mktemp -d) && python3 -m pip install --quiet --no-compile --target $$dir tzdata && cd $$dir/tzdata/zoneinfo && \
		find . -name __init__.py -delete && head -1 tzdata.zi && python3 -m zipfile -c $(CURDIR)/actors/schedule/zones.zip [A-Z]* && rm -r $$dir
