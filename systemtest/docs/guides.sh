#!/usr/bin/env bash
# Runs the blocks of the guides that have a script in the folder guides: all at once, or those that the arguments name.
# WAYSTATION_BIN is a program to use instead of building one. V=1 also prints the output of guides that pass.
#
# Each script is sourced in an empty folder, with its own HOME, its own free ports in place of 7400 to 7403, and
# no node yet. It may use the functions below and those of blocks.sh. As in a reader's terminal, the current folder
# and exported variables carry over from one block to the next. Processes that it leaves running are killed.
# shellcheck disable=SC2034,SC2317 # blocks.sh and the guides' scripts use what seems unused
set -euo pipefail
cd "$(dirname "$0")/../.."
. systemtest/docs/blocks.sh
checkout=$PWD scripts=$PWD/systemtest/docs/guides

fail() { # WHAT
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

start() { # BLOCK: starts the node that this block of one command runs
	start_command bash -c "exec env $(block "$1")"
}

start_node() { # FLAG...: starts the node; it keeps its ports and its data from one start to the next
	start_command waystation "$@"
}

start_command() { # COMMAND...
	"$@" >> "$pages/node.log" 2>&1 &
	node=$!
	await ready_or_ended
	kill -0 "$node" 2> /dev/null || fail "the node has ended"
}

ready_or_ended() { ! kill -0 "$node" || waystation health --addr "$WAYSTATION_HTTP"; }

stop_node() {
	kill "$node"
	wait "$node" || fail "the node ended with exit code $? after SIGTERM"
}

new_repository() { # FOLDER: creates a working copy with one commit on main, and enters it
	git init --quiet "$1"
	cd "$1"
	echo '# API' > README.md
	git add README.md
	git commit --quiet --message 'Add a README'
}

# free_ports prints the first of N ports that no socket uses. They are below the range that the
# system hands out, so they stay free while a guide's node is stopped.
free_ports() { # N
	local first
	while first=$((10000 + RANDOM % 20000)); do
		# shellcheck disable=SC2046 # one argument for each port
		grep -qsF "$(printf ':%04X \n' $(seq "$first" $((first + $1 - 1))))" /proc/net/{tcp,udp}{,6} || break
	done
	echo "$first"
}

# watch_state runs before a block. At its end, it writes the commands that repeat the block's changes to the environment.
watch_state() { # FILE
	local name
	declare -gA inherited
	for name in $(compgen -e); do inherited[$name]=${!name}; done
	state_file=$1
	trap 'save_state > "$state_file"' EXIT
}

save_state() {
	local name
	for name in $(compgen -e); do
		[ "${inherited[$name]-unset}" = "${!name}" ] || printf 'export %s=%q\n' "$name" "${!name}"
	done
	for name in "${!inherited[@]}"; do
		[ -v "$name" ] || echo "unset $name"
	done
	printf 'cd %q\n' "$PWD"
}

load_state() {
	# shellcheck disable=SC1091 # written by save_state
	[ ! -f "$pages/state" ] || . "$pages/state"
	rm -f "$pages/state"
}

run_guide() { # NAME FIRST_PORT
	local host=127.0.0.1 sources=("docs/integrations/$1.md")
	[ -f "${sources[0]}" ] || sources=("docs/guides/$1.md")
	[ "$1" != one-node ] || sources=(docs/{guides,integrations,operate,reference}/*.md)
	[ "$1" != start ] || sources=(README.md docs/start/*.md)
	pages=$tree/$1
	mkdir -p "$pages"/{docs,home,tmp,work}
	export GUIDES_TREE=$tree HOME=$pages/home TMPDIR=$pages/tmp PATH=$tree/bin:$PATH GIT_CONFIG_NOSYSTEM=1
	export WAYSTATION_LISTEN=$host:$2 WAYSTATION_HTTP=$host:$(($2 + 1)) WAYSTATION_GOSSIP=$host:$(($2 + 2)) WAYSTATION_PEER=$host:$(($2 + 3))
	export WAYSTATION_ADDR=$WAYSTATION_LISTEN WAYSTATION_DATA_DIR=$pages/data WAYSTATION_JOIN=none WAYSTATION_DISK_RESERVE=1MiB
	sed -E "s/(127\.0\.0\.1|localhost):7400/$WAYSTATION_LISTEN/g; s/(127\.0\.0\.1|localhost):7401/$WAYSTATION_HTTP/g; s|go run \./node |waystation |" \
		"${sources[@]}" > "$pages/docs/$1.md"
	git config --global user.name 'Ada Lovelace'
	git config --global user.email ada@example.com
	git config --global init.defaultBranch main

	block_seconds=60
	before_block="$(declare -f watch_state save_state); watch_state ${pages@Q}/state"
	after_block=load_state
	cd "$pages/work"
	# shellcheck disable=SC1090 # each guide has its own
	. "$scripts/$1.sh"
	echo "-- $1: every block works as it stands ($((SECONDS - began))s)"
}

# cleanup finds the guides' processes by a variable that they inherit, because some detach themselves.
cleanup() {
	local left
	while left=$(grep -lszxF "GUIDES_TREE=$tree" /proc/[0-9]*/environ | cut -d/ -f3; jobs -pr) && [ -n "$left" ]; do
		# shellcheck disable=SC2086 # one argument for each process
		kill -KILL $left 2> /dev/null || true
		sleep 0.05
	done
	rm -rf "$tree"
}

guides=("$@")
[ $# -gt 0 ] || mapfile -t guides < <(basename --suffix .sh "$scripts"/*.sh)
for guide in "${guides[@]}"; do
	[ -f "$scripts/$guide.sh" ] || fail "there is no script $scripts/$guide.sh"
done

tree=$(mktemp -d)
trap cleanup EXIT
mkdir "$tree/bin"
if [ -n "${WAYSTATION_BIN:-}" ]; then
	cp "$WAYSTATION_BIN" "$tree/bin/waystation"
else
	go build -o "$tree/bin/waystation" .
fi
GOENV=$(go env GOENV) GOCACHE=$(go env GOCACHE) GOMODCACHE=$(go env GOMODCACHE)
export GOENV GOCACHE GOMODCACHE
unset "${!WAYSTATION_@}" "${!GIT_@}" "${!XDG_@}" "${!CLAUDE_@}" "${!GITHUB_@}" "${!GITLAB_@}" "${!CI_@}"

began=$SECONDS port=$(free_ports $((4 * ${#guides[@]}))) status=0
declare -A running
for guide in "${guides[@]}"; do
	run_guide "$guide" "$port" > "$tree/$guide.log" 2>&1 < /dev/null &
	running[$guide]=$! port=$((port + 4))
done
for guide in "${guides[@]}"; do
	if ! wait "${running[$guide]}"; then
		tail -n 15 "$tree/$guide/node.log" 2> /dev/null || true
		cat "$tree/$guide.log"
		echo "-- $guide: FAILED"
		status=1
	elif [ -n "${V:-}" ]; then
		cat "$tree/$guide.log"
	else
		tail -n 1 "$tree/$guide.log"
	fi
done
exit "$status"
