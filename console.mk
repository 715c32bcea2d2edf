# Targets for the web console: included by the Makefile. `go test ./...` runs its tests.
.PHONY: console console-tools console-check lint-console screenshots console-picture console-cost login-test

CONSOLE_DIST := node/internal/console/dist

console-tools:
	go run ./internal/clientenv/install console

console: console-tools ## Build the console into the folder that the node embeds; commit the result
	cd console && npm run --silent build

console-check: console-tools ## Fail if the embedded build of the console differs from its sources
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && node console/scripts/build.js "$$dir" && \
	{ diff -rq "$$dir" $(CONSOLE_DIST) || { echo "$(CONSOLE_DIST) is stale: run make console, and commit the result" >&2; exit 1; }; }

lint-console: console-tools ## Run tsc, eslint and prettier on the console
	cd console && npm run --silent lint

screenshots: console-tools build ## Save each page of the console in light, dark and a phone's width to console/build/screenshots
	cd console && CONSOLE_DEV=1 WAYSTATION_BIN="$(CURDIR)/bin/waystation" npm run --silent screenshots

console-picture: console-tools build ## Take the README's picture of the demo, docs/start/console.png; four minutes
	cd console && CONSOLE_DEV=1 WAYSTATION_BIN="$(CURDIR)/bin/waystation" npm test --silent -- picture

console-cost: console-tools build ## Measure the CPU that ten open pages cost three nodes, idle and under load; ROUNDS=5 DURATION=30 takes 15 minutes
	go build -o bin/loadtest ./loadtest
	cd console && WAYSTATION_BIN="$(CURDIR)/bin/waystation" LOADTEST_BIN="$(CURDIR)/bin/loadtest" npm test --silent -- cost

KEYCLOAK := bin/keycloak-26.5.6

login-test: console-tools build $(KEYCLOAK)/bin/kc.sh ## Sign in at a real Keycloak, in the console and in a terminal; needs Java 17, Maven and Chromium
	cd console && KEYCLOAK_HOME="$(CURDIR)/$(KEYCLOAK)" WAYSTATION_BIN="$(CURDIR)/bin/waystation" npm test --silent -- login

$(KEYCLOAK)/bin/kc.sh:
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && mkdir -p bin && \
	(cd "$$dir" && mvn --quiet --batch-mode dependency:copy -Dartifact=org.keycloak:keycloak-quarkus-dist:$(KEYCLOAK:bin/keycloak-%=%):tar.gz -DoutputDirectory=.) && \
	tar -xzf "$$dir"/*.tar.gz -C bin
