#!/usr/bin/env bash
# Part of install.sh, which runs it in a folder with the release in dist/. It starts the node of go install,
# and that of the packages as the unit would, and sends and processes packets.
#   enter     in new namespaces: lays a scratch root over this machine's, and installs the packages there
#   unpacked  only unpacks the .deb. Ports 7400 to 7403 must be free
set -euo pipefail
. ./blocks.sh

node=
trap '[ -z "$node" ] || kill "$node"' EXIT

fail() { tail -n 40 node.log >&2; echo "$1" >&2; exit 1; }
has() { command -v "$1" > /dev/null || { echo "-- not run, because $1 is missing: $2"; return 1; }; }
setting() { sed -n "s/^$1=//p" "$unit"; }

run_node() { # COMMAND...: runs the node and its clients, and stops the node as systemd would
	"$@" > node.log 2>&1 &
	node=$!
	waystation status --addr 127.0.0.1:7400 --wait 60s > /dev/null || fail "the node is not ready"
	expect first '^acme/api [0-9]' 'hello$'
	timeout 60 hello/hello | tee hello.out
	grep -q '^mailing ada@example.com for acme' hello.out || fail "the program of another module got no packet"
	kill -TERM "$node"
	wait "$node" || fail "the node did not stop cleanly"
	node=
}

# as_service runs the unit's command with its user, its variables, no capabilities and a read-only root.
as_service() {
	local user folders
	user=$(setting User)
	folders="/var/lib/$(setting StateDirectory) /var/log/$(setting LogsDirectory) /var/cache/$(setting CacheDirectory)"
	install -d -m 700 -o "$user" -g "$user" $folders
	exec unshare --mount sh -ec "for d in $folders; do mount --bind \$d \$d; done; mount -o remount,bind,ro /; cd /; umask $(setting UMask)
		exec setpriv --reuid $user --regid $(setting Group) --clear-groups --no-new-privs --bounding-set -all env -i $(setting Environment) $(setting ExecStart)"
}

check_unit() {
	has systemd-analyze "the checks of the unit" || return 0
	local out
	out=$(systemd-analyze verify --man=no "$unit" 2>&1) && ! grep -F waystation <<< "$out" || fail "systemd-analyze verify: $out"
	systemd-analyze security --offline=yes --threshold=20 "$unit" | tail -n 1
}

installed() {
	unit=/usr/lib/systemd/system/waystation.service
	mkdir shims
	printf '#!/bin/sh\nexec "$@"\n' > shims/sudo
	chmod +x shims/sudo
	export PATH=$PWD/shims:/usr/sbin:/usr/bin:/sbin:/bin
	printf 'no-triggers\nforce-unsafe-io\n' > /etc/dpkg/dpkg.cfg.d/scratch

	expect deb 'systemctl enable --now waystation'
	[ "$(stat -c '%U %a' /var/lib/waystation)" = "waystation 700" ] || fail "the data folder is not the user's"
	check_unit
	run_node as_service

	echo "-- an upgrade keeps the settings, and a purge keeps the data"
	echo 'zone: kept' >> /etc/waystation/waystation.yaml
	dpkg -i dist/*.deb > /dev/null
	grep -qx 'zone: kept' /etc/waystation/waystation.yaml || fail "the upgrade replaced the settings"
	dpkg --purge waystation > /dev/null
	[ ! -e /usr/bin/waystation ] && [ -d /var/lib/waystation/state ] || fail "the purge left the program, or removed the data"

	has rpm "the .rpm" || return 0
	echo "-- the .rpm continues with that data"
	rpm --install --nodeps --force-debian dist/*.rpm 2> /dev/null || rpm --install --nodeps dist/*.rpm
	[ "$(rpm --query --configfiles waystation)" = /etc/waystation/waystation.yaml ] || fail "the .rpm does not protect the settings"
	run_node as_service
	grep -qx 'acme/api 2' block-first.out || fail "the node lost its data"
	rpm --erase waystation 2> /dev/null
}

from_go_install() {
	echo "-- the node of go install"
	run_node bin/waystation --join none --data-dir go-install-data
}

case $1 in
enter)
	ip link set lo up
	from_go_install
	mkdir layer
	mount -t tmpfs tmpfs layer
	mkdir layer/{upper,work,root}
	mount -t overlay -o lowerdir=/,upperdir=layer/upper,workdir=layer/work overlay layer/root
	mount -t proc proc layer/root/proc
	mount -t tmpfs tmpfs layer/root/run # so that the packages' scripts cannot reach this machine's systemd
	mount --rbind /dev layer/root/dev
	mkdir -p "layer/root$PWD"
	mount --bind . "layer/root$PWD"
	chroot layer/root env --chdir "$PWD" bash install-package.sh installed
	;;
installed) installed ;;
unpacked)
	from_go_install
	dpkg-deb --extract dist/*.deb root
	unit=root/usr/lib/systemd/system/waystation.service
	sed -Ei "s#([ =])/(usr|etc|var)/#\1$PWD/root/\2/#g" "$unit" root/etc/waystation/waystation.yaml
	export PATH=$PWD/root/usr/bin:$PATH
	check_unit
	run_node $(setting ExecStart)
	;;
esac
