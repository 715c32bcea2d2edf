#!/usr/bin/env bash
# Looks up the project's dependencies in the public databases of vulnerabilities: see `make vulnerabilities`.
# A check whose database cannot be reached is reported as not run. It fails the script only with REQUIRE=1.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
status=0

# The tools exit with an error both for a finding and for a failed request. So a finding is recognised by its text.
check() { # NAME FINDING_PATTERN COMMAND...
	if "${@:3}" > "$scratch/log" 2>&1; then
		echo "ok: $1"
	elif grep -qE "$2" "$scratch/log"; then
		cat "$scratch/log"
		echo "VULNERABLE: $1"
		status=1
	else
		tail -n 3 "$scratch/log" | cut -c 1-300
		echo "NOT RUN: $1"
		[ -z "${REQUIRE:-}" ] || status=1
	fi
}

# shellcheck disable=SC2317 # check calls it
pip_audit() { # the newest versions that the Python package allows, with its extras
	python3 -m venv "$scratch/venv" &&
		"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check pip-audit==2.10.1 &&
		python3 -c 'import tomllib
project = tomllib.load(open("client/python/pyproject.toml", "rb"))["project"]
print(*sum(project["optional-dependencies"].values(), project["dependencies"]), sep="\n")' > "$scratch/requirements.txt" &&
		"$scratch/venv/bin/pip-audit" --progress-spinner off --requirement "$scratch/requirements.txt"
}

check "the Go program and library" '^Vulnerability #' go tool -modfile=internal/tools/vuln/go.mod govulncheck ./...
for folder in console client/typescript; do
	check "the npm packages of $folder" '^# npm audit report' npm audit --prefix "$folder" --package-lock-only --omit dev
done
check "the Python client's packages" '^Found [0-9]+ known vulnerabilit' pip_audit
exit "$status"
