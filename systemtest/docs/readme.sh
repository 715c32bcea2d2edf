#!/usr/bin/env bash
# Runs the examples of the README, docs/start and the guides that need the source tree, as a newcomer
# would paste them: in a copy of the tree, against nodes started with the README's first command.
# Fails if an example fails or lacks the expected output. The nodes discover each other through a private
# folder, so they never join other nodes on this machine. Ports 7400 to 7403 must be free.
set -euo pipefail
cd "$(dirname "$0")/../.."

tree=$(mktemp -d)
nodes=()
cleanup() {
	local p
	for p in "${nodes[@]}"; do
		pkill -INT -P "$p" 2>/dev/null || true # go run's child, the node itself
	done
	for p in "${nodes[@]}"; do
		for _ in $(seq 150); do
			kill -0 "$p" 2>/dev/null || break
			sleep 0.2
		done
		pkill -KILL -P "$p" 2>/dev/null || true
		kill -KILL "$p" 2>/dev/null || true
		wait "$p" 2>/dev/null || true
	done
	cd / # the processes left in the copy are background examples
	for p in /proc/[0-9]*; do
		[ "$(readlink "$p/cwd" 2>/dev/null)" != "$tree" ] || kill "${p#/proc/}" 2>/dev/null || true
	done
	rm -rf "$tree"
}
trap cleanup EXIT

GOENV=$(go env GOENV) GOCACHE=$(go env GOCACHE) GOMODCACHE=$(go env GOMODCACHE) GOPATH=$(go env GOPATH)
export GOENV GOCACHE GOMODCACHE GOPATH HOME="$tree/home"
unset XDG_CACHE_HOME WAYSTATION_ADDR
mkdir "$HOME"

git ls-files -z --cached --others --exclude-standard | tar --null -T - -cf - 2>/dev/null | tar -xf - -C "$tree"
cd "$tree"

. systemtest/docs/blocks.sh

grep -qx 'go run ./node' README.md && grep -q '^go test ' README.md ||
	{ echo "the README's two commands are gone" >&2; exit 1; }

# Compile the copy first, so that the timeouts below cover only the start of the nodes.
go run ./node version > /dev/null

start() { # BLOCK LOG: starts another node
	bash -c "exec $(block "$1")" > "$2" 2>&1 &
	nodes+=($!)
}

fail() { # WHAT
	tail -n 40 node*.log
	echo "$1" >&2
	exit 1
}

start node node.log
for _ in $(seq 300); do
	curl -sf http://127.0.0.1:7401/readyz > /dev/null && break
	kill -0 "${nodes[0]}" 2>/dev/null || fail "the node ended"
	sleep 0.2
done
curl -sf http://127.0.0.1:7401/readyz > /dev/null || fail "the node is not ready"

shows first-send
shows first-work
shows steps-send
shows steps-work
shows steps-fail
shows steps-dead
shows steps-redrive

shows go

# The group also has packets of other repositories. This example probably pulls one, and must settle it.
curl -sf http://127.0.0.1:7401/v1/packets -d "{\"packets\":[$(printf '{"repo_id":"other/%d","kind":"email","text":"x"},' {1..5} | sed 's/,$//')]}" > /dev/null
if command -v jq > /dev/null; then
	expect curl '"repo_id":"acme"' '"lease_token"' '^\{"results":\[\{"repo_id":"[^"]*","sequence":"[0-9]+"\}\]\}'
else
	echo "-- NOT RUN: the block curl: there is no jq here"
fi
go run ./node work --group emails --exit-when-empty -- true

go build -o bin/waystation ./node # the guides use the installed program
PATH=$tree/bin:$PATH
expect stubs
waystation group create indexer --repos acme/stubs
echo 'for the stubs' | waystation send --repo acme/stubs
block stubs 2 > indexer.py
PYTHONPATH=stubs /usr/bin/python3 -u indexer.py > indexer.log 2>&1 &
timeout 60 sh -c 'until grep "for the stubs" indexer.log; do sleep 0.2; done' || fail "the gRPC worker got no packet: $(cat indexer.log)"
expect fence 'acme/fence written' 'acme/fence refused: too late'
expect github '"packet_id": *"72d3162e' 'a genuine ping of octocat/hello'

start another node2.log
start another node3.log
shows steps-three
shows steps-kill
[ -d waystation-data-2 ] && [ -d waystation-data-3 ] || fail "the second and third node have no folders of their own"
echo "-- every block works as it stands"
