#!/bin/bash
# Runs backup, listing, retention and restore against real S3-compatible servers, each with a plain
# bucket and one with Object Lock. Usage, from the root of the tree: servers.sh PROGRAM [SERVER...]
#
# micromamba installs the servers into bin/ on first use. All else happens in a network namespace
# that has only loopback. It needs curl 7.75 or later, openssl, iproute2 and unshare.
set -euo pipefail

declare -A packages=([seaweedfs]=seaweedfs=4.18 [minio]=minio-server=2025.01.20.14.49.07)
root=$PWD program=$(realpath "$1")
shift
[ $# -gt 0 ] || set -- seaweedfs minio

folder_of() { echo "$root/bin/${packages[$1]/=/-}"; }

if [ -z "${IN_NAMESPACE:-}" ]; then
	for server; do
		[ -n "${packages[$server]:-}" ] || { echo "unknown server $server: want seaweedfs or minio" >&2; exit 2; }
		[ -d "$(folder_of "$server")/bin" ] ||
			micromamba create --quiet --yes --prefix "$(folder_of "$server")" --override-channels --channel conda-forge "${packages[$server]}"
	done
	# An empty environment keeps the user's own credentials, proxy and nodes out.
	exec env -i IN_NAMESPACE=1 PATH="$PATH" TMPDIR="${TMPDIR:-/tmp}" unshare --map-root-user --net bash "$0" "$program" "$@"
fi

ip link set lo up
work=$(mktemp -d) failures=0
# SeaweedFS names its sockets after its ports, and has no flag to move them.
trap 'kill $(jobs -p) 2> /dev/null || true; wait; rm -rf "$work" /tmp/seaweedfs-*-grpc-1741[0-3].sock' EXIT
cd "$work"
export HOME=$work AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=secret-of-tester AWS_ENDPOINT_URL=http://127.0.0.1:7410
export AWS_DEFAULT_REGION=eu-west-1

start_seaweedfs() {
	exec "$(folder_of seaweedfs)/bin/weed" server -dir "$work/seaweedfs" -ip 127.0.0.1 -master.telemetry=false \
		-s3 -s3.port 7410 -s3.port.iceberg 0 -master.port 7411 -volume.port 7412 -filer.port 7413 \
		-s3.localSocket "$work/s3.sock" -filer.localSocket "$work/filer.sock" \
		-master.volumeSizeLimitMB 256 -volume.max 100 -volume.minFreeSpace 0 -volume.preStopSeconds 0
}

start_minio() {
	MINIO_ROOT_USER=$AWS_ACCESS_KEY_ID MINIO_ROOT_PASSWORD=$AWS_SECRET_ACCESS_KEY MINIO_SITE_REGION=$AWS_DEFAULT_REGION \
		MINIO_UPDATE=off MINIO_CALLHOME_ENABLE=off MINIO_BROWSER=off exec "$(folder_of minio)/bin/minio" server --address 127.0.0.1:7410 minio
}

s3() { # METHOD PATH [BODY [HEADER]]. Older curls sign a query only if it is sorted, and each name has an equals sign.
	curl --silent --show-error --fail --request "$1" --aws-sigv4 "aws:amz:$AWS_DEFAULT_REGION:s3" --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
		--header "X-Amz-Content-Sha256: $(printf %s "${3:-}" | sha256sum | cut -c-64)" \
		--header "Content-MD5: $(printf %s "${3:-}" | openssl md5 -binary | base64)" \
		--header 'Content-Type: application/xml' ${4:+--header "$4"} --data-binary "${3:-}" "$AWS_ENDPOINT_URL/$2"
}

await() { # COMMAND...: repeats it for two minutes, until it succeeds
	local end=$((SECONDS + 120))
	until "$@" > await.log 2>&1; do
		[ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; tail ./*.log >&2; exit 1; }
		sleep 0.3
	done
}

check() { # WHAT GOT PATTERN
	# shellcheck disable=SC2053 # the right side is a pattern
	if [[ $2 == $3 ]]; then echo "ok    $1"; else echo "FAIL  $1: got '$2', want '$3'"; failures=$((failures + 1)); fi
}

start_node() { # DIR PORT [FLAG...]
	"$program" --data-dir "$1" --join none --listen "127.0.0.1:$2" --http 127.0.0.1:0 --peer 127.0.0.1:0 --gossip 127.0.0.1:0 "${@:3}" > "$1.log" 2>&1 &
	await "$program" status --addr "127.0.0.1:$2" --wait 10s
}

back_up() { "$program" backup --addr 127.0.0.1:7400 --to "$store" "$@" 2>&1 || echo "exit code $?"; }

complete_backups() { "$program" backups "$store" | awk '$4 == "complete" { print $1 }'; }

restored_packets() { # [BACKUP]: restores it, and prints the checksum of each packet that the new cluster delivers
	rm -rf restored
	"$program" restore --from "$store" --data-dir restored "$@" > restore.log 2>&1 || { cat restore.log; return; }
	start_node restored 7402
	"$program" work --addr 127.0.0.1:7402 --group check --repos '*' --exit-when-empty -- sh -c 'sha256sum >> restored/sums' > work.log 2>&1 || true
	kill $! && wait $!
	cat restored/sums
}

versions() { # KIND PREFIX: prints the path of each Version or DeleteMarker
	s3 GET "locked?prefix=${2//\//%2F}&versions=" | sed 's/<Version>\|<DeleteMarker>/\n&/g' |
		sed -n "s|^<$1>.*<Key>\(.*\)</Key>.*<VersionId>\(.*\)</VersionId>.*|locked/\1?versionId=\2|p"
}

try_bucket() { # BUCKET: leaves the name of the deleted backup in $first, and the output of its deletion in $out
	store=s3://$1/prod
	check "backup" "$(back_up)" "*cluster * bytes in $store/*Z-????????"
	first=$(complete_backups)
	s3 POST "$1/prod/20200101T000000.000Z-${first#*-}/group-00001.wsb?uploads=" > /dev/null
	s3 POST "$1/other/file?uploads=" > /dev/null
	check "retention keeps two backups" "$(back_up --keep 2 | grep -c 'exit code') $(complete_backups | wc -l)" "0 2"
	# This MinIO also lists the uploads of the other bucket.
	check "only the upload of a killed run is aborted" "$(s3 GET "$1?uploads=" | grep -o '<Key>[^<]*' | sort -u)" "<Key>other/file"
	out=$(back_up --keep 2)
	check "retention deletes the oldest" "$out" "*deleted: $first*"
	check "the listing has the other two" "$("$program" backups "$store" | grep -cv "^NAME")" 2
	check "the restored cluster delivers all packets" "$(restored_packets)" "$sums"
	check "a wrong secret is refused" "$(AWS_SECRET_ACCESS_KEY=wrong back_up)" "*SignatureDoesNotMatch*exit code 1"
}

try_lock() {
	check "retention says that the versions remain" "$out" "*old versions*"
	check "the lock protects the deleted backup" "$(s3 DELETE "$(versions Version "prod/$first/" | tail -n 1)" 2>&1)" "*error: 40[03]*"
	local markers marker
	markers=$(versions DeleteMarker prod/ | wc -l)
	back_up > /dev/null
	check "a later run adds no delete markers" "$(versions DeleteMarker prod/ | wc -l)" "$markers"
	for marker in $(versions DeleteMarker "prod/$first/"); do s3 DELETE "$marker"; done
	check "without its delete markers, the deleted backup restores" "$(restored_packets "$first")" "$sums"
}

# One repository of 36 MB that does not compress, so that its file has three parts.
start_node node 7400 --partitions 2
for n in $(seq 10 49); do head -c 900000 /dev/urandom > "packet-$n"; done
"$program" send --addr 127.0.0.1:7400 --repo r packet-* > /dev/null
sums=$(for packet in packet-*; do sha256sum < "$packet"; done)

for server; do
	mkdir "$server"
	"start_$server" > "$server.log" 2>&1 &
	pid=$!
	await s3 PUT plain
	await s3 PUT plain/ready data
	s3 PUT locked '' 'X-Amz-Bucket-Object-Lock-Enabled: true'
	s3 PUT 'locked?object-lock=' '<ObjectLockConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><ObjectLockEnabled>Enabled</ObjectLockEnabled>
		<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>'
	echo "== ${packages[$server]}, a plain bucket"
	try_bucket plain
	echo "== ${packages[$server]}, a bucket with Object Lock"
	try_bucket locked
	try_lock
	kill $pid
	wait $pid || true
done
echo "$failures checks failed"
[ $failures = 0 ]
