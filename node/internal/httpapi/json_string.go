package httpapi

import (
	"bytes"
	"encoding/base64"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// rawString scans a string, returns the bytes between the quotes, and reports whether they contain
// escapes. If lines is true, it accepts line breaks, which JSON does not allow.
func (r *jsonReader) rawString(lines bool) (s []byte, escaped bool) {
	if !r.consume('"') {
		r.failSyntax("a string")
		return nil, false
	}
	begin := r.offset
	for r.offset < len(r.data) {
		switch c := r.data[r.offset]; {
		case c == '"':
			r.offset++
			return r.data[begin : r.offset-1], escaped
		case c == '\\':
			escaped = true
			r.offset += 2
		case c < ' ' && (!lines || c != '\r' && c != '\n'):
			r.failSyntax(`\n for a line end and \t for a tab, because a string cannot contain control characters`)
			return nil, false
		default:
			r.offset++
		}
	}
	r.offset = len(r.data)
	r.failSyntax("the end of a string")
	return nil, false
}

func (r *jsonReader) quoted() string {
	s, escaped := r.rawString(false)
	switch {
	case r.err != nil:
		return ""
	case !utf8.Valid(s):
		r.fail("is not valid UTF-8")
		return ""
	case !escaped:
		return string(s)
	}
	return r.unescape(s)
}

const escapes = `"\/bfnrt`

func (r *jsonReader) unescape(s []byte) string {
	var b strings.Builder
	b.Grow(len(s))
	for i := 0; i < len(s); {
		if s[i] != '\\' {
			b.WriteByte(s[i])
			i++
			continue
		}
		if s[i+1] == 'u' { // in range: rawString saw a byte after each backslash
			c, n := unicodeEscape(s[i:])
			if n == 0 {
				r.fail(`has a \u escape that is not a valid character`)
				return ""
			}
			b.WriteRune(c)
			i += n
			continue
		}
		k := strings.IndexByte(escapes, s[i+1])
		if k < 0 {
			r.fail("has an unknown escape \\%c", s[i+1])
			return ""
		}
		b.WriteByte("\"\\/\b\f\n\r\t"[k])
		i += 2
	}
	return b.String()
}

// unicodeEscape decodes \uXXXX or a surrogate pair, and returns the bytes used. n is 0 for an
// invalid escape or a lone surrogate.
func unicodeEscape(s []byte) (c rune, n int) {
	c, ok := hex4(s)
	if !ok {
		return 0, 0
	}
	if !utf16.IsSurrogate(c) {
		return c, 6
	}
	low, ok := hex4(s[6:])
	if c = utf16.DecodeRune(c, low); !ok || c == utf8.RuneError {
		return 0, 0
	}
	return c, 12
}

func hex4(s []byte) (rune, bool) {
	if len(s) < 6 || s[0] != '\\' || s[1] != 'u' {
		return 0, false
	}
	v, err := strconv.ParseUint(string(s[2:6]), 16, 16)
	return rune(v), err == nil
}

// bytesField is a value with two alternative keys: one for base64 and one for text.
type bytesField struct{ textKey, seenKey string }

// bytesField reads the value of key, which is one of x's two keys, into dst. Text is stored as
// UTF-8.
func (r *jsonReader) bytesField(x *bytesField, key string, dst *[]byte) {
	switch {
	case r.null():
		return
	case x.seenKey != "":
		r.fail("is given together with %s: both are the same data, so leave one of them out", x.seenKey)
	case key == x.textKey:
		*dst = []byte(r.text())
	default:
		*dst = r.base64Bytes(x.textKey)
	}
	x.seenKey = key
}

// base64Bytes reads base64 in the standard or the URL alphabet, with or without padding and line
// breaks. Much plain text looks like base64, so it refuses any input that no encoder would write.
// inText is the key for text, which the errors suggest. It is empty if there is none.
func (r *jsonReader) base64Bytes(inText string) []byte {
	if inText != "" {
		inText = "; text goes into the field " + inText
	}
	if r.peek() != '"' {
		r.fail("want a string of base64%s", inText)
		return nil
	}
	s, escaped := r.rawString(true) // "$(base64 FILE)" has a line break after every 76 characters
	if r.err != nil {
		return nil
	}
	if escaped { // a slash may be written \/
		s = []byte(r.unescape(s))
	}
	s = bytes.TrimRight(bytes.TrimSpace(s), "=")
	encoding := base64.RawStdEncoding
	if bytes.ContainsAny(s, "-_") {
		encoding = base64.RawURLEncoding
	}
	out := make([]byte, encoding.DecodedLen(len(s)))
	n, err := encoding.Strict().Decode(out, s)
	if err != nil {
		r.fail("is not valid base64: %v%s", err, inText)
		return nil
	}
	return out[:n]
}
