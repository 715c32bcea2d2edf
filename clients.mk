# Targets for the Python and the TypeScript client: included by the Makefile. `go test ./...` runs their tests.
.PHONY: clients client-versions doubling-clients lint-clients mcp-trial package-test prebuilt sdk-responses sqs-clients sqs-stranded

# The drivers of the conformance scripts and of the load test follow their client's rules.
DRIVERS := $(CURDIR)/client/conformance $(CURDIR)/loadtest
MCP_DRIVERS := $(CURDIR)/systemtest/clients/mcp
SQS_DRIVERS := $(CURDIR)/systemtest/clients/sqs
SDK_RESPONSES := $(CURDIR)/client/provider/testdata/sdk

clients: ## Install the pinned tools of the Python and TypeScript clients inside the checkout, and build the latter
	go run ./internal/clientenv/install
	cd client/python && { cmp -s requirements-lint.txt .venv/.linters || { .venv/bin/python -m ensurepip --default-pip > /dev/null && \
	.venv/bin/pip install --quiet --disable-pip-version-check --no-compile -r requirements-lint.txt && cp requirements-lint.txt .venv/.linters; }; }

lint-clients: clients ## Run ruff, mypy, tsc and eslint
	cd client/python && .venv/bin/ruff check --config pyproject.toml . $(DRIVERS) $(MCP_DRIVERS)/python $(SQS_DRIVERS)/python $(SDK_RESPONSES)
	cd client/python && .venv/bin/ruff format --check --config pyproject.toml . $(DRIVERS) $(MCP_DRIVERS)/python $(SQS_DRIVERS)/python $(SDK_RESPONSES)
	cd client/python && .venv/bin/mypy
	cd $(MCP_DRIVERS)/python && $(CURDIR)/client/python/.venv/bin/mypy --strict --python-executable .venv/bin/python driver.py
	cd $(SQS_DRIVERS)/python && $(CURDIR)/client/python/.venv/bin/mypy --strict --ignore-missing-imports --no-site-packages driver.py tasks.py
	cd $(SDK_RESPONSES) && $(CURDIR)/client/python/.venv/bin/mypy --strict --ignore-missing-imports --no-site-packages generate.py
	cd client/typescript && npm run --silent lint
	client/typescript/node_modules/.bin/eslint --config client/typescript/eslint.config.js --no-error-on-unmatched-pattern $(DRIVERS) $(MCP_DRIVERS)/typescript $(SQS_DRIVERS)/typescript

prebuilt: clients ## Build the TypeScript client into the folder that git installs use; commit the result
	node client/typescript/scripts/build.js client/typescript/prebuilt

sdk-responses: ## Build the model providers' responses for the tests of client/provider from the pinned SDKs; commit the result
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && python3 -m venv "$$dir" && cd $(SDK_RESPONSES) && \
	"$$dir/bin/pip" install --quiet --no-compile -r requirements.txt && "$$dir/bin/python" generate.py > "$$dir/out" && cp "$$dir/out" responses.jsonl

client-versions: ## Test the clients on the oldest and newest Python, Node.js and Celery, with the long tests; needs micromamba; ONLY=oldest-python selects one run
	bash systemtest/clients/versions.sh $(ONLY)

doubling-clients: ## Double the partitions under load from the released Go, Python and TypeScript clients; needs the Git history
	bash systemtest/clients/doubling.sh

mcp-trial: ## Let ten official MCP clients work off pieces of work while clients and a node are killed; PIECES=1000
	go test ./systemtest/clients/mcp -count=1 -v -run TestTenClients -pieces $(or $(PIECES),1000)

sqs-clients: ## Run boto3, AWS's SDKs for Go and JavaScript, sqs-consumer and Celery on three nodes, while a node is killed and the partitions are doubled; test the recipes for nginx, which must be installed
	go test ./systemtest/clients/sqs -count=1 -v -timeout 30m -trial

sqs-stranded: ## Run AWS's SDKs for MINUTES=60 with a visibility timeout of an hour, while a node is killed or paused every minute; each message must arrive once and in time
	go test ./systemtest/clients/sqs -run NoMessageIsStranded -count=1 -v -timeout 0 -stranded $(if $(filter file,$(origin MINUTES)),60,$(MINUTES))

package-test: ## Install the last commit's Python and TypeScript packages outside the checkout, and run the guides' examples
	bash systemtest/docs/packages.sh
