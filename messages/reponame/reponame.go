// Package reponame is the rule for the names of repositories.
//
// A name is 1 to 512 bytes of UTF-8. A new repository's name is in composed form (Unicode NFC): a sender may use any
// spelling that means the same text. It neither begins nor ends with a blank or another invisible character, and has
// no control characters. A repository that was made before the rule keeps the name that it has.
//
// Packages of Unicode data differ between versions of Go, for characters that are new in Unicode. So the replicated
// core must not ask here: the leader does, and writes its answer into the command.
package reponame

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Ordinary says whether a new repository may have the name as it is. That costs little for ASCII. It does not judge
// the length and the encoding, which is done where packets are validated: names with such a fault are ordinary here.
func Ordinary[T string | []byte](name T) bool {
	n := len(name)
	if n == 0 {
		return true
	}
	plain := name[0] != ' ' && name[n-1] != ' '
	i := 0
	for ; i+8 <= n; i += 8 {
		plain = plain && allPrintableASCII(uint64(name[i])|uint64(name[i+1])<<8|uint64(name[i+2])<<16|uint64(name[i+3])<<24|
			uint64(name[i+4])<<32|uint64(name[i+5])<<40|uint64(name[i+6])<<48|uint64(name[i+7])<<56)
	}
	for ; i < n; i++ {
		plain = plain && name[i]-' ' < 0x7f-' '
	}
	return plain || ordinaryUnicode(string(name))
}

// allPrintableASCII says whether eight bytes are all of 0x20 to 0x7e.
func allPrintableASCII(x uint64) bool {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	last := x ^ 0x7f*ones // has a zero byte where x has 0x7f
	return (x|(x-' '*ones)|(last-ones)&^last)&highs == 0
}

func ordinaryUnicode(name string) bool {
	if !utf8.ValidString(name) {
		return true
	}
	return norm.NFC.IsNormalString(name) && describeFault(name) == ""
}

// Canonical returns the name that a new repository gets when a sender calls it so: the same text in composed form.
// The error says what is wrong with the name, and which one to use instead.
func Canonical(name string) (string, error) {
	if !utf8.ValidString(name) {
		return name, nil
	}
	name = norm.NFC.String(name)
	what := describeFault(name)
	if what == "" {
		return name, nil
	}
	remedy := "name the repository by visible characters"
	if better := Nearest(name); better != "" {
		remedy = fmt.Sprintf("write %q", better)
	}
	return "", fmt.Errorf("%q %s, which a new repository's name may not: %s", name, what, remedy)
}

// describeFault is what is wrong with a composed name, or "".
func describeFault(name string) string {
	if i := strings.IndexFunc(name, isControl); i >= 0 {
		r, _ := utf8.DecodeRuneInString(name[i:])
		return fmt.Sprintf("has the control character %U", r)
	}
	first, _ := utf8.DecodeRuneInString(name)
	last, _ := utf8.DecodeLastRuneInString(name)
	switch {
	case name == "":
		return ""
	case isInvisible(first):
		return "begins with a blank or an invisible character"
	case isInvisible(last):
		return "ends with a blank or an invisible character"
	}
	return ""
}

// Nearest returns a name without the faults that Canonical finds; "" if nothing is left. Control characters between others
// may have stood for a blank.
func Nearest(name string) string {
	name = strings.Map(func(r rune) rune {
		if isControl(r) {
			return ' '
		}
		return r
	}, name)
	return norm.NFC.String(strings.TrimFunc(name, isInvisible))
}

// isControl includes the separators of lines and paragraphs.
func isControl(r rune) bool { return unicode.IsControl(r) || r == '\u2028' || r == '\u2029' }

// isInvisible characters are blanks, control characters and those that only format: a byte order mark, a zero-width space.
func isInvisible(r rune) bool { return unicode.IsSpace(r) || isControl(r) || unicode.Is(unicode.Cf, r) }
