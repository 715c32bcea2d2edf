package httpapi

import (
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/node/config"
)

// text reads a string.
func (r *jsonReader) text() string {
	if r.null() {
		return ""
	}
	if r.peek() != '"' {
		r.fail("want a string")
		return ""
	}
	return r.quoted()
}

// stringMap reads an object with at most pairs keys and only string values.
func (r *jsonReader) stringMap(pairs int) map[string]string {
	if r.null() {
		return nil
	}
	if !r.consume('{') {
		r.fail("want an object of strings")
		return nil
	}
	m := make(map[string]string)
	for !r.consume('}') && r.err == nil {
		if len(m) == pairs {
			r.fail("has more than %d pairs, the most that are allowed", pairs)
			break
		}
		key := r.quoted()
		r.push(key)
		if _, ok := m[key]; ok {
			r.fail("is given twice: leave one of them out")
		}
		if r.err == nil && r.peek() != '"' {
			r.fail("want a string")
		}
		if r.err == nil {
			m[key] = r.quoted()
		}
		r.pop()
	}
	return m
}

// number reads a whole number, bare or as a string, of at most bits bits.
func (r *jsonReader) number(bits int) uint64 {
	if r.null() {
		return 0
	}
	return r.parseNumber(r.digits(), bits)
}

func (r *jsonReader) parseNumber(text string, bits int) uint64 {
	if r.err != nil {
		return 0
	}
	if whole, zeros, ok := strings.Cut(text, "."); ok && whole != "" && zeros != "" && strings.Trim(zeros, "0") == "" {
		text = whole // languages that have only floats write 3.0
	}
	v, err := parseUint("", text, bits)
	r.failWith(err)
	return v
}

func (r *jsonReader) digits() string {
	switch r.peek() {
	case jsontext.KindString:
		return r.quoted()
	case jsontext.KindNumber:
		return string(r.raw())
	default:
		r.fail("want a whole number")
		return ""
	}
}

func (r *jsonReader) uint64() uint64 { return r.number(64) }

func (r *jsonReader) uint32() uint32 { return uint32(r.number(32)) }

// bool reads true, false, or null for false.
func (r *jsonReader) bool() bool {
	if r.consume('t') {
		return true
	}
	if !r.consume('f') && !r.null() {
		r.fail("want true or false")
	}
	return false
}

// enum reads a name, in any case, or its number.
func (r *jsonReader) enum(names ...string) uint8 {
	if r.null() {
		return 0
	}
	v, err := parseEnum("", r.digits(), names)
	r.failWith(err)
	return v
}

// duration reads "3.5s", "250ms", "1h30m" or "7d".
func (r *jsonReader) duration() time.Duration { return r.parseDuration(r.text()) }

func (r *jsonReader) parseDuration(text string) time.Duration {
	if r.err != nil || text == "" {
		return 0
	}
	d, err := days.Parse(text)
	if err != nil {
		r.fail(`%.40q: want a duration such as "90s", "1h30m" or "7d"`, text)
	}
	return d
}

// time reads RFC 3339.
func (r *jsonReader) time() time.Time {
	text := r.text()
	if r.err != nil || text == "" {
		return time.Time{}
	}
	t, err := parseTime("", text)
	r.failWith(err)
	return t
}

// timestamp reads a time as a protobuf timestamp, or nil if it is absent.
func (r *jsonReader) timestamp() *timestamppb.Timestamp {
	if t := r.time(); !t.IsZero() {
		return timestamppb.New(t)
	}
	return nil
}

// percent reads a percentage such as "5%", in hundredths of a percent.
func (r *jsonReader) percent() uint32 {
	text := r.text()
	v, ok := apijson.ParsePercent(text)
	if !ok {
		r.fail(`%.40q: want a percentage from "0%%" to "100%%", such as "2.5%%"`, text)
	}
	return v
}

// byteSize reads a number of bytes, or a string with a unit such as "8MiB".
func (r *jsonReader) byteSize() uint64 {
	if r.peek() != '"' {
		return r.uint64()
	}
	text := r.text()
	n, err := config.ParseBytes(text)
	if err != nil {
		r.fail(`%.40q: want a number of bytes, or a size such as "64KiB" or "1GiB"`, text)
	}
	return uint64(n)
}
