#!/usr/bin/env bash
# Sends the change of a CI job to a consumer group, prints the worker's output, and exits by the outcome.
# docs/integrations/ci.md has the variables and the exit codes. It avoids features of Bash 4, which macOS lacks.
set +x -euo pipefail # a trace would print the key

finish() { # EXIT_CODE OUTCOME MESSAGE
	outcome=$2 message=$3
	exit "$1"
}

misconfigured() { finish 2 error "$1"; }

# On GitHub, workflow commands are off from the first line to the last: workers, branch names and commit messages
# could all contain some. Standard error joins the output, because the runner does not keep two streams in order.
begin() {
	exec 2>&1 < /dev/null
	outcome=error message='the step was interrupted, or a command above has failed' token='' caller=''
	scratch=$(mktemp -d)
	trap report EXIT
	trap 'exit 143' TERM INT
	[ "${GITHUB_ACTIONS:-}" = true ] || return 0
	token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
	echo "::stop-commands::$token"
}

# shellcheck disable=SC2317 # the trap calls it
report() {
	local code=$? prefix=''
	[ -z "$caller" ] || { kill "$caller" && wait "$caller"; } 2> /dev/null || true
	rm -rf "$scratch"
	echo # the worker's last line may be incomplete
	if [ -n "$token" ]; then
		echo "::$token::"
		echo "outcome=$outcome" >> "$GITHUB_OUTPUT"
		[ "$code" = 0 ] || prefix=::error:: message=${message//%/%25}
	fi
	echo "${prefix}waystation: ${message//[$'\r\n'#]/ }"
}

# The readers below describe the job in these variables. A push has the ref's previous commit, or zeros, in before.
# The diff starts at base, or where commit has left target; choose_base decides if both are empty.
repo='' url='' ref='' commit='' default_branch='' before='' base='' target=''
request='' source_branch='' target_branch='' fork=''

read_github() {
	repo=$GITHUB_REPOSITORY url=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git
	ref=$GITHUB_REF commit=$GITHUB_SHA default_branch=$EVENT_DEFAULT_BRANCH base=$EVENT_QUEUE_BASE
	[ "$EVENT_DELETED" != true ] || finish 0 skipped 'the push deleted its ref, so there is nothing to check'
	[ "$GITHUB_EVENT_NAME" != push ] || before=$EVENT_BEFORE
	[ -n "$EVENT_REQUEST" ] || return 0
	request=$EVENT_REQUEST ref=refs/pull/$EVENT_REQUEST/head commit=$EVENT_HEAD target=$EVENT_TARGET
	source_branch=$EVENT_HEAD_BRANCH target_branch=$EVENT_TARGET_BRANCH
	[ "$EVENT_HEAD_REPOSITORY" = "$repo" ] || fork=true
}

# A child pipeline has its parent's previous commit, but that is zeros both for a new branch and if nothing was pushed.
# Unless the parent has named its event, the child assumes a push, for which it checks more.
is_gitlab_push() {
	[ "$CI_PIPELINE_SOURCE" != push ] || return 0
	[ "$CI_PIPELINE_SOURCE" = parent_pipeline ] || return 1
	[[ $CI_COMMIT_BEFORE_SHA != *[1-9a-f]* && ${WAYSTATION_CI_EVENT:-} != push ]] || return 0
	[ "${WAYSTATION_CI_EVENT:-parent_pipeline}" = parent_pipeline ] || return 1
	echo 'waystation: the parent pipeline has not named its event, so the ref counts as new: see "Child pipelines" in docs/integrations/ci.md of Waystation'
}

read_gitlab() {
	repo=$CI_PROJECT_PATH url=$CI_PROJECT_URL.git
	ref=refs/heads/$CI_COMMIT_REF_NAME commit=$CI_COMMIT_SHA default_branch=${CI_DEFAULT_BRANCH:-}
	[ -z "${CI_COMMIT_TAG:-}" ] || ref=refs/tags/$CI_COMMIT_TAG
	if [ -z "${CI_MERGE_REQUEST_IID:-}" ]; then
		! is_gitlab_push || before=$CI_COMMIT_BEFORE_SHA
		return
	fi
	request=$CI_MERGE_REQUEST_IID ref=refs/merge-requests/$CI_MERGE_REQUEST_IID
	source_branch=$CI_MERGE_REQUEST_SOURCE_BRANCH_NAME target_branch=$CI_MERGE_REQUEST_TARGET_BRANCH_NAME
	base=${CI_MERGE_REQUEST_TARGET_BRANCH_SHA:-${CI_MERGE_REQUEST_DIFF_BASE_SHA:-}} target=$target_branch
	case ${CI_MERGE_REQUEST_EVENT_TYPE:-} in
	merged_result) ref=$ref/merge ;;
	merge_train) ref=$ref/train ;;
	*) ref=$ref/head ;;
	esac
	[ "$CI_MERGE_REQUEST_SOURCE_PROJECT_ID" = "$CI_MERGE_REQUEST_PROJECT_ID" ] || fork=true
}

read_working_copy() {
	git rev-parse --git-dir > /dev/null 2>&1 || return 0 # write_diff reports that
	ref=$(git symbolic-ref --quiet HEAD || true) commit=$(git rev-parse --quiet --verify HEAD || true)
}

# GitHub's tokens last only minutes, so waystation runs this command whenever it needs one.
use_github_token() {
	[ -n "${ACTIONS_ID_TOKEN_REQUEST_URL:-}" ] ||
		misconfigured 'the job cannot get a token: give it the permission id-token: write, which a request from a fork never has'
	# shellcheck disable=SC2016 # the command's own shell expands the variables, and printf keeps the secret out of the process list
	export WAYSTATION_TOKEN_COMMAND='printf "Authorization: Bearer %s\n" "$ACTIONS_ID_TOKEN_REQUEST_TOKEN" |
		curl -sSf --retry 3 -H @- -G --data-urlencode "audience=$WAYSTATION_CI_AUDIENCE" "$ACTIONS_ID_TOKEN_REQUEST_URL" |
		sed -n "s/.*\"value\" *: *\"\([^\"]*\)\".*/\1/p" | grep .'
}

read_settings() {
	local name
	group=${WAYSTATION_CI_GROUP:-} repo=${WAYSTATION_CI_REPO:-$repo} max_bytes=${WAYSTATION_CI_MAX_BYTES:-8388608}
	kind=${WAYSTATION_CI_KIND:-check} worker_fetches=${WAYSTATION_CI_WORKER_FETCHES:-false}
	[ -z "${WAYSTATION_CI_BASE:-}" ] || base='' target=$WAYSTATION_CI_BASE
	[ -z "${WAYSTATION_CI_AUDIENCE:-}" ] || use_github_token
	[ -z "$fork" ] || [ -n "${WAYSTATION_KEY:-}${WAYSTATION_KEY_FILE:-}${WAYSTATION_TOKEN_COMMAND:-}" ] ||
		misconfigured 'this request is from a fork, and its job has no key: see "Forks" in docs/integrations/ci.md of Waystation'
	[ -n "${WAYSTATION_ADDR:-}" ] || misconfigured 'set the variable WAYSTATION_ADDR to the address of a node'
	[ -n "$group" ] || misconfigured 'name the consumer group: the input group, or the variable WAYSTATION_CI_GROUP'
	[ -n "$repo" ] || misconfigured "set the variable WAYSTATION_CI_REPO to the repository's name in Waystation"
	[[ $max_bytes =~ ^[1-9][0-9]{0,11}$ ]] || misconfigured "the size limit must be a number of bytes, not $max_bytes"
	[[ $worker_fetches = true || $worker_fetches = false ]] || misconfigured "whether the worker fetches must be true or false, not $worker_fetches"
	for name in WAYSTATION_TLS_CA WAYSTATION_TLS_CLIENT_CERT WAYSTATION_TLS_CLIENT_KEY; do
		[[ ${!name:-} = *-----BEGIN* ]] || continue # the file's text, as a secret holds it
		printf '%s\n' "${!name}" > "$scratch/$name"
		export "$name=$scratch/$name"
	done
}

is_shallow() { [ "$(git rev-parse --is-shallow-repository)" = true ]; }
is_id() { [[ $1 =~ ^[0-9a-f]{40,64}$ ]]; }
fetch() { git fetch --quiet --no-tags --no-recurse-submodules "$@"; }

cannot_fetch() { # WHAT
	misconfigured "cannot get $1 from origin: leave the checkout its credentials, or clone all history (fetch-depth: 0, GIT_DEPTH: 0)"
}

obtain() { # COMMIT: fetches it if it is missing. A depth would make a complete clone shallow.
	is_id "$1" || return
	git cat-file -e "$1^{commit}" 2> /dev/null && return
	if is_shallow; then fetch --depth=1 origin "$1"; else fetch origin "$1"; fi
}

branch_head() { # BRANCH
	local id name
	while read -r id name; do
		[ "$name" != "refs/heads/$1" ] || { echo "$id" && return; }
	done < <(git ls-remote origin "refs/heads/$1")
	git rev-parse --quiet --verify "refs/remotes/origin/$1"
}

# base_on sets base to the merge base of commit and a branch or commit, or to nothing if they have none.
# In a shallow clone, that answer is only right once all commits above it have their parents.
base_on() { # BRANCH|COMMIT
	local other=$1 more cut
	is_id "$other" || other=$(branch_head "$1") || misconfigured "origin has no branch $1, or did not answer"
	obtain "$other" || cannot_fetch "$1"
	for more in 50 1000 1000000000; do
		base=$(git merge-base "$other" "$commit" || true)
		is_shallow || return 0
		cut=$(git rev-list "$other" "$commit" ${base:+"^$base"} | grep -cFf "$(git rev-parse --git-path shallow)" || true)
		[ -z "$base" ] || [ "$cut" != 0 ] || return 0
		# --deepen would be simpler, but Git 2.39 then leaves some commits without their parents.
		fetch --depth=$((more + $(git rev-list --count HEAD))) origin "$other" "$commit" || cannot_fetch "the history of $1"
	done
	base=$(git merge-base "$other" "$commit" || true)
}

# choose_base leaves base empty if the diff starts at the empty tree.
choose_base() {
	local parent=$'^tree [0-9a-f]+\nparent ([0-9a-f]+)'
	[ -z "$base" ] || return 0
	[ -z "$target" ] || { base_on "$target"; return; }
	if [[ $ref = refs/heads/* && $before = *[1-9a-f]* ]]; then
		obtain "$before" && base=$before && return
		! is_shallow || git ls-remote origin HEAD > /dev/null || cannot_fetch "the commit $before"
		echo "waystation: the commit $before is gone after a forced push, so the branch counts as new"
	fi
	if [[ $ref = refs/heads/* && -n $default_branch && $ref != "refs/heads/$default_branch" ]]; then
		base_on "$default_branch"
	elif [[ $ref != refs/heads/* || -z $before ]] && [[ $(git cat-file commit "$commit") =~ $parent ]]; then
		base=${BASH_REMATCH[1]}
	fi
}

write_diff() {
	local status=0
	{ git rev-parse --git-dir > /dev/null && [ -n "$commit" ]; } || misconfigured 'there is no Git repository with a commit here: check it out before this step'
	obtain "$commit" || cannot_fetch "the commit $commit"
	commit=$(git rev-parse "$commit^{commit}")
	choose_base
	[ -z "$base" ] || obtain "$base" || cannot_fetch "the commit $base"
	# Git gets no files and no index here, or a .gitattributes in the change could turn its text into a binary patch.
	GIT_DIR=$(git rev-parse --absolute-git-dir) GIT_INDEX_FILE=$scratch/no-index git -C "$scratch" --work-tree=. \
		diff-tree -p --binary --full-index --no-renames --ignore-submodules=none "${base:-$(git hash-object -t tree /dev/null)}" "$commit" |
		head -c $((max_bytes + 1)) > "$scratch/diff" || status=$?
	format=diff too_large=''
	if (($(wc -c < "$scratch/diff") > max_bytes)); then
		[ "$worker_fetches" = true ] || finish 5 failed "the diff is larger than $max_bytes bytes, so it was not checked. Split the change. Or, if the worker fetches the commit itself, set the input worker-fetches or the variable WAYSTATION_CI_WORKER_FETCHES to true"
		echo "waystation: the diff is larger than $max_bytes bytes and is left out: the worker fetches the commit"
		format=none too_large=true status=0
		: > "$scratch/diff"
	fi
	[ "$status" = 0 ] || misconfigured 'git could not write the diff'
}

meta() { [ -z "$2" ] || packet+=("--meta=$1=$2"); } # NAME VALUE

commit_field() { # PLACEHOLDER: prints it as valid UTF-8, cut to 200 columns
	git log -1 --no-show-signature --encoding=UTF-8 --format="%<(200,trunc)$1" "$commit" |
		{ iconv -c -f UTF-8 -t UTF-8 2> /dev/null || cat; } | sed 's/ *$//'
}

# describe sets the flags and the id of the packet. The id has nothing of the run, so a repeated job finds the
# first packet. It does not have the group either, so the jobs of several groups share one packet.
describe() {
	local line
	packet=("--repo=$repo" "--kind=$kind")
	meta ref "$ref"
	[[ $ref != refs/heads/* ]] || meta branch "${ref#refs/heads/}"
	[[ $ref != refs/tags/* ]] || meta tag "${ref#refs/tags/}"
	meta old "${before:-${base:-${commit//?/0}}}"
	meta new "$commit"
	meta commit "$commit"
	meta tree "$(git rev-parse "$commit^{tree}")"
	meta base "$base"
	meta author "$(commit_field %an) <$(commit_field %ae)>"
	meta subject "$(commit_field %s)"
	meta format "$format"
	meta too_large "$too_large"
	meta url "$url"
	meta request "$request"
	meta source_branch "$source_branch"
	meta target_branch "$target_branch"
	while read -r line; do
		[ -z "$line" ] || packet+=("--meta=$line")
	done <<< "${WAYSTATION_CI_META:-}"
	id=ci-${commit:0:12}-$(printf '%s\0' "${packet[@]}" | cat - "$scratch/diff" | git hash-object --stdin | cut -c1-16)
}

find_program() {
	local source=${WAYSTATION_CI_SOURCE:-} folder=${GITHUB_ACTION_PATH:-/nonexistent}/../.. revision=HEAD
	program=$(command -v waystation) && return
	command -v go > /dev/null || misconfigured 'neither waystation nor go is on PATH: install one of them before this step'
	if [ -n "$source" ]; then
		folder=$scratch/source
		[[ $source != *'#'* ]] || revision=${source##*#}
		git init --quiet "$folder"
		(cd "$folder" && fetch --depth=1 -- "${source%#*}" "$revision" && git checkout --quiet FETCH_HEAD) ||
			misconfigured "cannot fetch $revision of the source of Waystation: check its URL"
	fi
	grep -qsx 'module github.com/waystation/waystation' "$folder/go.mod" ||
		misconfigured 'waystation is not on PATH: install it, or give the Git URL of its source in the input source or the variable WAYSTATION_CI_SOURCE'
	echo 'waystation: building the program, which takes a few minutes; one on PATH is used instead'
	program=$scratch/bin/waystation
	env -u WAYSTATION_KEY -u GOOS -u GOARCH GOWORK=off GOTOOLCHAIN=auto CGO_ENABLED="${CGO_ENABLED:-0}" \
		go build -C "$folder" -trimpath -buildvcs=false -o "$program" . || misconfigured 'waystation could not be built'
}

look_up() { # ID: sets state, answer and status
	status=0
	answer=$("$program" result --by-id --output=json "--group=$group" -- "$repo" "$1" 2>&1) || status=$?
	case $answer in
	*'"state":"done"'*) state=passed ;;
	*'"state":"dead"'*'the result is too large: '*) state=no-verdict ;;
	*'"state":"dead"'*'"reason":"rejected"'*) state=rejected ;;
	*'"state":"pending"'*) state=pending ;;
	*'"state":"'* | *'NOT_FOUND: sequence:'* | *'does not take this packet'*) state=no-verdict ;;
	*'NOT_FOUND: packet_id:'*) state=new ;;
	*) state=error ;;
	esac
}

# choose_id skips the ids of earlier runs that have ended without a verdict, or that this group never got.
choose_id() {
	local first=$id run=1
	while look_up "$id" && [ "$state" = no-verdict ]; do
		run=$((run + 1)) id=$first-$run
	done
	case $state in
	error) echo "$answer" && conclude "$status" ;;
	new) echo "waystation: sending packet $id of $repo to the group $group: ${base:-the empty tree}..$commit" ;;
	*) echo "waystation: packet $id of $repo was sent before, and is not sent again" ;;
	esac
}

conclude() { # EXIT_CODE of waystation
	case $1:$state in
	0:*) finish 0 passed "the group $group has passed the change" ;;
	2:*) misconfigured 'a setting is wrong: see the message above' ;;
	3:*) finish 3 unreachable 'no node answered: check WAYSTATION_ADDR, TLS and the network of the runner, then run the job again' ;;
	4:*) finish 4 superseded 'a newer change has replaced this one, which was not checked: see the job of the newer change' ;;
	*:rejected) finish 1 rejected "the group $group has rejected the change: see the output above" ;;
	*:pending | *:passed) finish 5 timeout "no verdict in time. The packet stays with the group $group: run the job again to go on waiting" ;;
	*:no-verdict) finish 5 failed "the group $group gave no verdict: mend the cause above, then run the job again" ;;
	*) misconfigured "the request failed: see above. The group $group must exist and take the kind $kind, and the job needs a key in WAYSTATION_KEY, or a rule for its token, with publish and read, if the cluster requires keys" ;;
	esac
}

main() {
	local code=0
	begin
	if [ "${GITHUB_ACTIONS:-}" = true ]; then
		read_github
	elif [ -n "${GITLAB_CI:-}" ]; then
		read_gitlab
	else
		read_working_copy
	fi
	read_settings
	write_diff
	describe
	find_program
	choose_id
	"$program" call --follow "--wait=${WAYSTATION_CI_WAIT:-30m}" "--group=$group" "--id=$id" "${packet[@]}" "$scratch/diff" &
	caller=$! # Bash handles a signal during wait, but not during a command in the foreground
	wait "$caller" || code=$?
	caller=''
	[ "$code" != 1 ] || look_up "$id"
	conclude "$code"
}

main
