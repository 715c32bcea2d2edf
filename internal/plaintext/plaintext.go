// Package plaintext normalises the encodings in which editors and shells write text files.
package plaintext

import (
	"bytes"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader removes a byte order mark, and converts UTF-16 with such a mark to UTF-8. Notepad writes the mark, and the > operator
// of PowerShell 5 writes UTF-16. Other input passes unchanged, even if it is not valid UTF-8.
func NewReader(in io.Reader) io.Reader {
	return transform.NewReader(in, unicode.BOMOverride(transform.Nop))
}

// UTF8 converts text as NewReader does. It returns a copy.
func UTF8(text []byte) []byte {
	out, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), text) // cannot fail: invalid UTF-16 becomes U+FFFD
	return out
}

// Joined converts concatenated text files to UTF-8, and removes the byte order mark at the start of each file.
func Joined(text []byte) []byte {
	return bytes.ReplaceAll(UTF8(text), []byte("\n\ufeff"), []byte("\n"))
}
