#!/usr/bin/env bash
# Tests an update from a released build to this one, as docs/operate/upgrades.md describes it.
# Three nodes of the released build get packets, dead letters, a result and a backup. From the previous release, they are then
# replaced one at a time, changed back, and replaced again, under load from a client of that build. From an older one,
# a single new node must refuse to start, and then all nodes are killed and replaced together.
# Afterwards all data must be in the default namespace, the replicas must agree, only the upgrade
# must close the way back, a backlog must survive outside the log, and the backup must restore.
# With SECURE=1 the nodes do not go back, but get keys and TLS: see update-secure.sh.
# Needs the git history; uses free loopback ports.
set -euo pipefail
cd "$(dirname "$0")/../.."

released=${RELEASED:-0.6.0}
commit=$(bash systemtest/docs/commit.sh "$released")
work=$(mktemp -d)
declare -A nodes
unset "${!WAYSTATION_@}" # the caller's key is for another cluster
cleanup() {
	local p
	for p in "${nodes[@]}"; do kill -KILL "$p" 2>/dev/null || true; done
	rm -rf "$work"
}
trap cleanup EXIT
export XDG_CACHE_HOME="$work/cache" GOCACHE GOMODCACHE
GOCACHE=$(env -u XDG_CACHE_HOME go env GOCACHE) GOMODCACHE=$(go env GOMODCACHE)

fail() { # WHAT
	tail -n 25 "$work"/node-*.log
	echo "update from $released: $1" >&2
	exit 1
}

echo "-- build $released and this tree"
mkdir "$work/tree"
git archive "$commit" | tar -xf - -C "$work/tree"
(cd "$work/tree" && go build -o "$work/old" ./node && go build -o "$work/load" ./loadtest)
go build -o "$work/new" ./node
[ -z "${SECURE:-}" ] || go build -o "$work/new-load" ./loadtest
old=$work/old new=$work/new

# The ports are below the range from which the kernel numbers outgoing connections, so no connection takes one while
# its node is down. $(…) waits until Python has ended, and so has released them.
read -ra ports <<< "$(python3 -c '
import contextlib, random, socket
taken = []
while len(taken) < 16:
    with contextlib.suppress(OSError):
        s = socket.socket()
        s.bind(("127.0.0.1", random.randrange(10000, 32768)))
        taken.append(s)
print(*[s.getsockname()[1] for s in taken])')"
addresses="127.0.0.1:${ports[0]},127.0.0.1:${ports[1]},127.0.0.1:${ports[2]}"
http=http://127.0.0.1:${ports[3]}
export WAYSTATION_ADDR=$addresses

start() { # BINARY NUMBER FLAG...
	local n=$2 join=127.0.0.1:${ports[6]}
	[ "$n" != 0 ] || join=none
	[ ! -d "$work/data-1" ] || join=127.0.0.1:${ports[6]},127.0.0.1:${ports[7]},127.0.0.1:${ports[8]}
	"$1" --name "n$n" --cluster-name update --data-dir "$work/data-$n" --memory-limit 512MiB --join "$join" \
		--listen "127.0.0.1:${ports[n]}" --http "127.0.0.1:${ports[3 + n]}" --gossip "127.0.0.1:${ports[6 + n]}" \
		--peer "127.0.0.1:${ports[9 + n]}" "${@:3}" >> "$work/node-$n.log" 2>&1 &
	nodes[$n]=$!
}
end() { # NUMBER
	kill -TERM "${nodes[$1]}"
	wait "${nodes[$1]}" || fail "node $1 ended with exit code $?"
	unset "nodes[$1]"
}

newest_format() { find "$1" -name storage-format.md -exec sed -n 's/^| state \([0-9]*\) |.*/\1/p' {} + | tail -n 1; } # DOCS
released_format=$(newest_format "$work/tree/docs")

# way_back waits for status to say that the way back is open, or closed. The node that answers may lag.
way_back() { # open|closed
	local status now
	[ "$released_format" != "$(newest_format docs)" ] || return 0 # with one format, no level is left to raise
	for _ in $(seq 100); do
		status=$("$new" status) && case $status in *'you can still go back'*) now=open ;; *) now=closed ;; esac
		[ "${now:-}" != "$1" ] || return 0
		sleep 0.1
	done
	fail "the way back should be $1: $status"
}

# agree compares the replicas. A node that has just restarted may not be reached yet, and is then not compared. That
# outcome alone is tried again.
agree() { # BINARY WHEN
	local out
	for _ in $(seq 10); do
		out=$("$1" verify 2>&1) && { echo "$out"; return 0; }
		echo "$out"
		! grep -qv 'not compared' <<< "$out" || break
		sleep 1
	done
	fail "the replicas differ $2: $out"
}

dead() { "$1" dead list --group fails | grep -c update/waits || true; } # BINARY

echo "-- three nodes of $released"
for n in 0 1 2; do
	start "$old" "$n"
	"$old" status --addr "127.0.0.1:${ports[n]}" --wait 60s > /dev/null || fail "node $n did not start"
done
"$old" status --wait 90s --copies 3 > /dev/null || fail "there are no three copies"

echo "-- what has to be there afterwards"
for n in $(seq 40); do echo "packet $n"; done | split -l 1 - "$work/packet-"
"$old" group create waits > /dev/null
"$old" group create fails --max-attempts 1 --order-policy park > /dev/null
"$old" send --repo update/waits "$work"/packet-* > /dev/null
"$old" send --repo update/later --deliver-after 5s "$work/packet-aa" > /dev/null
"$old" work --group fails --max 1 -- false > /dev/null 2>&1 || true
"$old" send --repo update/answer --id question "$work/packet-aa" > /dev/null
"$old" group create answers > /dev/null
curl -sf "$http/v1/groups/answers/pull" -d '{"max":100,"wait_ms":20000,"worker":"w"}' | python3 -c '
import base64, json, sys
done = [{"repo_id": d["repo_id"], "sequence": d["sequence"], "lease_token": d["lease_token"], "outcome": "done",
         "result": base64.b64encode(b"the answer").decode()} for d in json.load(sys.stdin)["deliveries"]]
json.dump({"settlements": done}, sys.stdout)' > "$work/settle.json"
curl -sf "$http/v1/groups/answers/settle" -d @"$work/settle.json" > /dev/null
for try in $(seq 100); do # the node parks the packets in several steps
	[ "$(dead "$old")" != 40 ] || break
	[ "$try" != 100 ] || fail "$(dead "$old") dead letters, want 40"
	sleep 0.1
done
"$old" backup "$work/backup" > /dev/null

replace() { # BINARY NUMBER FLAG...
	end "$2"
	start "$@"
	"$new" status --wait 90s --copies 3 > /dev/null || fail "three copies are not back after node $2 was replaced"
}
roll() { for n in 0 1 2; do replace "$1" "$n"; done; } # BINARY
load=
keep_loading() { # starts a load, unless one is still running
	[ -z "$load" ] || ! kill -0 "$load" 2>/dev/null || return 0
	finish_load
	"$work/load" --target "$addresses" --workload synthetic --rate 500 --duration 45s --warmup 1s --seed $((++loads)) > "$work/load.txt" 2>&1 &
	load=$!
	sleep 3
}
finish_load() { [ -z "$load" ] || wait "$load" || { cat "$work/load.txt"; fail "the load test of $released found a fault"; }; }

update_and_go_back() {
	echo "-- each node is replaced, under load"
	keep_loading
	roll "$new"
	way_back open
	"$new" send --repo update/between --id once "$work/packet-aa" > /dev/null
	"$new" group list > /dev/null
	"$new" repos > /dev/null
	echo "-- and back, and forward again"
	keep_loading
	roll "$old"
	agree "$old" "after going back"
	"$old" send --repo update/between --id once "$work/packet-aa" | grep -q duplicate || fail "a packet of this build is gone after going back"
	keep_loading
	roll "$new"
	finish_load
}

kill_and_update() {
	echo "-- one node of this build refuses to start, and its folder still serves $released"
	end 2
	start "$new" 2
	for _ in $(seq 600); do kill -0 "${nodes[2]}" 2> /dev/null || break; sleep 0.1; done
	! kill -0 "${nodes[2]}" 2> /dev/null && grep -q 'stop all nodes' "$work/node-2.log" || fail "a node of this build has started beside $released"
	start "$old" 2
	"$old" status --wait 90s --copies 3 > /dev/null || fail "the refused start has changed the cluster"
	echo "-- all nodes are killed after a load, and start with this build"
	"$work/load" --target "$addresses" --workload synthetic --rate 500 --duration 5s --warmup 1s > "$work/load.txt" 2>&1 || fail "$(cat "$work/load.txt")"
	"$old" send --repo update/between --id once "$work/packet-aa" > /dev/null
	kill -KILL "${nodes[@]}"
	wait "${nodes[@]}" 2> /dev/null || true
	for n in 0 1 2; do start "$new" "$n"; done
	"$new" status --wait 90s --copies 3 > /dev/null || fail "the cluster did not start with this build"
	"$new" send --repo update/between --id once "$work/packet-aa" | grep -q duplicate || fail "the last packet before the kill is gone"
}

loads=0
if [ "${released_format:-0}" -lt $(($(newest_format docs) - 1)) ]; then
	kill_and_update
elif [ -n "${SECURE:-}" ]; then
	source systemtest/docs/update-secure.sh
	update_and_secure
else
	update_and_go_back
fi

echo "-- everything is there"
agree "$new" "after the update"
[ "$("$new" result update/answer question --group answers)" = "the answer" ] || fail "the result is gone"
[ "$(dead "$new")" = 40 ] || fail "dead letters are gone"
"$new" namespace create acme > /dev/null || fail "a namespace was refused"
way_back open
"$new" upgrade --yes > /dev/null || fail "the upgrade was refused"
way_back closed
[ "$("$new" group list --namespace acme | wc -l)" = 1 ] || fail "groups are in another namespace than default"
echo "-- a backlog that has left the log, by both builds' backups"
"$new" backup "$work/first-backup" > /dev/null # a replica detaches entries only after its first spill
for n in $(seq 41 80); do echo "packet $n"; done | split -l 1 - "$work/packet-z"
"$new" send --repo update/waits "$work"/packet-z* > /dev/null
"$new" backup "$work/new-backup" > /dev/null
compgen -G "$work/data-*/log/DETACHED" > /dev/null || fail "the backup has detached no entries"
[ -n "${SECURE:-}" ] || roll "$new"
"$new" dead redrive --group fails --all > /dev/null
python3 - "$http" > "$work/got.txt" <<'EOF'
import base64, json, os, ssl, sys, urllib.request
headers, tls = {"Content-Type": "application/json"}, ssl.create_default_context(cafile=os.getenv("WAYSTATION_TLS_CA"))
if key_file := os.getenv("WAYSTATION_KEY_FILE"):
    headers["Authorization"] = "Bearer " + open(key_file).read().strip()
def call(path, body):
    request = urllib.request.Request(sys.argv[1] + path, json.dumps(body).encode(), headers)
    return json.load(urllib.request.urlopen(request, context=tls))
while got := call("/v1/groups/waits/pull", {"max": 1000, "wait_ms": 3000, "worker": "w"})["deliveries"]:
    done = [{k: d[k] for k in ("repo_id", "sequence", "lease_token")} | {"outcome": "done"} for d in got]
    assert not [r for r in call("/v1/groups/waits/settle", {"settlements": done})["results"] if "error" in r]
    for d in got:
        if d["repo_id"] == "update/waits":
            print(base64.b64decode(d["content"]).decode(), end="")
EOF
cat "$work"/packet-* | diff - "$work/got.txt" || fail "packets are gone, or out of order"
agree "$new" "after the corrected rules are in force"
for n in 0 1 2; do end "$n"; done
unset WAYSTATION_KEY_FILE WAYSTATION_TLS_CA
alone=(--join none --listen "127.0.0.1:${ports[12]}" --http "127.0.0.1:${ports[13]}" --gossip "127.0.0.1:${ports[14]}" --peer "127.0.0.1:${ports[15]}")
# A released build must refuse the folder only if this build has a newer format.
if [ "$released_format" != "$(newest_format docs)" ]; then
	! timeout 30 "$old" --data-dir "$work/data-0" "${alone[@]}" > "$work/refused.txt" 2>&1 && grep -Eq '(log format 3|state format [12][0-9]), this program knows up to' "$work/refused.txt" ||
		fail "the released build took a folder of a newer format: $(cat "$work/refused.txt")"
fi

echo "-- the backup of $released, restored with this build"
"$new" restore "$work/backup" --data-dir "$work/restored" > /dev/null
"$new" --name r --cluster-name restored --data-dir "$work/restored" --memory-limit 512MiB "${alone[@]}" > "$work/node-r.log" 2>&1 &
nodes[r]=$!
export WAYSTATION_ADDR=127.0.0.1:${ports[12]}
"$new" status --wait 60s > /dev/null || fail "the restored node did not start"
[ "$("$new" result update/answer question --group answers)" = "the answer" ] || fail "the result is not in the backup"
[ "$(dead "$new")" = 40 ] || fail "dead letters are not in the backup"
end r
echo "the update from $released${SECURE:+, and turning on keys and TLS,} lost nothing"
