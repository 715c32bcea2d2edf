#!/usr/bin/env bash
# Tests the Python and TypeScript packages of the last commit as a user gets them, outside the checkout.
# It installs each from its built package and from a git URL, and runs the docs' examples with both, each against a new node.
#
# An example is a fenced block below `<!-- example: FILE -->`. It must end by itself with exit code 0.
set -euo pipefail
cd "$(dirname "$0")/../.."
checkout=$PWD dir=$(mktemp -d)
trap 'wait; rm -rf "$dir"' EXIT
unset "${!WAYSTATION_@}"

fail() { echo "$1" >&2; exit 1; }

install_into() { # FOLDER PYTHON_REQUIREMENT NPM_PACKAGE
	echo "-- pip install '$2'; npm install '$3'"
	mkdir "$1"
	(
		cd "$1"
		python3 -m venv .venv
		.venv/bin/pip install --quiet --disable-pip-version-check --no-compile "$2"
		echo '{"private": true}' > package.json
		npm install --ignore-scripts --no-audit --no-fund --prefer-offline --loglevel=error "$3"
		.venv/bin/python -c 'import importlib.resources as r; assert r.files("waystation").joinpath("py.typed").is_file()'
		node --input-type=commonjs -e 'require("waystation").Client.name; require("waystation/testing")'
		node --input-type=module -e 'import { Client } from "waystation"; import { temporaryNode } from "waystation/testing"'
	)
}

install_all() {
	go build -o "$dir/waystation" ./node
	# Build in a clone: npm rewrites the folder dist, which tests may be using in the checkout.
	git clone --quiet --shared . "$dir/source"
	cd "$dir"
	(cd source/client/typescript && npm ci --ignore-scripts --no-audit --no-fund --prefer-offline --loglevel=error && npm pack --silent --pack-destination "$dir")
	diff -rq source/client/typescript/{dist,prebuilt} || fail "client/typescript/prebuilt is stale: run make prebuilt, and commit the result"
	python3 -m venv builder
	builder/bin/pip wheel --quiet --disable-pip-version-check --no-deps source/client/python
	rm -rf source builder
	install_into built "$(echo "$dir"/waystation-*.whl)[celery]" "$(echo "$dir"/waystation-*.tgz)"
	# With a name before it, pip 23 refuses a URL without a host.
	install_into git "waystation[celery] @ git+file://localhost$checkout#subdirectory=client/python" "git+file://$checkout"
	echo "-- pnpm add 'git+file://$checkout'"
	mkdir pnpm && cd pnpm && echo '{"private": true}' > package.json
	npx --yes --prefer-offline pnpm@10.28.0 add --reporter=append-only --store-dir "$dir/pnpm-store" "git+file://$checkout"
	node -e 'require("waystation").Client.name; require("waystation/pool")'
}

# with_node runs an example against the temporary node of the installed Python package.
with_node='
import os, pathlib, re, subprocess, sys, urllib.request
from waystation.testing import TemporaryNode
example = pathlib.Path(sys.argv[2])
with TemporaryNode() as node:
    example.write_text(re.sub(r"(127\.0\.0\.1|localhost):7401", node.address, example.read_text()))
    subprocess.run(sys.argv[1:], env=os.environ | {"WAYSTATION_ADDR": node.address}, stdin=subprocess.DEVNULL, timeout=120, check=True)
    metrics = urllib.request.urlopen(f"http://{node.address}/metrics").read().decode()
    assert re.search(r"^waystation_publish_duration_seconds_count\S* [1-9]", metrics, re.M), "the example has published nothing"
'

run_example() { # FOLDER PAGE FILE
	local interpreter=node
	[[ $3 != *.py ]] || interpreter=.venv/bin/python
	echo "-- $3 of $2, installed from $1"
	awk -v want="<!-- example: $3 -->" '$0 == want { on = 1; next } on && /^```/ { if (inside++) exit; next } on' "$2" > "$dir/$1/$3"
	(cd "$dir/$1" && WAYSTATION_BIN=$dir/waystation .venv/bin/python -c "$with_node" "$interpreter" "$3") || fail "$3 of $2 failed"
}

run_examples() { # FOLDER
	local page file
	for page in docs/start/{first-program,how-do-i}.md docs/guides/{python,typescript}.md docs/integrations/celery.md; do
		grep -q '^<!-- example: ' "$page" || fail "$page has no example"
		for file in $(sed -n 's/^<!-- example: \(.*\) -->$/\1/p' "$page"); do
			run_example "$1" "$page" "$file"
		done
	done
}

(install_all)
run_examples git > "$dir/git.log" 2>&1 & # the examples mostly wait
run_examples built
wait $! || fail "$(cat "$dir/git.log")"
echo "-- every example works with both installations"
