# Targets for the manual as a static site: included by the Makefile. They need Python 3.11 and Node.js 20, or later.
.PHONY: docs docs-test docs-tools lint-docs

DOCS_TOOLS := internal/tools/docs

docs-tools: $(DOCS_TOOLS)/.venv/installed $(DOCS_TOOLS)/node_modules/.installed

docs: docs-tools ## Build the manual with its search: open bin/manual/index.html; fails on a broken link
	$(DOCS_TOOLS)/.venv/bin/python $(DOCS_TOOLS)/build.py

docs-test: docs ## Build the manual, and try it in Chromium without a network
	cd $(DOCS_TOOLS) && .venv/bin/python -m unittest --quiet && node --test browser.test.js

lint-docs: clients ## Run ruff, mypy and eslint on the manual's generator
	client/python/.venv/bin/ruff check --config client/python/pyproject.toml $(DOCS_TOOLS)
	client/python/.venv/bin/ruff format --check --config client/python/pyproject.toml $(DOCS_TOOLS)
	client/python/.venv/bin/mypy --strict $(DOCS_TOOLS)/build.py
	client/typescript/node_modules/.bin/eslint --config client/typescript/eslint.config.js $(DOCS_TOOLS)/*.js

$(DOCS_TOOLS)/.venv/installed: $(DOCS_TOOLS)/requirements.txt
	python3 -m venv --clear $(@D)
	$(@D)/bin/python -m pip install --quiet --disable-pip-version-check --no-compile --no-deps --requirement $<
	touch $@

$(DOCS_TOOLS)/node_modules/.installed: $(DOCS_TOOLS)/package-lock.json
	cd $(<D) && npm ci --ignore-scripts --no-audit --no-fund
	touch $@
