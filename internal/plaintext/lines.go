package plaintext

import (
	"iter"
	"strings"
)

// Lines yields the number and the trimmed text of each line that is neither empty nor a comment, which begins with #.
// It is the reader of all files with keys or secrets. The Python and TypeScript clients follow the same rules.
func Lines(data []byte) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(UTF8(data)))
		for i, line := range strings.Split(text, "\n") {
			line = strings.TrimSpace(strings.TrimPrefix(line, "\ufeff")) // each of several joined files may have the mark
			if line != "" && line[0] != '#' && !yield(i+1, line) {
				return
			}
		}
	}
}

// Secret returns the Lines of a file with a secret that somebody else has chosen, joined by line breaks.
// Such a secret may begin with #, so a file's only line is never a comment.
func Secret(data []byte) string {
	if whole := strings.TrimSpace(string(UTF8(data))); !strings.ContainsAny(whole, "\r\n") {
		return whole
	}
	var lines []string
	for _, line := range Lines(data) {
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}
