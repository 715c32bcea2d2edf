package provider

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
)

// progress follows an answer through its documents, and decides by the answer's format whether it has succeeded.
type progress struct {
	*Answer
	header document
	format *format // nil until a document has the marks of one

	produced     bool   // a document has had output
	ended        bool   // one of the format's ends has arrived
	open, closed uint64 // bit sets of the unfinished and the finished choices; bit N stands for choice N
}

func headerDocument(h http.Header) document {
	v := document{}
	for name := range h {
		v[strings.ToLower(name)] = h.Get(name)
	}
	return v
}

// add examines the next document, which may be nil, and the bytes that it was decoded from. The name is that of the event, if there
// is one. A failure is returned only for a known format: in other responses, the caller decides what anyError means.
func (p *progress) add(name string, v document, data []byte) (_ *Failure, isError bool) {
	if v == nil {
		v = document{}
	}
	v[eventField], v[headerField] = name, p.header
	if string(data) == StreamEnd {
		v[dataField] = StreamEnd
	}
	defer func() { delete(v, eventField); delete(v, headerField) }()
	p.usage.add(v)
	if p.format == nil {
		if i := slices.IndexFunc(formats, func(f *format) bool { return f.marks.in(v) }); i >= 0 {
			p.format, p.FromModel = formats[i], true
		}
	}
	switch f := p.format; {
	case anyError.in(v) || f != nil && f.failed.in(v):
		return nil, true
	case f == nil:
		p.produced = p.produced || len(data) > 0 && hasOutput(v)
		return nil, false
	case f.blocked.in(v):
		return &Failure{Err: quote("the provider has blocked the prompt", data), Cause: Rejected}, false
	}
	p.produced = p.produced || len(data) > 0 && hasOutput(v)
	p.ended = p.ended || p.format.ends.in(v)
	return p.addChoices(v, data), false
}

// hasOutput reports whether a document is more than the announcement of an answer.
func hasOutput(v document) bool {
	if _, isChunk := v["choices"]; isChunk {
		return chunkOutput.in(v)
	}
	return !announcement.in(v)
}

// addChoices records which choices have finished. It returns a failure if one has stopped for a bad reason.
func (p *progress) addChoices(v document, data []byte) *Failure {
	if p.format.choices == "" {
		return p.format.judge(p.format.reason(v), data)
	}
	choices, _ := v[p.format.choices].([]any)
	for i, c := range choices {
		choice, _ := c.(document)
		p.usage.add(choice)
		if index, ok := choice["index"].(float64); ok {
			i = int(index)
		}
		reason := p.format.reason(choice)
		if f := p.format.judge(reason, data); f != nil {
			return f
		}
		if reason != "" {
			p.closed |= 1 << uint(i)
		}
		p.open = (p.open | 1<<uint(i)) &^ p.closed
	}
	return nil
}

// succeeded reports whether the format's sign of success has arrived.
func (p *progress) succeeded() bool { return p.ended || p.closed != 0 && p.open == 0 }

// errCut describes a stream without its sign of success.
var errCut = fmt.Errorf("the stream ended before its last event: %w", io.ErrUnexpectedEOF)

// reason returns why the model has stopped, or "" if v does not say.
func (f *format) reason(v document) (reason string) {
	for _, p := range f.reasons {
		p.any(v, func(value any) bool {
			if text := fmt.Sprint(value); isSet(value) && !listed(noReason, text) {
				reason = text
			}
			return false
		})
	}
	return reason
}

// judge returns a failure unless the reason is good or empty.
func (f *format) judge(reason string, data []byte) *Failure {
	if reason == "" || listed(f.good, reason) {
		return nil
	}
	failure := reportedError(fmt.Sprintf("the model stopped with the reason %.60q", reason), reason, data)
	if listed(f.filtered, reason) {
		failure.Cause = Rejected
	}
	return failure
}

func listed(list, word string) bool {
	return slices.Contains(strings.Fields(list), strings.ToLower(word))
}
