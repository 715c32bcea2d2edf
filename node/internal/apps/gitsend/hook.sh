#!/bin/sh
# >>> waystation hook 2: `waystation git uninstall` removes these lines, and restores the hook that was here.
# That hook still runs. It is in the folder that has this folder's name followed by .waystation.
waystation_hook=@NAME@

waystation_run() {
	# Repositories that share this file send only if they have the setting.
	ws_program=$(git config --local --get waystation.program) || return 0
	if [ -x "$ws_program" ]; then
		"$ws_program" git hook "$1" >&2
	elif command -v waystation >/dev/null; then
		waystation git hook "$1" >&2
	else
		printf 'waystation: %s is gone, so this update waits: run "waystation git install" again, and then "waystation git sync"\n' "$ws_program" >&2
	fi
}

# Succeeds if Git runs these lines as the hook $1.
waystation_is_live() {
	[ -x "$ws_dir/$1" ] && command -p grep -q '^# >>> waystation hook' "$ws_dir/$1"
}

# Detects a push by the parent process, because a fetch into a bare repository has the same environment. An undetected push is still sent.
waystation_is_push() {
	[ "${GIT_DIR-}" = . ] || return 1
	ws_parent=
	read -r ws_parent 2>/dev/null <"/proc/$PPID/cmdline" || :
	case ${ws_parent:-$(command -p ps -o args= -p "$PPID" 2>/dev/null)} in
	git?receive-pack* | gitreceive-pack* | /*/git?receive-pack* | /*/gitreceive-pack*) ;;
	*) return 1 ;;
	esac
}

# Copies this hook into husky's folders in a new worktree. When `git worktree add` sets HEAD, that worktree is locked and still empty.
waystation_prepare_worktree() {
	case $ws_old in *[!0]*) return 0 ;; esac
	[ "$waystation_hook" = reference-transaction ] || return 0
	ws_common=.git
	[ -d .git ] || ws_common=$(git rev-parse --git-common-dir)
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
	if [ "$waystation_hook" = post-receive ] || [ "$waystation_hook" = post-commit ]; then
		waystation_run "$waystation_hook"
		return
	fi
	[ "${1-}" = committed ] || return 0
	while read -r ws_old ws_new ws_ref || return 0; do
		case $ws_ref in
		refs/heads/* | refs/tags/*) break ;;
		HEAD) waystation_prepare_worktree 2>/dev/null || : ;;
		refs/remotes/*) ;;
		refs/*) # A mirror fetches thousands of refs, such as refs/pull/1/head, that are not sent.
			ws_folder=${ws_ref#refs/}
			case ${ws_refs=$(git config --local --get waystation.refs)} in *"refs/${ws_folder%%/*}"*) break ;; esac
			;;
		esac
	done
	if [ "$waystation_hook" = configured ]; then # This copy stands in for a hook that another program has displaced.
		ws_dir=$(git rev-parse --git-path hooks)
		if [ "$ws_dir" = /dev/null ] || waystation_is_live reference-transaction; then return 0; fi
	fi
	# post-receive sends a push, once for all of its refs.
	if waystation_is_push && waystation_is_live post-receive; then return 0; fi
	# Git may fetch each tag in a transaction of its own. Report a single tag as a push, so that the program need not list all refs.
	if [ "${ws_ref#refs/tags/}" != "$ws_ref" ] && [ "${ws_new#ref:}" = "$ws_new" ] && ! read -r _; then
		printf '%s\n' "$ws_new $ws_new $ws_ref" | waystation_run post-receive
	else
		waystation_run reference-transaction
		[ -z "$ws_program" ] || waystation_warn_of_worktree
	fi
}

# Runs the user's saved hook under its original name. Links to the hook folder's other files keep its relative paths working.
waystation_run_earlier() {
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

unset ws_refs
ws_dir=$(CDPATH='' cd -P -- "${0%/*}" 2>/dev/null && pwd -P) || ws_dir=$(pwd -P)
if [ -x "$ws_dir.waystation/$waystation_hook" ]; then
	ws_input=
	[ -t 0 ] || ws_input=$(command -p cat && echo .)
	printf %s "${ws_input%.}" 2>/dev/null | waystation_send "$@"
	printf %s "${ws_input%.}" 2>/dev/null | waystation_run_earlier "$@" || exit
else
	waystation_send "$@" || :
fi
# <<< waystation hook
