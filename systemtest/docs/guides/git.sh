# shellcheck shell=bash
# The blocks of docs/integrations/git.md. ../guides.sh runs this file.
start git-node
expect git-first 'installed: ' 'main by Ada Lovelace <ada@example.com>' '^\+fix the parser'
expect git-server 'sent 1 packet;' '^2.*kind push'
expect git-sync 'refs/tags/v1' 'sent 1 packet;'
expect git-apply "refs/heads/main has the tree $(git rev-parse 'HEAD^{tree}')" 'refs/heads/release has the tree'

# A commit that is too large for a packet does not stop the diffs that build on it.
git clone --quiet ../api.git ../large
for size in 9000000 10; do
	head -c $size /dev/urandom > ../large/file-$size
	git -C ../large add . && git -C ../large commit --quiet --message "Add $size bytes"
	git -C ../large push --quiet origin HEAD:refs/heads/release
done
expect git-apply "refs/heads/release has the tree $(git -C ../large rev-parse 'HEAD^{tree}')"

# While the node is away, pushes succeed without a word. A to B, back, and to B again are three packets.
stop_node
git commit --quiet --allow-empty --message B
for to in HEAD HEAD~ HEAD; do
	said=$(git push --quiet --force ../api.git "$to:refs/heads/main" 2>&1)
	[ -z "$said" ] || fail "the push printed: $said"
done
expect git-uninstall 'uninstalled' 'the outbox stays with 1 packet'
start_node
got=$(timeout 60 waystation work --group trees --max 3 -- printenv WAYSTATION_META_NEW)
[ "$got" = "$(git rev-parse HEAD HEAD~ HEAD)" ] || fail "the forced pushes arrived as: $got"

# A packet that cannot be applied stops the diffs that build on it.
for diff in first second; do echo "$diff" | waystation send --repo acme/server --kind push > /dev/null; done
timeout 60 waystation work --group trees --max 1 -- sh -c 'exit 65' 2> /dev/null
waystation repo acme/server --output json | grep -qi blocked || fail "a dead letter does not block the group trees"
