# Sourced by test.sh. Runs the services of deploy/compose.yaml with the file's commands, variables and
# volumes, as Compose itself reads them. This machine's busybox and prometheus replace their images.
# Grafana is not run, and no port is published.

compose=(docker-compose)
if docker compose version > /dev/null 2>&1; then compose=(docker compose); fi
have "deploy/compose.yaml" "${compose[0]}" busybox || return 0

say "Compose reads deploy/compose.yaml"
"${compose[@]}" -f deploy/compose.yaml config --format json > "$tree/compose.json" 2> "$tree/compose.log" || fail "Compose 2 or newer must accept the file"
services() { jq -r ".services | $1" "$tree/compose.json"; }
[ "$(services '[.[].ports[]?.host_ip] | unique[]')" = 127.0.0.1 ] || fail "a port is published beyond loopback"
while read -r path; do
	[ -e "$path" ] || fail "$path is mounted, but does not exist"
done < <(services '.[].volumes[]? | select(.type == "bind") | .source')

files_of() { # PROGRAM: prints its path, and those of its libraries
	command -v "$1"
	ldd "$(command -v "$1")" 2> /dev/null | grep -o '/[^ ]*' || true
}

create_busybox() { # IMAGE
	local file root
	buildah from --name busybox scratch > /dev/null
	root=$(buildah mount busybox)
	for file in $(files_of busybox); do install -D "$file" "$root$file"; done
	mkdir -p "$root/bin"
	for file in $(busybox --list); do [ -e "$root/bin/$file" ] || ln -s "$(command -v busybox)" "$root/bin/$file"; done
	buildah commit --quiet --rm busybox "$1" > /dev/null
}

next_host=10
create_service() { # SERVICE IMAGE
	local pair type source target mode
	create "$1" "$2"
	address "$1" "10.0.0.$((next_host++))"
	while read -r pair; do variable "$1" "$pair"; done < <(services ".$1.environment // {} | to_entries[] | .key + \"=\" + .value")
	while IFS=$'\t' read -r type source target mode; do
		"$type" "$1" "$source" "$target" "$mode"
	done < <(services ".$1.volumes[]? | [.type, .source, .target, if .read_only then \"ro\" else \"rw\" end] | @tsv")
}

command_of() { services ".$1.command"' | map(gsub("[$][$]"; "$")) | @sh'; } # SERVICE; Compose prints $ as $$

start_services() { # SERVICE...
	local name
	for name; do eval "start $name $(command_of "$name")"; done
}

up() {
	start_services setup
	wait "${runner[setup]}" || fail "setup"
	start_services node1 node2 node3
	local name
	for name in node1 node2 node3; do await healthy "$name"; done
	await prints '^durable copies +3' execute node2 waystation status
}

busybox=$(awk '$1 == "FROM" && $NF == "shell" { print $2 }' Dockerfile)
create_busybox "$busybox"
build shell --target shell
for name in setup node1 node2 node3 sender worker; do
	create_service "$name" "$(services ".$name.build.target // \"waystation\"")"
done

if have "the service prometheus" prometheus; then
	create_service prometheus "$busybox"
	for file in $(files_of prometheus); do bind prometheus "$file" "$file" ro; done
	eval "start prometheus $(command -v prometheus) $(command_of prometheus)"
fi

say "three nodes, the sender and the worker"
up
start_services sender worker
await grep 'indexed demo/repo-3 #1: [1-9][0-9]* bytes' "$tree/worker.log"

say "a client on the host, where the nodes' names do not resolve"
echo hello | "$binary" send --addr "$(address_of node1):7400" --repo acme/host > /dev/null || fail "send from the host"
await grep 'indexed acme/host #1: 6 bytes' "$tree/worker.log"
timeout 120 "$binary" work --addr "$(address_of node1):7400" --group host --repos '*' --max 1 -- true 2> "$tree/host.log" || fail "work from the host"

if [ -n "${runner[prometheus]:-}" ]; then
	say "Prometheus scrapes the nodes, and loads the alerts"
	api=http://$(address_of prometheus):9090/api/v1
	await prints '"value":\[[0-9.]+,"3"\]' curl -sS "$api/query" -d 'query=sum(up{job="waystation"})'
	await prints '"name":"Waystation' curl -sS "$api/rules"
fi

say "packets flow without node1"
stop node1
echo hello | execute node2 waystation send --repo acme/two > /dev/null || fail "send without node1"
await grep 'indexed acme/two #1' "$tree/worker.log"

say "all nodes stop, and return with each other's addresses"
stop node2 node3
address node1 10.0.0.12
address node2 10.0.0.13
address node3 10.0.0.11
ip neigh flush all
ip -all netns exec ip neigh flush all > /dev/null
up
echo again | execute node3 waystation send --repo acme/host > /dev/null || fail "send after the restart"
await grep 'indexed acme/host #2: 6 bytes' "$tree/worker.log"
