// Package shell formats the shell commands that are suggested in messages. It quotes their words, and adds the --namespace flag.
package shell

import (
	"fmt"
	"strings"
	"unicode"
)

const safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./:@%+=,-"

// Quote quotes s as one word of a command that a person reads and pastes. Characters that are invisible, or that
// reorder the text around them, are escaped with the $'…' of bash, zsh and POSIX.1-2024.
func Quote(s string) string {
	if s == "--" || s == "--namespace" || s == "--cluster" { // InNamespace must not mistake a name for one of these flags
		return "'" + s + "'"
	}
	if !strings.ContainsFunc(s, isHidden) {
		return Literal(s)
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

// Literal quotes s as one word of a script. Unlike Quote, it never uses the $'…' syntax, which older shells lack.
func Literal(s string) string {
	if s != "" && strings.Trim(s, safe) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

func isHidden(r rune) bool {
	return !unicode.IsPrint(r) || r == unicode.ReplacementChar || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}
