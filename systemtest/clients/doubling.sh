#!/usr/bin/env bash
# Doubles the partitions of three nodes twice, under load from released clients that know nothing of splits. A node is killed during
# the second doubling. Each client is driven by a load test, which checks that no packet is lost, doubled or reordered.
#
#   doubling.sh [CLIENT...]    selects some of go, python and typescript
#
# GO_RELEASE and HTTP_RELEASE name the releases or commits of the clients. LOAD is the length of the load, which must outlast the
# doublings. Needs the git history; uses free loopback ports.
set -euo pipefail
cd "$(dirname "$0")/../.."

read -ra clients <<< "${*:-go python typescript}"
work=$(mktemp -d)
declare -A nodes loads
unset "${!WAYSTATION_@}" # the caller's key is for another cluster
cleanup() {
	local p
	for p in "${loads[@]}" "${nodes[@]}"; do kill -KILL "$p" 2> /dev/null || true; done
	rm -rf "$work"
}
trap cleanup EXIT

fail() { # WHAT
	tail -n 25 "$work"/*.log
	echo "doubling with released clients: $1" >&2
	exit 1
}

unpack() { # RELEASE FOLDER
	local commit
	commit=$(bash systemtest/docs/commit.sh "$1")
	mkdir "$2"
	git archive "$commit" | tar -xf - -C "$2"
}

echo "-- build"
go build -o "$work/" ./node ./loadtest
unpack "${GO_RELEASE:-0.2.0}" "$work/go"
unpack "${HTTP_RELEASE:-0.3.0}" "$work/http"
[[ " ${clients[*]} " != *" go "* ]] || (cd "$work/go" && go build -o "$work/released-loadtest" ./loadtest)

# The ports are below the range from which the kernel numbers outgoing connections, so no connection takes one while its node is down.
read -ra ports <<< "$(python3 -c '
import contextlib, random, socket
taken = []
while len(taken) < 12:
    with contextlib.suppress(OSError):
        s = socket.socket()
        s.bind(("127.0.0.1", random.randrange(10000, 32768)))
        taken.append(s)
print(*[s.getsockname()[1] for s in taken])')"
addresses="127.0.0.1:${ports[0]},127.0.0.1:${ports[1]},127.0.0.1:${ports[2]}"
waystation() { "$work/node" "$@" --addr "$addresses"; }

start() { # NUMBER
	local n=$1 join=127.0.0.1:${ports[6]}
	[ "$n" != 0 ] || join=none
	"$work/node" --name "n$n" --cluster-name doubling --data-dir "$work/data-$n" --memory-limit 512MiB --join "$join" \
		--listen "127.0.0.1:${ports[n]}" --http "127.0.0.1:${ports[3 + n]}" --gossip "127.0.0.1:${ports[6 + n]}" \
		--peer "127.0.0.1:${ports[9 + n]}" >> "$work/node-$n.log" 2>&1 &
	nodes[$n]=$!
}

# load runs a load test in place of the calling shell. This tree's load test takes the Python and TypeScript clients from the checkout
# in which it runs.
load() { # CLIENT FLAG...
	local flags=(--target "$addresses" --repos 200 --size 200 --rate 100 --workers 2 --warmup 1s "${@:2}")
	[ "$1" != go ] || exec "$work/released-loadtest" --workload synthetic "${flags[@]}"
	cd "$work/http" && exec "$work/loadtest" --client "$1" "${flags[@]}"
}

for n in 0 1 2; do
	start "$n"
	"$work/node" status --addr "127.0.0.1:${ports[n]}" --wait 60s > /dev/null || fail "node $n did not start"
done
waystation status --wait 90s --copies 3 > /dev/null || fail "there are no three copies"

echo "-- install the clients, and try them on 6 partitions"
for client in "${clients[@]}"; do
	(load "$client" --duration 1s) > "$work/$client.log" 2>&1 || fail "the $client client failed before any split"
done

echo "-- double under load"
for client in "${clients[@]}"; do
	load "$client" --duration "${LOAD:-180s}" > "$work/$client.log" 2>&1 &
	loads[$client]=$!
	# The released load test publishes before its group exists. Another test's group would finish those packets, which deletes them.
	while [ "$client" = go ] && [[ $(waystation group list) != *loadtest-* ]]; do
		kill -0 "${loads[go]}" 2> /dev/null || fail "the load of the go client ended before it had a group"
		sleep 0.1
	done
done
sleep 8
waystation partitions double --to 12 --wait 2m || fail "the first doubling failed"
waystation partitions double --to 24 --wait 0 || fail "the second doubling was refused"
sleep 1
kill -KILL "${nodes[1]}"
wait "${nodes[1]}" 2> /dev/null || true
start 1
waystation partitions double --to 24 --wait 2m || fail "the second doubling failed"
sleep 2
for client in "${clients[@]}"; do
	kill -0 "${loads[$client]}" 2> /dev/null || fail "the load of the $client client ended before the doublings: raise LOAD"
done

for client in "${clients[@]}"; do
	wait "${loads[$client]}" || fail "the load test with the $client client found a fault"
	unset "loads[$client]"
	echo "-- $client"
	tail -n 20 "$work/$client.log"
done
waystation verify || fail "the replicas differ"
echo "the released clients lost nothing while 6 partitions became 24"
