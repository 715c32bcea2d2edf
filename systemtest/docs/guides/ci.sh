# shellcheck shell=bash
# The blocks of docs/integrations/ci.md. ../guides.sh runs this file.
ln -s "$checkout" ~/waystation
start ci-node
new_repository api
expect ci-worker
expect ci-by-hand '^Add a README: no FIXME' 'sending packet' 'has passed the change'
expect ci-by-hand '^Add a README: no FIXME' 'not sent again'

echo '// FIXME' > main.go
git add main.go
git commit --quiet --message 'Add a program'
exit_code=1 expect ci-by-hand '^Remove the FIXME' 'has rejected the change'
WAYSTATION_CI_MAX_BYTES=10 exit_code=5 expect ci-by-hand 'was not checked'

# A job that runs late must not replace a newer push of a Git server's hook.
waystation group create index --kinds push --newest-by meta:ref --start latest > /dev/null
echo 'the newer push' | waystation send --repo acme/api --kind push --meta "ref=$(git symbolic-ref HEAD)" > /dev/null
WAYSTATION_CI_META=job=late exit_code=1 expect ci-by-hand 'sending packet'
waystation work --group index --max 1 -- cat | grep -x 'the newer push' || fail "the job's packet has superseded a push"

waystation group create tests --start latest > /dev/null
waystation work --group tests --keep-output --checkout --checkout-from "$PWD" -- cat main.go > "$pages/tests.log" 2>&1 &
WAYSTATION_CI_GROUP=tests WAYSTATION_CI_WAIT=60s ~/waystation/deploy/ci/call.sh | grep -x '// FIXME' || fail "work --checkout did not run in the job's commit"
