#!/bin/sh
# >>> waystation hook 4: `waystation git uninstall` removes these lines, and restores the hook that was here.
# That hook still runs. It is in the folder that has this folder's name followed by .waystation.
waystation_hook=@NAME@

# Git runs hooks about ten times for each commit of a rebase. So until there is an update to send, avoid commands and subshells.
# These lines rule out most calls, so that the shell need not parse the rest. They must not exit, because lines of the user may follow.
ws_dir=${0%/*} ws_needed=yes ws_unread=
case $waystation_hook/$ws_dir in
configured/*) ;;
*/ | */. | */..) ws_dir= ;;
*) [ -d "$ws_dir" ] && [ ! -L "$ws_dir" ] || ws_dir= ;;
esac
if [ "${waystation_hook#post-}" = "$waystation_hook" ] && [ -n "$ws_dir" ] && [ ! -x "$ws_dir.waystation/$waystation_hook" ]; then
	while [ "${1-}" = committed ] && [ -z "$ws_unread" ] && read -r ws_old ws_new ws_ref; do
		case $ws_old:$ws_ref in *:refs/remotes/* | *[!0]*:HEAD) ;; *:refs/* | *:HEAD) ws_unread=yes ;; esac
	done
	ws_needed=$ws_unread
fi

if [ -n "$ws_needed" ]; then # @QUOTE@
waystation_run() {
	# Repositories that share this file send only if they have the setting.
	ws_program=$(git config --local --get waystation.program) || return 0
	if [ -x "$ws_program" ]; then
		"$ws_program" git hook "$1" >&2
	elif command -v waystation >/dev/null; then
		waystation git hook "$1" >&2
	else
		printf 'waystation: %s is gone, so this update waits: run "waystation git install" again, and then "waystation git sync"\n' "$ws_program" >&2
		return 1
	fi
}

# Sets ws_git to the worktree's Git folder, and ws_common to the folder that all worktrees share.
waystation_find_folders() {
	[ -z "$ws_common" ] || return 0
	ws_git=${GIT_DIR:-.git} ws_common=.
	[ ! -f "$ws_git/commondir" ] || IFS= read -r ws_common <"$ws_git/commondir"
	ws_common=$ws_git/$ws_common
	[ -d "$ws_common/objects" ] || ws_common=$(git rev-parse --git-common-dir)
}

# Succeeds if waystation.refs includes ws_ref. A copy of that setting is used for as long as it is newer than the configuration.
waystation_is_watched() {
	[ -d "$ws_common/waystation" ] || return 0
	# shellcheck disable=SC3013,SC2086 # every sh has -nt; echo turns all white space into blanks
	if [ -z "$ws_refs" ] && ! { [ "$ws_common/waystation/refs" -nt "$ws_common/config" ] && read -r ws_refs <"$ws_common/waystation/refs"; }; then
		ws_refs=$(git config --local --get waystation.refs) || ws_refs=refs/heads,refs/tags
		case $ws_refs in '' | [!r]* | *[*?[]*) return 0 ;; esac # the program reports an invalid setting
		echo $ws_refs >"$ws_common/waystation/refs"
	fi
	ws_folder=$ws_ref
	while [ "$ws_folder" != refs ]; do
		case $ws_refs, in *"$ws_folder"[,[:space:]]* | *"$ws_folder"/[,/[:space:]]*) return 0 ;; esac
		ws_folder=${ws_folder%/*}
	done
	return 1
}

# Succeeds if the program's last successful run was for the same value of ws_ref.
waystation_was_sent() {
	read -r ws_last <"$ws_common/waystation/last" && [ "$ws_last" = "$ws_new $ws_ref" ]
}

# Sets ws_parent to the command line of the parent process, without separators. It stays empty on systems without /proc.
waystation_read_parent() {
	ws_parent=
	read -r ws_parent <"/proc/$PPID/cmdline" || :
}

# Succeeds if ws_ref was only packed. `git pack-refs` reports all refs as created at once, and then each ref's file as deleted.
waystation_is_packing() {
	case $ws_old:$ws_new in
	*[!0]*:*[!0]*) return 1 ;;
	*:*[!0]*) [ -e "$ws_common/packed-refs.lock" ] && waystation_read_parent && [ "${ws_parent#*pack-refs}" != "$ws_parent" ] ;;
	*[!0]*:*)
		waystation_read_parent
		case $ws_parent in gitpack-refs* | /*/gitpack-refs*) return 0 ;; esac
		command -p grep -qxF "$ws_old $ws_ref" "$ws_common/packed-refs"
		;;
	*) return 1 ;;
	esac
}

# Reads the input of reference-transaction up to the first line that may need a packet. Fails if there is none.
# If ws_unread is set, the first line is already in the variables.
waystation_find_update() {
	ws_count=0
	while [ -n "$ws_unread" ] || read -r ws_old ws_new ws_ref; do
		ws_unread=
		case $ws_ref in
		HEAD) waystation_prepare_worktree || : ;;
		refs/remotes/*) ;;
		refs/*)
			waystation_find_folders
			ws_count=$((ws_count + 1))
			if [ "$ws_count" = 1 ] && waystation_is_packing; then
				case $ws_new in *[!0]*) return 1 ;; *) continue ;; esac
			fi
			# Git may report a deletion twice, and the ref still exists the first time.
			case $ws_new in *[!0]*) [ "$ws_old" = "$ws_new" ] && waystation_was_sent && continue ;; esac
			waystation_is_watched && return 0
			case $ws_old:$ws_ref in *[!0]*:*) ;; *:refs/heads/*) return 0 ;; esac # for waystation_warn_of_worktree
			;;
		esac
	done
	return 1
}

# Succeeds unless the new commit is on no watched branch, or reference-transaction has just sent it.
waystation_is_unsent_commit() {
	waystation_find_folders
	read -r ws_new ws_ref <"$ws_git/HEAD" && [ ! -L "$ws_git/HEAD" ] || return 0
	case $ws_new$ws_ref in
	ref:refs/heads/.invalid) [ ! -d "$ws_git/rebase-merge" ] ;; # a shell cannot read the format reftable
	ref:refs/?*) waystation_is_watched && ! { read -r ws_new <"$ws_common/$ws_ref" && waystation_was_sent; } ;;
	*) [ "${ws_new#ref:}" != "$ws_new" ] ;;
	esac
}

# Succeeds if Git runs these lines as the hook $1.
waystation_is_live() {
	[ -x "$ws_dir/$1" ] && command -p grep -q '^# >>> waystation hook' "$ws_dir/$1"
}

# Detects a push by the parent process, because a fetch into a bare repository has the same environment. An undetected push is still sent.
waystation_is_push() {
	[ "${GIT_DIR-}" = . ] || return 1
	waystation_read_parent 2>/dev/null
	case ${ws_parent:-$(command -p ps -o args= -p "$PPID" 2>/dev/null)} in
	git?receive-pack* | gitreceive-pack* | /*/git?receive-pack* | /*/gitreceive-pack*) ;;
	*) return 1 ;;
	esac
}

# Git skips post-receive if the client has disconnected, although the refs have changed. So the first ref of a push leaves a mark,
# which post-receive removes. If the mark outlasts the push, a background shell starts the program.
waystation_watch_push() {
	ws_mark=$ws_common/waystation/push-$PPID
	[ ! -e "$ws_mark" ] && true 2>/dev/null >"$ws_mark" || return 0
	(
		trap '' HUP TERM
		exec </dev/null >/dev/null 2>&1 # otherwise the client would wait for this shell
		while command -p sleep 1 && [ -e "$ws_mark" ] && waystation_is_push; do :; done
		[ -e "$ws_mark" ] || exit 0
		waystation_run reference-transaction
		command -p rm -f "$ws_mark"
	) &
}

# Git passes its pipe to the remote on to hooks, and does not end while that pipe is open. A shell can close only the descriptors
# up to 9. It keeps stderr, for warnings, so that must not be a pipe that the parent reads.
# shellcheck disable=SC3013 # every sh has -ef
waystation_can_outlast_parent() {
	for ws_file in /proc/self/fd/??; do [ ! -p "$ws_file" ] || return 1; done
	# Git takes the lowest free number, so a pipe above 99 is not Git's if 99 is free.
	[ ! -e "/proc/$PPID/fd/99" ] && [ /proc/self/fd/2 -ef "/proc/$PPID/fd/2" ]
}

# Succeeds if ws_ref is left to a background shell, which starts the program once the fetch has ended. An older Git runs this hook
# for each ref of a fetch. The first ref is sent at once, and the second starts that shell. The mark has the fetch, its first ref and the shell.
waystation_watch_fetch() {
	waystation_read_parent 2>/dev/null
	ws_fetch=$ws_parent ws_mark=$ws_common/waystation/fetch
	[ "${ws_fetch#*fetch}" != "$ws_fetch" ] || return 1
	if ! read -r ws_pid ws_first ws_watcher 2>/dev/null <"$ws_mark" || [ "$ws_pid" != "$PPID" ]; then
		echo "$PPID $ws_ref" 2>/dev/null >"$ws_mark"
		return 1
	fi
	kill -0 "$ws_watcher" 2>/dev/null && return 0
	[ "$ws_ref" != "$ws_first" ] || return 1 # each step of `git cherry-pick main..fetch` needs its own packet
	waystation_can_outlast_parent || return 1
	(
		trap '' HUP TERM
		exec 3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&-
		while waystation_read_parent && [ "$ws_parent" = "$ws_fetch" ]; do command -p sleep 0.1 || command -p sleep 1; done 2>/dev/null
		waystation_run reference-transaction
		{ read -r ws_pid _ <"$ws_mark" && [ "$ws_pid" = "$PPID" ] && command -p rm -f "$ws_mark"; } 2>/dev/null
	) </dev/null &
	echo "$PPID $ws_first $!" 2>/dev/null >"$ws_mark" || :
}

waystation_send_push() {
	# Keep the mark if a signal has killed the program, for example because it wrote to a client that has disconnected.
	waystation_run post-receive || [ $? -le 128 ] || return 0
	waystation_find_folders
	command -p rm -f "$ws_common/waystation/push-$PPID"
}

# Copies this hook into husky's folders in a new worktree. When `git worktree add` sets HEAD, that worktree is locked and still empty.
waystation_prepare_worktree() {
	case $ws_old in *[!0]*) return 0 ;; esac
	[ "$waystation_hook" = reference-transaction ] || return 0
	waystation_find_folders
	for ws_lock in "$ws_common"/worktrees/*/locked; do
		IFS= read -r ws_top <"${ws_lock%/*}/gitdir" || continue
		case $ws_top in ../*) ws_top=${ws_lock%/*}/$ws_top ;; esac
		ws_top=${ws_top%/.git}
		[ "$(command -p ls -A "$ws_top")" = .git ] || continue
		for ws_file in .husky/reference-transaction .husky/_/reference-transaction "$0"; do
			case /$ws_file in //* | */../*) continue ;; */.husky/*) ;; *) continue ;; esac
			command -p grep -q '^# >>> waystation hook' "$ws_file" && command -p mkdir -p "$ws_top/${ws_file%/*}" &&
				command -p sed -n '1p; /^# >>> waystation hook/,/^# <<< waystation hook/p' "$0" >"$ws_top/$ws_file" && command -p chmod +x "$ws_top/$ws_file"
		done
	done
}

# Warns if a new worktree will have no hooks because core.hooksPath is relative. This runs when `git worktree add` creates a branch.
waystation_warn_of_worktree() {
	case $0 in /* | .git/* | hooks/*) return 0 ;; esac
	case $ws_old in *[!0]*) return 0 ;; esac
	ws_parent=$(command -p ps -o ppid= -p "$PPID" 2>/dev/null) || return 0
	command -p ps -ww -o args= -p "$((ws_parent))" 2>/dev/null | command -p grep -Eq '^([^ ]*/)?git (.* )?worktree add ' || return 0
	# From version 2.46, Git also runs this hook when it points HEAD to a branch, so waystation_prepare_worktree will run.
	case "$(git version) /$0" in "git version 2."[23]?.* | "git version 2.4"[0-5].*) ;; */.husky/*) return 0 ;; esac
	git -c help.autocorrect=never hook list reference-transaction 2>/dev/null | command -p grep -qx waystation ||
		echo 'waystation: commits in the new worktree are not sent until you run "waystation git install" there' >&2
}

waystation_send() {
	ws_common='' ws_refs=''
	case $waystation_hook in
	post-receive) waystation_send_push; return ;;
	post-commit) waystation_is_unsent_commit 2>/dev/null && waystation_run post-commit; return ;;
	esac
	[ "${1-}" = committed ] && waystation_find_update 2>/dev/null || return 0
	if [ "$waystation_hook" = configured ]; then # This copy stands in for a hook that another program has displaced.
		ws_dir=$(git rev-parse --git-path hooks)
		if [ "$ws_dir" = /dev/null ] || waystation_is_live reference-transaction; then return 0; fi
	fi
	# post-receive sends a push, once for all of its refs.
	if waystation_is_push && waystation_is_live post-receive; then waystation_watch_push; return; fi
	waystation_watch_fetch && return
	waystation_run reference-transaction && printf '%s\n' "$ws_new $ws_ref" 2>/dev/null >"$ws_common/waystation/last"
	[ -z "$ws_program" ] || waystation_warn_of_worktree
}

waystation_resolve_dir() {
	ws_dir=$(CDPATH='' cd -P -- "${0%/*}" 2>/dev/null && pwd -P) || ws_dir=$(pwd -P)
}

# Runs the user's saved hook under its original name. Links to the hook folder's other files keep its relative paths working.
waystation_run_earlier() {
	case $ws_dir in /*) ;; *) waystation_resolve_dir ;; esac
	# pre-commit renames this file and runs it. If the saved hook is also pre-commit's script, skip it so that it does not run twice.
	[ "${0##*/}" != "$waystation_hook" ] && command -p cmp -s "$ws_dir/$waystation_hook" "$ws_dir.waystation/$waystation_hook" && return 0
	for ws_file in "$ws_dir"/* "$ws_dir"/.[!.]*; do
		ws_link=$ws_dir.waystation/${ws_file##*/}
		case ${ws_file##*/} in post-commit | post-receive | reference-transaction) continue ;; esac
		if [ -e "$ws_link" ] || [ -L "$ws_link" ]; then
			continue
		elif [ -L "$ws_file" ]; then
			command -p cp -P "$ws_file" "$ws_link" 2>/dev/null
		elif [ -e "$ws_file" ]; then
			command -p ln -s "../${ws_dir##*/}/${ws_file##*/}" "$ws_link" 2>/dev/null
		fi
	done
	ws_name=$waystation_hook
	[ -L "$0" ] && [ -x "$ws_dir.waystation/${0##*/}" ] && ws_name=${0##*/}
	"$ws_dir.waystation/$ws_name" "$@"
}

[ -n "$ws_dir" ] || waystation_resolve_dir
if [ -x "$ws_dir.waystation/$waystation_hook" ]; then
	ws_input=
	[ -t 0 ] || ws_input=$(command -p cat && echo .)
	printf %s "${ws_input%.}" 2>/dev/null | waystation_send "$@" || :
	printf %s "${ws_input%.}" 2>/dev/null | waystation_run_earlier "$@" || exit
else
	waystation_send "$@" || :
fi
fi # @END QUOTE@
# <<< waystation hook
