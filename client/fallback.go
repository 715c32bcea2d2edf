package client

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// fallbackResult is the JSON object that FallbackResult returns.
type fallbackResult struct {
	FallbackUsed bool   `json:"fallback_used"`
	PrimaryError string `json:"primary_error"`
	Result       any    `json:"result,omitempty"`
}

// FallbackResult builds the result that is stored when a fallback handled a packet (see
// [WithFallback]). It is a JSON object:
//
//	{"fallback_used": true, "primary_error": "...", "result": ...}
//
// The given result is embedded unchanged if it is JSON, as a string if it is other UTF-8 text, and
// in base64 otherwise. It is omitted if it is empty, or if the object would exceed the limit of 1
// MiB.
func FallbackResult(primary error, result []byte) []byte {
	r := fallbackResult{FallbackUsed: true, PrimaryError: errorText(primary)}
	switch {
	case len(result) == 0:
	case json.Valid(result):
		r.Result = json.RawMessage(result)
	case utf8.Valid(result):
		r.Result = string(result)
	default:
		r.Result = result
	}
	b := r.encode()
	if len(b) > maxResult {
		r.Result = nil
		b = r.encode()
	}
	return b
}

func (r *fallbackResult) encode() []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false) // escaping could make the result six times as large
	if err := e.Encode(r); err != nil {
		panic(err) // cannot happen: every field is encodable
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
