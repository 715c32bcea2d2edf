package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/plaintext"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// jsonReader parses a request's JSON. encoding/json is not used, because it replaces invalid UTF-8
// with U+FFFD, ignores the case of keys, and cannot say which element of a list is wrong. This
// reader also decodes content directly from the body.
//
// The first error is kept in the field err, and ends all parsing loops. A JSON null is treated as an absent field. This file parses
// the structure. json_values.go and json_string.go parse the values. packet.go and json_requests.go parse the requests that have
// their own readers, and json_message.go parses all other requests.
type jsonReader struct {
	data      []byte
	offset    int
	path      []pathElement
	err       *refuse.Refusal
	malformed bool // err is a syntax error, not an invalid value
}

// pathElement is a list index or, if index is negative, an object key.
type pathElement struct {
	key   string
	index int
}

func (r *jsonReader) push(key string) { r.path = append(r.path, pathElement{key: key, index: -1}) }
func (r *jsonReader) pop()            { r.path = r.path[:len(r.path)-1] }

// readJSON reads body with visit, which must read one value.
func readJSON(body []byte, visit func(r *jsonReader)) *refuse.Refusal {
	if wire.CheckEncoding(1, body) == nil { // JSON never starts with gzip's magic number
		return refuse.Invalid("body", "is compressed with gzip: send the JSON as it is")
	}
	r := &jsonReader{data: plaintext.UTF8(body)}
	visit(r)
	r.skipSpace()
	if r.err == nil && r.offset < len(r.data) {
		r.failSyntax("nothing more")
	}
	return r.err
}

// fieldPath returns the path of the current value, such as packets[3].repo_id.
func (r *jsonReader) fieldPath() string {
	var b strings.Builder
	for _, s := range r.path {
		switch {
		case s.index >= 0:
			fmt.Fprintf(&b, "[%d]", s.index)
		case b.Len() > 0:
			b.WriteString("." + shortKey(s.key))
		default:
			b.WriteString(shortKey(s.key))
		}
	}
	return b.String()
}

// shortKey truncates a key for an error message. A key can be as long as the body.
func shortKey(key string) string {
	const limit = 128
	if len(key) <= limit {
		return key
	}
	return strings.ToValidUTF8(key[:limit], "") + "…"
}

func (r *jsonReader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = refuse.Invalid(cmp.Or(r.fieldPath(), "body"), fmt.Sprintf(format, args...))
	}
	r.offset = len(r.data)
}

// failWith records err as the error of the current JSON value. It does nothing if err is nil.
func (r *jsonReader) failWith(err error) {
	if err != nil {
		r.fail("%s", api.ErrorOf(err).Message)
	}
}

// failAt records an error for the given key of the object that was just read.
func (r *jsonReader) failAt(key, message string) {
	r.push(key)
	r.fail("%s", message)
	r.pop()
}

func (r *jsonReader) failSyntax(want string) {
	r.malformed = r.malformed || r.err == nil
	r.fail("is not valid JSON at byte %d: want %s", r.offset, want)
}

func (r *jsonReader) skipSpace() {
	for r.offset < len(r.data) {
		switch r.data[r.offset] {
		case ' ', '\t', '\r', '\n':
			r.offset++
		default:
			return
		}
	}
}

// peek skips white space and returns the next byte, or 0 at the end.
func (r *jsonReader) peek() byte {
	r.skipSpace()
	if r.offset < len(r.data) {
		return r.data[r.offset]
	}
	return 0
}

func (r *jsonReader) consume(c byte) bool {
	if r.peek() != c {
		return false
	}
	r.offset++
	return true
}

func (r *jsonReader) null() bool {
	if r.peek() == 'n' && bytes.HasPrefix(r.data[r.offset:], []byte("null")) {
		r.offset += len("null")
		return true
	}
	return false
}

// maxObjectKeys limits the keys of an object. Some objects allow any key, and the check for
// duplicates is quadratic.
const maxObjectKeys = 256

// object calls visit for each key. visit must read the value or fail.
func (r *jsonReader) object(visit func(key string)) {
	if r.null() {
		return
	}
	if !r.consume('{') {
		r.fail("want a JSON object")
		return
	}
	if r.consume('}') {
		return
	}
	var seen []string
	for r.err == nil {
		if len(seen) == maxObjectKeys {
			r.fail("has more than %d keys, the most that are allowed", maxObjectKeys)
			return
		}
		key := r.key()
		r.push(key)
		if slices.Contains(seen, key) {
			r.fail("is given twice: leave one of them out")
		}
		seen = append(seen, key)
		if r.err == nil {
			visit(key)
		}
		r.pop()
		if !r.nextElement('}', "a comma or }") {
			return
		}
	}
}

// key reads a key and its colon.
func (r *jsonReader) key() string {
	key := r.quoted()
	if !r.consume(':') && r.err == nil {
		r.failSyntax("a colon")
	}
	return key
}

// nextElement consumes a comma or the closing byte, and reports whether another element follows.
func (r *jsonReader) nextElement(end byte, want string) bool {
	switch {
	case r.err != nil || r.consume(end):
		return false
	case r.consume(','):
		return true
	}
	r.failSyntax(want)
	return false
}

// array calls visit for each element, and fails if there are more than limit. visit must read the
// element.
func (r *jsonReader) array(limit int, visit func()) {
	if r.null() {
		return
	}
	if !r.consume('[') {
		r.fail("want a JSON list")
		return
	}
	if r.consume(']') {
		return
	}
	for i := 0; r.err == nil; i++ {
		r.path = append(r.path, pathElement{index: i})
		if i == limit {
			r.fail("is one too many: at most %d are allowed in one request; split it", limit)
			return
		}
		visit()
		r.pop()
		if !r.nextElement(']', "a comma or ]") {
			return
		}
	}
}

// independentElement reads a list element that gets its own result. If the element has an invalid
// value, it returns that error, and reading continues after the element.
func (r *jsonReader) independentElement(visit func()) *refuse.Refusal {
	begin := r.offset
	visit()
	if r.err == nil || r.malformed {
		return nil
	}
	element := json.NewDecoder(bytes.NewReader(r.data[begin:]))
	var whole json.RawMessage
	if valid := element.Decode(&whole) == nil; !valid { // r.err then fails the whole request
		return nil
	}
	fault := r.err
	r.err, r.offset = nil, begin+int(element.InputOffset())
	return fault
}

// elementError returns an element's error for its own result, with the field relative to the
// element.
func elementError(fault *refuse.Refusal) *waystationv1.Error {
	e := api.ErrorProto(fault)
	if _, field, ok := strings.Cut(e.GetField(), "]."); ok {
		e.Field = field
	}
	return e
}

// filterValid returns the valid items and their original indexes, and calls refuse for each item
// that has an error in faults. If no item is valid, err is the first item's error. The result
// reuses the memory of items.
func filterValid[T any](items []T, faults map[int]*refuse.Refusal, refuse func(i int, why *waystationv1.Error)) (valid []T, indexes []int, err error) {
	valid, indexes = items[:0], make([]int, 0, len(items))
	for i, x := range items {
		if fault := faults[i]; fault != nil {
			refuse(i, elementError(fault))
			continue
		}
		valid, indexes = append(valid, x), append(indexes, i)
	}
	if len(valid) == 0 && len(faults) > 0 {
		return nil, nil, faults[0]
	}
	return valid, indexes, nil
}

func (r *jsonReader) failUnknownField() { r.fail("is not a field that this call knows") }
