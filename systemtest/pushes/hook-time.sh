#!/usr/bin/env bash
# Prints the CPU time of Git commands with no hook, empty hooks, the hooks of a release, and the hooks of this tree.
# The Makefile's target git-hook-time lists the variables. It needs Linux, and measures the git on the PATH.
set -euo pipefail
cd "$(dirname "$0")/../.."
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
if [ -z "${RELEASED_BIN:-}" ]; then
	mkdir "$tree/source"
	git archive "$(bash systemtest/docs/commit.sh "${RELEASED:-0.4.0}")" | tar -x -C "$tree/source"
	go build -C "$tree/source" -o "$tree/released" .
fi
[ -n "${WAYSTATION_BIN:-}" ] || go build -o "$tree/waystation" .
go test ./systemtest/pushes -v -count=1 -timeout 0 -run TestHookTime -rounds "${ROUNDS:-5}" -only "${ONLY:-}" \
	-program "$(realpath "${WAYSTATION_BIN:-$tree/waystation}")" -released "$(realpath "${RELEASED_BIN:-$tree/released}")"
