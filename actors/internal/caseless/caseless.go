// Package caseless implements case-insensitive search. Unlike bytes.ToLower, it preserves byte offsets, even in
// invalid UTF-8, so that the offset of a match is valid in the original text.
package caseless

import (
	"bytes"
	"unicode"
	"unicode/utf8"
)

// Finder searches for one fixed text. It is not safe for concurrent use.
type Finder struct{ text, folded []byte }

// NewFinder returns a Finder that searches for the given text. An empty text matches at every position.
func NewFinder(text string) *Finder { return &Finder{text: appendFolded(nil, []byte(text))} }

// Len returns the length of a match in bytes.
func (f *Finder) Len() int { return len(f.text) }

// Index returns the offset of the first match in b, or -1.
func (f *Finder) Index(b []byte) int {
	if len(f.text) == 0 {
		return 0
	}
	f.folded = appendFolded(f.folded[:0], b)
	return bytes.Index(f.folded, f.text)
}

// appendFolded appends b in lower case. A letter stays unchanged if its lower case has a different length in bytes.
func appendFolded(dst, b []byte) []byte {
	i := len(dst)
	for dst = append(dst, b...); i < len(dst); {
		if c := dst[i]; c < utf8.RuneSelf {
			if 'A' <= c && c <= 'Z' {
				dst[i] += 'a' - 'A'
			}
			i++
			continue
		}
		r, size := utf8.DecodeRune(dst[i:])
		if lower := unicode.ToLower(unicode.ToUpper(r)); lower != r && utf8.RuneLen(lower) == size { // ToUpper makes σ and ς equal
			utf8.EncodeRune(dst[i:], lower)
		}
		i += size
	}
	return dst
}
