# Targets for the recipe of docs/guides/exactly-once.md: included by the Makefile. They use the clients' tools.
.PHONY: postgres-drivers postgres-test lint-postgres

POSTGRES_PYTHON := PYTHONPATH="$(CURDIR)/bin/psycopg:$(CURDIR)/client/python/src" client/python/.venv/bin/python

postgres-drivers: clients bin/psycopg/.installed examples/postgres/node_modules/.installed

postgres-test: postgres-drivers $(if $(WAYSTATION_BIN),,build) ## Test the recipe for PostgreSQL through kills and freezes; skips without PostgreSQL; ARGS="-k worker" selects tests
	WAYSTATION_BIN="$(or $(WAYSTATION_BIN),$(CURDIR)/bin/waystation)" $(POSTGRES_PYTHON) -m pytest -ra -n 2 --dist worksteal --timeout 300 examples/postgres $(ARGS)

lint-postgres: postgres-drivers ## Run ruff, mypy, tsc and eslint on the recipe for PostgreSQL
	$(POSTGRES_PYTHON) -m ruff check --config client/python/pyproject.toml examples/postgres
	$(POSTGRES_PYTHON) -m ruff format --check --config client/python/pyproject.toml examples/postgres
	$(POSTGRES_PYTHON) -m mypy --strict examples/postgres/*.py
	client/typescript/node_modules/.bin/tsc --project examples/postgres
	client/typescript/node_modules/.bin/eslint --config client/typescript/eslint.config.js examples/postgres/worker.ts

bin/psycopg/.installed: examples/postgres/requirements.txt | clients
	rm -rf $(@D)
	client/python/.venv/bin/python -m pip install --quiet --disable-pip-version-check --no-compile --no-deps --target $(@D) --requirement $<
	touch $@

# The client is linked by hand, because npm would rebuild it while other tests use it.
examples/postgres/node_modules/.installed: examples/postgres/package-lock.json
	cd $(<D) && npm ci --ignore-scripts --no-audit --no-fund
	ln -s ../../../client/typescript $(@D)/waystation
	touch $@
