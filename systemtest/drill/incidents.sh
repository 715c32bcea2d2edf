# The incidents. Each has three functions:
#
#   cause_NAME    causes it, and returns when its alert fires. The practice mode ends here.
#   signs_NAME    checks the finding, and what the runbook says to look at.
#   remedy_NAME   does what the runbook says, and nothing else. If that is not enough, change the product or the runbook.
#
# shellcheck shell=bash

# shellcheck disable=SC2034 # drill.sh reads the list
incidents=(deleted_log unmounted_disk hung_log_reader full_disks power_cut two_disks_lost reinstalled damaged_log damaged_format
	expired_key not_scraped expiring_certificate cut_off hung_worker blocked_repository wrong_setting)

cut_power() { # NODE...
	local name
	for name in "$@"; do signal STOP "$name"; done # all at the same moment
	for name in "$@"; do end_service KILL "$name"; done
}

wipe_disk() { find "disks/$1" -mindepth 1 -delete; }

is_down() { # NODE: the node no longer counts as a copy, and the other two serve
	finds node_down "$1"
	shows 'durable copies +2' ws status
	serves
}

# --- Somebody deletes the log files of the running leader.

cause_deleted_log() {
	victim=$(leader)
	rm -r "disks/$victim"/data/log/*
	await 15 has_exited "$victim" || fail "$victim keeps running without its log"
	fires NodeDown "$victim"
}

signs_deleted_log() {
	is_down "$victim"
	shows 'removed or replaced while the node ran' log "$victim" 1000
	shows --replace log "$victim" 3
}

remedy_deleted_log() { restart "$victim" --replace; }

# --- The leader's disk is unmounted.

cause_unmounted_disk() {
	victim=$(leader)
	on "$victim" umount --lazy /srv/disk
	await 15 has_exited "$victim" || fail "$victim keeps running without its disk"
	fires NodeDown "$victim"
}

signs_unmounted_disk() {
	is_down "$victim"
	shows 'disk was unmounted' log "$victim" 1000
}

remedy_unmounted_disk() { on "$victim" mount --fstab "${site:?}/machines/$victim.fstab" /srv/disk; }

# --- The reader of the leader's standard error hangs.

cause_hung_log_reader() {
	victim=$(leader)
	signal STOP "$victim-log-shipper"
	# Each SIGHUP makes the node log a line. The lines must fill its buffer of 1 MiB, and then keep arriving.
	(
		mkfifo idle && exec 3<> idle
		while signal HUP "$victim"; do
			if [ -e flooded ]; then sleep 1; else read -rt 0.002 -u 3 || true; fi
		done
	) < /dev/null > /dev/null 2>&1 &
	await 240 prints LogDropped alerts || true
	touch flooded
	fires LogDropped "$victim"
}

signs_hung_log_reader() {
	finds log_dropped "$victim"
	restart "n$((${victim#n} % 3 + 1))" # the leader must still bring a peer up to date
	has_three_copies
	serves
}

remedy_hung_log_reader() { restart "$victim-log-shipper"; }

# --- The backlog of a forgotten group fills all disks to the reserve, and then expires.

cause_full_disks() {
	local files=() round
	ws namespace create trial
	ws group create forgotten --namespace trial
	head -c 256K /dev/urandom > machines/desk/packet
	for _ in {1..32}; do files+=(packet); done
	for round in {1..60}; do
		ws send --namespace trial --repo "bulk/$round" --timeout 10s "${files[@]}" > logs/bulk.log 2>&1 || ! prints disk_full findings > /dev/null || break
	done
	rm machines/desk/packet
	ws group set forgotten --namespace trial --time-to-live 1s --yes
	fires DiskFull
	fires DeadLetters trial/forgotten
}

signs_full_disks() {
	finds disk_full
	shows 'disk.* full' log sender 1
	shows 'group list --namespace trial' ws findings
	shows forgotten ws group list --namespace trial
	all_are_scraped # the expiry has stopped no node
}

remedy_full_disks() { ws group delete forgotten --namespace trial --yes; }

# --- The power fails, and at first only n1 returns.

cause_power_cut() {
	cut_power n1 n2 n3
	start n1
	fires NoLeader
}

signs_power_cut() {
	local command code
	for command in status nodes findings; do
		code=0
		ws "$command" > answer 2>&1 || code=$?
		{ [ "$code" -le 1 ] && grep -q n2 answer && grep -q n3 answer; } || fail "$command must name n2 and n3. It exits with $code: $(cat answer)"
	done
	shows recover ws status
	finds no_leader
}

remedy_power_cut() {
	start n2
	start n3
}

# --- The disks of n2 and n3 are lost for good, and are replaced by empty ones.

# `recover` cannot keep packets that only the lost nodes had. The sender pauses, so that n1 has all of them.
cause_two_disks_lost() {
	stop sender
	has_three_copies
	sleep 2
	cut_power n2 n3
	wipe_disk n2
	wipe_disk n3
	start sender
	fires NoLeader
}

signs_two_disks_lost() {
	finds no_leader
	finds node_down n2
	finds node_down n3
}

remedy_two_disks_lost() {
	stop n1
	shows 'give --accept-loss' on n1 waystation recover --data-dir /srv/disk/data
	on n1 waystation recover --data-dir /srv/disk/data --accept-loss
	start n1
	start n2
	start n3
}

# --- The machine n2 is reinstalled, and starts with its usual settings and an empty disk.

cause_reinstalled() {
	cut_power n2
	wipe_disk n2
	start n2
	fires NodeDown n2
}

signs_reinstalled() {
	is_down n2
	shows --replace log n2 3
}

remedy_reinstalled() { restart n2 --replace; }

# --- A file in the log folder of n3 is damaged, so the node does not start: its largest file, or the one that names the format.

damage() { # FILE
	cut_power n3
	dd if=/dev/urandom of="$1" bs=4K count=2 conv=notrunc status=none
	start n3
	fires NodeDown n3
}

cause_damaged_log() { damage "$(find disks/n3/data/log -type f -printf '%s %p\n' | sort -n | tail -n 1 | cut -d ' ' -f 2)"; }

signs_damaged_log() {
	is_down n3
	shows --replace log n3 3
}

remedy_damaged_log() { restart n3 --replace; }

cause_damaged_format() { damage disks/n3/data/log/FORMAT; }
signs_damaged_format() { signs_damaged_log; }
remedy_damaged_format() { remedy_damaged_log; }

# --- The sender's key expires.

cause_expired_key() {
	shop key set sender --expires 1s
	fires KeyExpired shop/sender
}

signs_expired_key() {
	finds key_expired 'key set sender'
	shows expired log sender 1
}

remedy_expired_key() { shop key set sender --expires 90d; }

# --- Prometheus's list of targets lacks n3.

cause_not_scraped() {
	configure_prometheus n1 n2
	signal HUP prometheus
	fires NodeNotScraped n3
}

signs_not_scraped() { shows 'n3 .* up' ws nodes; } # no finding: a node cannot know that it should be scraped

remedy_not_scraped() {
	configure_prometheus
	signal HUP prometheus
}

# --- The certificate of n2 expires in a week.

renew_certificate() { # NODE [FLAG...]
	ws cert node "$1" --dir certs --replace "${@:2}"
	copy "desk:certs/$1.pem" "$1:certs/$1.pem"
	copy "desk:certs/$1-key.pem" "$1:certs/$1-key.pem"
}

cause_expiring_certificate() {
	renew_certificate n2 --expires 7d
	fires CertificateExpiring n2
}

signs_expiring_certificate() { finds certificate_expiring n2; }

remedy_expiring_certificate() { renew_certificate n2; }

# --- The leader loses its routes to the other nodes. Clients and Prometheus still reach it.

cause_cut_off() {
	local name
	victim=$(leader)
	for name in n1 n2 n3; do
		[ "$name" = "$victim" ] || on "$victim" ip route add unreachable "10.0.0.1${name#n}"
	done
	fires NodeCutOff "$victim"
}

signs_cut_off() {
	finds node_down
	shows 'no connection to peer' log "$victim" 1000
	serves
}

remedy_cut_off() { on "$victim" ip route flush type unreachable; }

# --- The only worker hangs.

cause_hung_worker() {
	signal STOP worker
	fires GroupBehind shop/indexers
}

signs_hung_worker() { finds worker_unresponsive indexers; }

remedy_hung_worker() { restart worker; }

# --- The worker fails on one packet, which then blocks its repository.

cause_blocked_repository() {
	echo v2 > next-format
	mv next-format machines/app
	fires DeadLetters shop/indexers
}

signs_blocked_repository() {
	finds repository_blocked 'dead redrive'
	shows 'unknown format v2' shop dead list --group indexers
}

remedy_blocked_repository() {
	on app sh -c 'echo v2 >> /srv/formats'
	shop dead redrive --group indexers --all
}

# --- n1 is restarted with a misspelled setting.

cause_wrong_setting() {
	sed -i s/^memory-limit/memory-limt/ machines/n1/waystation.yaml
	restart n1
	fires NodeDown n1
}

signs_wrong_setting() {
	is_down n1
	shows 'did you mean memory-limit' log n1 3
}

remedy_wrong_setting() { on n1 sed -i s/^memory-limt/memory-limit/ /srv/waystation.yaml; }
