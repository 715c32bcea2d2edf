#!/usr/bin/env bash
# Runs the blocks that need only the binaries and one machine, in an empty folder. Ports 7400 to 7433 must be free.
set -euo pipefail
cd "$(dirname "$0")/../.."
. systemtest/docs/blocks.sh

tree=$(mktemp -d)
cleanup() {
	local p
	cd /
	for p in /proc/[0-9]*; do # nodes, and workers that blocks left running
		[ "$(readlink "$p/cwd" 2> /dev/null)" != "$tree" ] || kill -KILL "${p#/proc/}" 2> /dev/null || true
	done
	rm -rf "$tree"
}
trap cleanup EXIT

go build -o "$tree/bin/" ./node ./loadtest
cp -r docs "$tree"
cd "$tree"
mv bin/node bin/waystation
export HOME="$tree" PATH="$tree/bin:$PATH" WAYSTATION_ADDR=127.0.0.1:7400
unset XDG_CACHE_HOME

fail() { # WHAT
	tail -n 40 ./*.log
	echo "$1" >&2
	exit 1
}

await() { # COMMAND...: retries until the command succeeds
	local until=$((SECONDS + 60))
	until "$@" > /dev/null 2>&1; do
		[ "$SECONDS" -lt "$until" ] || fail "waited 60 s for: $*"
		sleep 0.1
	done
}

start() { # BLOCK: starts the node that this block runs
	bash -c "exec env $(block "$1")" >> node.log 2>&1 &
	node=$!
	await curl -sf http://127.0.0.1:7401/readyz
}

stop() { # PID
	kill "$1"
	wait "$1" || fail "exit code $? after SIGTERM"
}

expect restarts
rm -r waystation-data

WAYSTATION_BACKLOG_PACKETS=5 start plain

expect call '^ *3$'
expect call-http '"state": *"done"' '"duplicate": *true'
expect result-ttl 'full-scan'

expect newest '^push 5 replaces 4, from base 0$'
waystation group delete reviewers --yes > /dev/null

expect pause '^billing: paused' '^resumed: billing'
expect purge 'Nothing was purged' '^purged: 1 packet'
expect seek 'continues with the packets accepted since'
waystation group delete billing --yes > /dev/null

waystation group create ci --order-policy block > /dev/null
expect publish '"packet_id": *"4711"'
waystation work --group ci --max 1 -- sh -c 'echo schema v7 unknown >&2; exit 65'

expect not-processed '^ci: blocked since .*now blocks this repository.*schema v7 unknown.*dead redrive --group ci'
exit_code=1 expect no-result 'is a dead letter'
expect safe '^safe to update +no: 6 of 6 partitions have fewer than 3 copies'
expect dead-files

waystation group create slow --repos acme/slow --lease 1h > /dev/null
echo x | waystation send --repo acme/slow > /dev/null
curl -fsS -d '{"wait_ms":10000}' http://127.0.0.1:7401/v1/groups/slow/pull > /dev/null
expect release-lease
timeout 30 waystation work --group slow --max 1 -- true

waystation backup backup-1
expect restore-longer
expect store '^[0-9T.]+Z-[0-9a-f]{8} .* complete'
expect from-store 'first-node holds node'
expect from-store 'holds a node already'

# The restored cluster is the mirror's target.
waystation --data-dir restored-data --join none --{listen,http,peer,gossip}=127.0.0.1:0 > target.log 2>&1 &
target=$!
await test -s restored-data/endpoints.json
to=$(sed -n 's/.*"grpc": *"\([^"]*\)".*/\1/p' restored-data/endpoints.json)
waystation send --addr "$to" --repo acme/later --deliver-after 59d change.diff | grep -x 'acme/later 1099511627777' ||
	fail "the restored cluster has another retention, or other numbers"
waystation send --repo acme/mirrored change.diff
timeout 120 bash -c "$(block mirror | sed "s/10.0.0.7:7400/$WAYSTATION_ADDR/; s/10.1.0.7:7400/$to/") --exit-when-empty"
waystation tail --addr "$to" acme/mirrored | grep 'fix the parser' || fail "the mirror's packet did not arrive"
stop "$target"

for _ in {1..6}; do curl -s -d x http://127.0.0.1:7401/v1/repos/acme/full/packets; done
await sh -c 'waystation nodes | grep refused'
expect slow '^EVENTS' 'refused +backlog.*acme/full.*--backlog-packets 5.*waits for group'
expect namespace-retention
waystation send --repo acme/later --deliver-after 29d change.diff || fail "the namespace's retention is not 30 days"
waystation namespace set default --retention cluster --yes
stop "$node"

expect retention
start small
waystation send --repo acme/later --deliver-after 29d change.diff || fail "the retention is not 30 days"
stop "$node"

exit_code=1 expect recover-plan 'nothing was changed'
expect recover
start recovered
waystation tail acme/mirrored | grep 'fix the parser' || fail "a packet is gone after the recovery"
stop "$node"
expect empty-partition

expect certificates
expect nodes
eval "$(block variables)"
expect ready '^durable copies +3' '^keys +required'
expect team
expect use '^api/users 1' '"sequence": *"2"' 'fix the parser' 'add a test'
expect refused 'requires a key' 'requires TLS' 'needs the permission read' 'ci-sender was revoked' 'cluster/admin-key-file .*key create'
expect stop
echo "-- every block works as it stands (${SECONDS}s)"
