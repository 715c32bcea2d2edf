# Sourced by the scripts that run the shell blocks of the docs. A block is named by the comment above
# it, and no two blocks have one name. The pages are read from the folder $pages, or else from the current one.

block() { # NAME [N]: prints the first fenced block that follows this marker, or the Nth
	local marker="<!-- run: $1 -->" page
	page=$(grep -rlsF -- "$marker" "${pages:-.}"/{README.md,docs} || true)
	[ -n "$page" ] || { echo "no page has the block $1" >&2; exit 1; }
	awk -v want="$marker" -v n="${2:-1}" '
		index($0, want) { on = 1; next }
		on && /^ *```/ { if (++fences == 2 * n) exit; next }
		fences == 2 * n - 1 { print }' "$page"
}

expect() { # NAME PATTERN...: runs a block, which must end with $exit_code (0) and print each pattern
	local name=$1 file=${pages:-.}/block-$1 out code=0
	shift
	echo "-- block $name"
	{ echo "${before_block:-}"; block "$name"; } > "$file.sh"
	# Do not use a pipe: a block may leave a worker running that keeps it open.
	timeout "${block_seconds:-120}" bash -euo pipefail "$file.sh" > "$file.out" 2>&1 < /dev/null || code=$?
	eval "${after_block:-}"
	out=$(cat "$file.out")
	echo "$out"
	[ "$code" = "${exit_code:-0}" ] || { echo "the block $name ended with exit code $code" >&2; exit 1; }
	for pattern in "$@"; do
		grep -Eq -- "$pattern" <<< "$out" || { echo "the block $name did not print /$pattern/" >&2; exit 1; }
	done
}

# shows runs a block, and compares all its output with the next block of the page. There, "…" matches any text
# within a line. The number of spaces is ignored, because the width of a column varies.
shows() { # NAME
	local want newline=$'\n'
	expect "$1"
	want=$(block "$1" 2 | tr -s ' ' | sed 's/[][\.|$(){}?+*^]/\\&/g')
	[[ $(tr -s ' ' < "${pages:-.}/block-$1.out") =~ ^${want//…/[^$newline]*}$ ]] && return
	printf 'the page shows another output for the block %s:\n%s\n' "$1" "$(block "$1" 2)" >&2
	exit 1
}
