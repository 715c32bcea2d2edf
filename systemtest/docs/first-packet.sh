#!/usr/bin/env bash
# Measures the time from nothing until a worker has the first packet, for the last commit. Run it on an
# idle machine. The arguments name the ways (default: all three):
#   binary   check and unpack a release's archive. The archive is built first, or taken from the folder DIST
#   install  git clone and go install, with empty build and module caches
#   run      git clone and go run ./node, with empty build and module caches
# Waystation itself comes from the local disk, and its dependencies from GOPROXY.
set -euo pipefail
cd "$(dirname "$0")/../.."

checkout=$PWD
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
platform=$(go env GOOS)/$(go env GOARCH)
GOENV=$(go env GOENV)
export GOENV
unset XDG_CACHE_HOME "${!WAYSTATION_@}"

now() { echo "${EPOCHREALTIME//[.,]/}"; }

# first_packet PROGRAM...: starts a node, sends a packet, and notes when a worker has printed it.
first_packet() {
	"$@" > node.log 2>&1 &
	local node=$!
	trap 'kill "$(sed -n "s/.*\"pid\": *\([0-9]*\).*/\1/p" waystation-data/endpoints.json)" 2> /dev/null; wait' EXIT
	until [ -s waystation-data/endpoints.json ]; do
		kill -0 "$node" 2> /dev/null || { cat node.log >&2; exit 1; }
		sleep 0.05
	done
	echo hello | "$@" send --repo acme/api > /dev/null
	"$@" work --group ci --repos '*' --max 1 -- cat 2> work.log | { read -r line && [ "$line" = hello ] && now > "$tree/ended"; }
}

by_binary() {
	cp "$DIST"/*_"${platform/\//_}".tar.gz "$DIST/SHA256SUMS" .
	grep -F "$(echo ./*.tar.gz | cut -c3-)" SHA256SUMS | sha256sum --check --quiet
	tar -xzf ./*.tar.gz
	first_packet waystation_*/waystation
}

by_install() {
	git clone --quiet "$checkout" waystation
	go install -C waystation . 2> install.log || { cat install.log >&2; exit 1; }
	first_packet waystation
}

by_run() {
	git clone --quiet "$checkout" waystation
	cd waystation
	first_packet go run ./node
}

measure() { # WAY
	local dir=$tree/$1 began
	mkdir -p "$dir/home"
	(
		export GOFLAGS=-modcacherw GOMODCACHE=$dir/modules GOBIN=$dir/bin PATH=$dir/bin:$PATH
		export HOME=$dir/home GOCACHE=$dir/cache GOPATH=$dir/go
		cd "$HOME"
		now > "$tree/began"
		"by_$1"
	)
	began=$(cat "$tree/began")
	local ms=$((($(cat "$tree/ended") - began) / 1000))
	printf '%-8s %4d.%d s\n' "$1" $((ms / 1000)) $((ms % 1000 / 100))
	rm -rf "$dir" "$tree/ended"
}

[ $# -gt 0 ] || set -- binary install run
for way; do
	declare -F "by_$way" > /dev/null || { echo "unknown way $way: want binary, install or run" >&2; exit 2; }
done
echo "$(go version), $(getconf _NPROCESSORS_ONLN) cores, CGO_ENABLED=$(go env CGO_ENABLED)"
for way; do
	if [ "$way" = binary ]; then
		[ -n "${DIST:-}" ] || make --no-print-directory release TARGETS="$platform" DIST="$tree/dist" > /dev/null
		DIST=$(cd "${DIST:-$tree/dist}" && pwd)
		echo "the archive has $(($(cat "$DIST"/*_"${platform/\//_}".tar.gz | wc -c) / 1000000)) MB"
	fi
	measure "$way"
done
