#!/usr/bin/env bash
# Builds the image with buildah and runs it, then runs the services of deploy/compose.yaml. It needs
# neither a Docker engine nor a registry. Its storage, network and processes are private, and end with it.
set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022

say() { echo "-- image: $* (${SECONDS}s)"; }

have() { # WHAT COMMAND...: reports that WHAT is skipped if a command is missing
	local command
	for command in "${@:2}"; do
		command -v "$command" > /dev/null || { say "NOT RUN: $1: there is no $command here"; return 1; }
	done
}

if [ "${1:-}" != inside ]; then
	have "the image" buildah jq ip unshare nsenter curl || exit 0
	[ "$(id -u)" = 0 ] || { say "NOT RUN: only root can run a container as another user"; exit 0; }
	private=(unshare --net --mount --pid --fork --mount-proc --kill-child)
	if ! why=$("${private[@]}" sh -c 'mount -t tmpfs none /run && ip netns add x && ip link add name ws type bridge' 2>&1); then
		say "NOT RUN: no rights to make namespaces: $why"
		exit 0
	fi
	make --no-print-directory -s image-files
	tree=$(mktemp -d)
	trap 'rm -rf "$tree"' EXIT
	timeout -s KILL 900 "${private[@]}" bash deploy/image/test.sh inside "$tree"
	exit
fi

tree=$2
mount -t tmpfs none /run
mount -t tmpfs none /var/lib # buildah keeps a cache there, whatever its storage
export HOME=$tree
unset "${!WAYSTATION_@}" XDG_CACHE_HOME {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
binary=$PWD/bin/image/$(go env GOARCH)/waystation

fail() {
	tail -n 20 "$tree"/*.log >&2
	say "FAILED: $*" >&2
	exit 1
}

await() { # COMMAND...: retries until the command succeeds
	local until=$((SECONDS + 120))
	until "$@" > "$tree/last.log" 2>&1 < /dev/null; do
		[ "$SECONDS" -lt "$until" ] || fail "waited 120 s for: $*"
		sleep 0.3
	done
}

prints() { # PATTERN COMMAND...: succeeds if the command prints the pattern
	local out
	out=$("${@:2}" 2>&1) || true
	echo "$out" > "$tree/output.log"
	grep -Eq -- "$1" <<< "$out"
}

. deploy/image/containers.sh

say "build"
build waystation --build-arg VERSION=1.2.3
create one waystation
address one 10.0.0.2
[ "$(config one '.Labels["org.opencontainers.image.version"]')" = 1.2.3 ] || fail "the label has another version"
[ "$(config one '.Volumes | keys[]')" = /data ] || fail "/data is not the only volume"
programs=$(cd "$tree/root/one" && find . -type f -perm /111 -size +0)
[ "$programs" = ./waystation ] || fail "the image's programs are: $programs"
grep -q 'BEGIN CERTIFICATE' "$tree/root/one/etc/ssl/certs/ca-certificates.crt" || fail "the image has no CA roots"
writable=$(cd "$tree/root/one" && find . -uid 65532 -o -gid 65532 -o -perm -o+w)
[ "$writable" = ./data ] || fail "the node's user must be able to write only to ./data, not to: [$writable]"
volume one one /data rw

say "a node without TLS and keys does not start"
prints 'not a loopback address.*--insecure' run one /waystation || fail "no refusal"

say "a node with the arguments of docs/operate/containers.md"
read -ra arguments <<< "$(sed -n 's|^  ghcr.io/waystation/waystation \(--.*\)|\1|p' docs/operate/containers.md)"
start one "${arguments[@]}"
await healthy one
prints '^Uid:(\s+65532){4}$' cat "/proc/$(node_pid one)/status" || fail "the node runs as another user"

say "a packet is sent and worked"
echo hello | execute one waystation send --repo acme/api > /dev/null || fail "send in the container"
prints '^hello$' timeout 120 "$binary" work --addr 10.0.0.2:7400 --group ci --repos '*' --max 1 -- cat || fail "work from outside"
echo tick | execute one waystation schedule create nightly --cron '0 2 * * *' --time-zone Europe/Berlin --repo acme/nightly > /dev/null ||
	fail "a schedule in a time zone"

say "SIGTERM"
stop one
prints '^unreachable' healthy one run || fail "the health check does not notice the stop"

say "the same volume with a read-only root, TLS and keys"
for what in ca "node one" "client admin"; do
	# shellcheck disable=SC2086
	"$binary" cert $what --dir "$tree/certs" > /dev/null
done
"$binary" key generate > "$tree/certs/admin.key"
chown -R 65532 "$tree/certs"
start_read_only one --tls-cert /certs/one.pem --tls-key /certs/one-key.pem --tls-client-ca /certs/client-ca.pem \
	--require-keys --admin-key-file /certs/admin.key
await healthy one
prints 'Read-only file system' touch "/proc/$(node_pid one)/root/file" || fail "the root file system is writable"
await prints '^head +1$' execute one waystation repo acme/api --key-file /certs/admin.key --tls-ca /certs/node-ca.pem \
	--tls-client-cert /certs/admin.pem --tls-client-key /certs/admin-key.pem
stop one

. deploy/image/compose.sh
say "done"
