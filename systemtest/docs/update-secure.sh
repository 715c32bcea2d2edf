# shellcheck shell=bash
# The part of update.sh for SECURE=1: the nodes are updated and then secured, all under verified load.
# update.sh sources this file, and has defined its other functions and variables.

# Short load tests overlap, so that the load has no gap, and no step waits long for one to end.
load_seconds=10
declare -A running
load_started=-$load_seconds
keep_overlapping() { # starts a load test, unless the youngest will run for a while yet
	((SECONDS - load_started >= load_seconds / 2)) || return 0
	local log=$work/load-$((++loads)).txt
	"$loader" --target "$addresses" --workload synthetic --rate 250 --duration "${load_seconds}s" --warmup 0s --seed "$loads" > "$log" 2>&1 &
	running[$!]=$log nodes[load-$!]=$! load_started=$SECONDS
	until grep -q 'acked/s' "$log"; do
		kill -0 $! 2> /dev/null || fail "the load test did not start: $(< "$log")"
		sleep 0.1
	done
}
finish_loads() { # PID...
	local p
	for p in "$@"; do
		wait "$p" || fail "the load test found a fault: $(< "${running[$p]}")"
		unset "running[$p]" "nodes[load-$p]"
	done
}

# roll_in replaces each node with one that also has a certificate, the first key and these flags.
roll_in() { # FLAG...
	for n in 0 1 2; do
		keep_overlapping
		replace "$new" "$n" --admin-key-file "$work/admin.key" --tls-cert "$certs/n$n.pem" --tls-key "$certs/n$n-key.pem" \
			--peer-cert "$certs/n$n.pem" --peer-key "$certs/n$n-key.pem" --peer-ca "$certs/node-ca.pem" "$@"
	done
}

refused() { # CAUSE COMMAND...
	local answer
	! answer=$("${@:2}" 2>&1) || fail "this was not refused: ${*:2}"
	grep -qi -- "$1" <<< "$answer" || fail "the refusal of ${*:2} does not say '$1': $answer"
}

check_refusals() {
	local at
	for n in 0 1 2; do
		at=127.0.0.1:${ports[n]}
		"$new" status --addr "$at" --wait 60s > /dev/null || fail "node $n does not answer a call with a key and TLS"
		refused 'WAYSTATION_KEY' env -u WAYSTATION_KEY_FILE "$new" send --addr "$at" --repo update/refused "$work/packet-aa"
		refused 'requires TLS' "$new" send --addr "$at" --tls=false --repo update/refused "$work/packet-aa"
		at=127.0.0.1:${ports[3 + n]}
		refused 401 curl -sSf --cacert "$certs/node-ca.pem" -d hello "https://$at/v1/repos/update/refused/packets"
		refused 'requires TLS' curl -s --fail-with-body -H @<(echo "Authorization: Bearer $(< "$work/admin.key")") -d hello "http://$at/v1/repos/update/refused/packets"
	done
}

update_and_secure() {
	local certs=$work/certs loader=$work/load keyless
	"$new" key generate > "$work/admin.key"
	"$new" cert ca --dir "$certs" > /dev/null
	for n in 0 1 2; do "$new" cert node "n$n" --hosts 127.0.0.1 --dir "$certs" > /dev/null; done

	echo "-- each node is replaced, under load"
	for n in 0 1 2; do
		keep_overlapping
		replace "$new" "$n"
	done
	way_back open

	echo "-- the nodes get certificates and the first key, and still admit the clients of $released"
	roll_in --tls-optional --peer-tls accept

	echo "-- the clients change to a key and TLS, and the nodes to TLS among themselves"
	export WAYSTATION_TLS_CA=$certs/node-ca.pem WAYSTATION_KEY_FILE=$work/admin.key
	"$new" key create load --allow admin > "$work/load.key" 2> "$work/key.txt" || fail "no key was created: $(cat "$work/key.txt")"
	keyless=("${!running[@]}") loader=load_with_key load_started=-$load_seconds
	roll_in --tls-optional --peer-tls connect
	finish_loads "${keyless[@]}"

	echo "-- keys are required, and then TLS"
	keep_overlapping
	"$new" key require > /dev/null || fail "keys could not be required"
	roll_in
	check_refusals
	finish_loads "${!running[@]}"
	echo "$loads load tests found no fault"
	http=https://${http#http://}
}

load_with_key() { WAYSTATION_KEY_FILE=$work/load.key exec "$work/new-load" "$@"; } # FLAG...
