package httpapi

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/plaintext"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// jsonReader reads a request from the tokens of jsontext. encoding/json is not used, because it replaces invalid UTF-8
// with U+FFFD, ignores the case of keys, and cannot say which element of a list is wrong.
//
// The first error is kept in the field err, and ends all parsing loops. A JSON null is treated as an absent field. This file parses
// the structure. json_values.go and json_string.go parse the values. packet.go and json_requests.go parse the requests that have
// their own readers, and json_message.go parses all other requests.
type jsonReader struct {
	in        *jsontext.Decoder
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
	if len(body) > 0 && body[0] >= utf8.RuneSelf { // spares the usual body a copy
		body = plaintext.UTF8(body)
	}
	// The reader refuses duplicates and invalid UTF-8 itself, so that they fail only one element of a list.
	r := &jsonReader{in: jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))}
	visit(r)
	if rest := bytes.TrimLeft(body[r.in.InputOffset():], " \t\r\n"); len(rest) > 0 {
		r.fail("is not valid JSON at byte %d: want nothing more", len(body)-len(rest))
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

// failSyntax records an error of the decoder. It ignores nil, and the EOF of an empty body, for which the caller says what it wants.
func (r *jsonReader) failSyntax(err error) {
	if err == nil || errors.Is(err, io.EOF) || r.err != nil {
		return
	}
	r.malformed = true
	at := r.in.InputOffset()
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		at, err = syntax.ByteOffset, syntax.Err
	}
	r.fail("is not valid JSON at byte %d: %v", at, err)
}

// peek returns the kind of the next token, or 0 after an error.
func (r *jsonReader) peek() jsontext.Kind {
	if r.err != nil {
		return 0
	}
	kind := r.in.PeekKind()
	if kind == 0 {
		r.skipToken() // records the error
	}
	return kind
}

func (r *jsonReader) skipToken() {
	_, err := r.in.ReadToken()
	r.failSyntax(err)
}

// raw reads a value as it is written. The bytes are valid until the next read.
func (r *jsonReader) raw() []byte {
	value, err := r.in.ReadValue()
	r.failSyntax(err)
	return value
}

// consume skips the next token if it is of the given kind.
func (r *jsonReader) consume(kind jsontext.Kind) bool {
	if r.peek() != kind {
		return false
	}
	r.skipToken()
	return true
}

func (r *jsonReader) null() bool { return r.consume('n') }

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
	var seen []string
	for !r.consume('}') && r.err == nil {
		if len(seen) == maxObjectKeys {
			r.fail("has more than %d keys, the most that are allowed", maxObjectKeys)
			return
		}
		key := r.quoted()
		r.push(key)
		if slices.Contains(seen, key) {
			r.fail("is given twice: leave one of them out")
		}
		seen = append(seen, key)
		if r.err == nil {
			visit(key)
		}
		r.pop()
	}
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
	for i := 0; !r.consume(']') && r.err == nil; i++ {
		r.path = append(r.path, pathElement{index: i})
		if i == limit {
			r.fail("is one too many: at most %d are allowed in one request; split it", limit)
			return
		}
		visit()
		r.pop()
	}
}

// independentElement reads a list element that gets its own result. If the element has an invalid
// value, it returns that error, and reading continues after the element.
func (r *jsonReader) independentElement(visit func()) *refuse.Refusal {
	depth, begin, path := r.in.StackDepth(), r.in.InputOffset(), r.path
	visit()
	fault := r.err
	if fault == nil || r.malformed {
		return nil
	}
	r.err, r.path = nil, path
	for r.err == nil && (r.in.InputOffset() == begin || r.in.StackDepth() > depth) {
		r.skipToken()
	}
	if r.err != nil { // a syntax error fails the whole request
		fault = nil
	}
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
