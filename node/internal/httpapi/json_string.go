package httpapi

import (
	"bytes"
	"encoding/base64"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// stringBytes reads a string. The bytes are valid until the next read.
func (r *jsonReader) stringBytes() []byte {
	raw := r.raw()
	switch {
	case r.err != nil:
		return nil
	case bytes.IndexByte(raw, '\\') < 0 && utf8.Valid(raw): // needs no copy
		return raw[1 : len(raw)-1]
	}
	s, err := jsontext.AppendUnquote(nil, raw)
	if err != nil {
		r.fail(`is not valid UTF-8, or has a \u escape that is not a valid character`)
		return nil
	}
	return s
}

func (r *jsonReader) quoted() string { return string(r.stringBytes()) }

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

// base64Bytes reads base64 in the standard or the URL alphabet, with or without padding and escaped line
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
	s := bytes.TrimRight(bytes.TrimSpace(r.stringBytes()), "=")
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
