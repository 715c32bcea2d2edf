# shellcheck shell=bash disable=SC2016,SC2154 # the backticks are Markdown; ../guides.sh sets $pages and $checkout
# The blocks of the README and docs/start that need one node and no source tree. ../guides.sh runs this file,
# and ../readme.sh runs the other blocks.
start_node
shows first-send
shows first-work

shows steps-send
shows steps-work
shows steps-fail
shows steps-dead
shows steps-redrive

expect two-queues
[ "$(grep -v '^acme ' "$pages/block-two-queues.out")" = "$(block two-queues | sed -n 's/.*# prints: //p')" ] ||
	fail "the workers of Concepts did not print what the page says"

expect how-queues 'kinds +email' 'kinds +invoice'
expect how-retry 'max attempts +3' 'back-off +2s'
expect how-limit 'max in flight of each tenant +3' 'ada@example.com'

# The table of tasks, from top to bottom. Its workers keep running.
echo '{}' > job.json
printf '#!/bin/sh\necho billed\n' | tee mail.sh > bill.sh
chmod +x mail.sh bill.sh
tasks=$(grep '^| \[' "$checkout/docs/start/how-do-i.md" | grep -o '`[^`]*`' | tr -d '`')
workers=()
while read -r task; do
	echo "-- task $task"
	[[ $task != work* ]] || task+=' & workers+=($!)'
	eval "waystation $task" < /dev/null
done <<< "$tasks"
for worker in "${workers[@]}"; do
	kill -0 "$worker" || fail "a worker of the table has ended"
done
