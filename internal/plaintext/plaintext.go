// Package plaintext normalises the encodings in which editors and shells write text files.
package plaintext

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
)

// UTF8 removes a byte order mark from text, and converts UTF-16 with such a mark to UTF-8. Notepad
// writes the mark, and the > operator of PowerShell 5 writes UTF-16. Other input is returned
// unchanged, even if it is not valid UTF-8.
func UTF8(text []byte) []byte {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(text, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case bytes.HasPrefix(text, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return bytes.TrimPrefix(text, []byte("\ufeff"))
	}
	units := make([]uint16, 0, len(text)/2)
	for rest := text[2:]; len(rest) >= 2; rest = rest[2:] {
		units = append(units, order.Uint16(rest))
	}
	return []byte(string(utf16.Decode(units)))
}

// Joined converts concatenated text files to UTF-8, and removes the byte order mark at the start of each file.
func Joined(text []byte) []byte {
	return bytes.ReplaceAll(UTF8(text), []byte("\n\ufeff"), []byte("\n"))
}
