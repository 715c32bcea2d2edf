#!/usr/bin/env bash
# The drill's sender. It sends two packets a second to five repositories, and repeats each under its id until it has a
# receipt. The file `receipts` is its ledger. If the file `next-format` exists, the next packet has that format.
set -u
IFS=, read -ra nodes <<< "${WAYSTATION_ADDR//:7400/:7401}"
node=0
number=$(wc -l < receipts)
stopping=
trap 'stopping=1' TERM # between two packets, so that the ledger is complete

while [ -z "$stopping" ] && sleep 0.5; do
	if [ "${built-}" != "$number" ]; then # a resend must have the same content
		repo=acme/r$((number % 5)) format=v1 built=$number
		[ ! -e next-format ] || format=$(< next-format)
	fi
	if answer=$(curl -sS --fail-with-body --max-time 5 --cacert "$WAYSTATION_TLS_CA" -H @- -H "Waystation-Packet-Id: $number" \
		-H 'Content-Type: application/octet-stream' --data-binary "$number $format" \
		"https://${nodes[node]}/v1/repos/${repo/\//%2F}/packets" <<< "Authorization: Bearer $(< sender.key)" 2>&1); then
		echo "$repo $number" >> receipts
		number=$((number + 1))
		[ "$format" = v1 ] || rm next-format
	else
		printf '%(%T)T packet %s at %s: %s\n' -1 "$number" "${nodes[node]}" "${answer//$'\n'/ }"
		node=$(((node + 1) % ${#nodes[@]}))
	fi
done
