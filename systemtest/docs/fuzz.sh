#!/usr/bin/env bash
# Runs each fuzz target of the main module, and then lists those that failed.
#
#   fuzz.sh TIME    the time for each target, such as 30s
set -euo pipefail
cd "$(dirname "$0")/../.."
time=$1 log=$(mktemp) failed=()
trap 'rm "$log"' EXIT

fuzz() { # PACKAGE TARGET
	go test -vet=off -run '^$' -fuzz "^$2\$" -fuzzminimizetime 200x -fuzztime "$time" "$1" 2>&1 < /dev/null | tee "$log"
}

# Go 1.26 can report the end of the time as a failure (go.dev/issue/75804). Such a run is repeated once.
hit_own_deadline() { grep -qx '    context deadline exceeded' "$log" && ! grep -q 'Failing input written' "$log"; }

packages=$(go list -f '{{.ImportPath}} {{.Dir}}' ./...)
while read -r package dir; do
	while read -r _ target; do
		echo "== $package $target"
		fuzz "$package" "$target" || { hit_own_deadline && fuzz "$package" "$target"; } || failed+=("$package $target")
	done < <(grep -hos '^func Fuzz[[:alnum:]_]*' "$dir"/*_test.go) # `go test -list` would link the tests of every package
done <<< "$packages"

((${#failed[@]} == 0)) || { printf 'FAILED: %s\n' "${failed[@]}" >&2 && exit 1; }
