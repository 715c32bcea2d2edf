// Package shell quotes names for the shell commands that error messages suggest.
package shell

import (
	"fmt"
	"strings"
	"unicode"
)

const safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./:@%+=,-"

// Quote quotes s as one word for a POSIX shell. Control characters are escaped with $'…', so the
// result contains none.
func Quote(s string) string {
	if s != "" && strings.Trim(s, safe) == "" {
		return s
	}
	if !strings.ContainsFunc(s, unicode.IsControl) {
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	b := []byte("$'")
	for _, c := range []byte(s) {
		if strings.IndexByte(safe, c) >= 0 {
			b = append(b, c)
		} else {
			b = fmt.Appendf(b, `\%03o`, c)
		}
	}
	return string(b) + "'"
}
