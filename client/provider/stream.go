package provider

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"compress/zlib"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// maxEventBytes limits one event of a stream. The last one may repeat the whole prompt and answer.
const maxEventBytes = 16 << 20

// StreamEnd is the data of the last event of a chat completion.
const StreamEnd = "[DONE]"

// A stream is recognised by its type, or else by its first bytes, because a proxy may drop the type.
var (
	eventsStart = regexp.MustCompile(`^(data: ?\{|event: ?[\w.]+\r?\ndata:)`)
	linesStart  = regexp.MustCompile(`^\{"model":"[^"]*","created_at":`)
	linesType   = regexp.MustCompile(`^application/(x-)?(ndjson|jsonl)`)
)

// ReadStream reads the body of a 2xx response, if it is a stream of server-sent events or of JSON lines. It
// returns a failure if the stream reports an error, or if a model's answer lacks its last event. Of any other
// body it reads only the beginning. each, unless nil, gets the data of every event, and must not keep it.
func ReadStream(h http.Header, body io.Reader, each func(data []byte)) *Failure {
	plain := decompress(h, body)
	defer plain.Close()
	from, contentType := bufio.NewReader(plain), strings.ToLower(h.Get("Content-Type"))
	s := stream{each: each, events: strings.HasPrefix(contentType, "text/event-stream")}
	if !s.events && !linesType.MatchString(contentType) {
		start, err := from.Peek(128)
		if err != nil && err != io.EOF { //nolint:errorlint // a reader returns io.EOF itself
			return &Failure{Err: fmt.Errorf("read answer: %w", err)}
		}
		if s.events = eventsStart.Match(start); !s.events && !linesStart.Match(start) {
			return nil
		}
	}
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, maxEventBytes)
	lines.Split(splitLines())
	for s.failure == nil && len(s.data) < maxEventBytes && lines.Scan() {
		s.addLine(bytes.TrimPrefix(lines.Bytes(), []byte("\uFEFF")))
	}
	err := lines.Err()
	if err == bufio.ErrTooLong || len(s.data) >= maxEventBytes { //nolint:errorlint // the scanner returns it itself
		err = fmt.Errorf("an event has more than %d bytes: let the service send smaller ones", maxEventBytes)
	}
	cut := bytes.HasPrefix(s.data, []byte("{")) && !json.Valid(s.data)
	s.endEvent()
	if !s.finished && (s.fromModel || cut || s.events && !s.begun) {
		err = cmp.Or(err, fmt.Errorf("the stream ended before its last event: %w", io.ErrUnexpectedEOF))
	}
	if s.failure == nil && err != nil {
		return &Failure{Err: fmt.Errorf("read answer: %w", err), fromProvider: s.fromModel}
	}
	return s.failure
}

// splitLines returns a function that splits at LF, CR and CRLF, and searches each byte once.
func splitLines() bufio.SplitFunc {
	searched := 0
	return func(b []byte, atEOF bool) (int, []byte, error) {
		i := bytes.IndexAny(b[searched:], "\r\n")
		end := searched + i
		if i < 0 || string(b[end:]) == "\r" { // an LF may follow
			if searched = 0; atEOF {
				return bufio.ScanLines(b, true)
			}
			searched = max(len(b)-1, 0)
			return 0, nil, nil
		}
		if searched = 0; bytes.HasPrefix(b[end:], []byte("\r\n")) {
			return end + 2, b[:end], nil
		}
		return end + 1, b[:end], nil
	}
}

type stream struct {
	events bool // server-sent events, not JSON lines
	each   func([]byte)

	name string // of the current event
	data []byte

	begun, fromModel, finished bool
	failure                    *Failure
}

func (s *stream) addLine(line []byte) {
	field, value, _ := bytes.Cut(line, []byte(":"))
	switch value = bytes.TrimSpace(value); {
	case !s.events || len(line) == 0:
		s.data = append(s.data, line...)
		s.endEvent()
	case string(field) == "event":
		s.name = string(value)
	case string(field) == "error": // older versions of llama.cpp
		s.name = "error"
		fallthrough
	case string(field) == "data":
		s.data = append(append(s.data, value...), '\n')
	case line[0] == '{': // a server wrote its usual error body into the stream
		s.data = append(s.data, line...)
	}
}

func (s *stream) endEvent() {
	name, data := s.name, bytes.TrimSpace(s.data)
	s.name, s.data = "", s.data[:0]
	s.begun = s.begun || name != "ping" && len(name)+len(data) > 0
	if s.inspect(name, data) {
		e := parseError(data)
		s.failure = &Failure{Err: quote("the stream reported an error", data), Cause: e.cause(), fromProvider: true}
		if s.failure.Cause == Unclear && (e.Type == "rate_limit_error" || slices.Contains([]string{"rate_limit_exceeded", "429", "503", "529"}, fmt.Sprint(e.Code))) {
			s.failure.Cause = Limited
		}
	} else if s.each != nil && len(data) > 0 {
		s.each(data)
	}
}

// inspect records whether an event begins or finishes a model's answer, and reports whether it is an error.
func (s *stream) inspect(name string, data []byte) (failed bool) {
	var v map[string]any
	_ = json.Unmarshal(data, &v) // an event need not be JSON
	kind, _ := v["type"].(string)
	switch cmp.Or(kind, name) {
	case "message_start", "content_block_delta", "response.created", "response.output_text.delta":
		s.fromModel = true
	case "message_stop", "response.completed", "response.incomplete":
		s.finished = true
	case "error", "response.failed":
		failed = true
	}
	choices, _ := v["choices"].([]any)
	for _, c := range choices {
		choice, _ := c.(map[string]any)
		reason, hasReason := choice["finish_reason"]
		s.fromModel = s.fromModel || hasReason || choice["delta"] != nil
		s.finished = s.finished || isSet(reason)
		failed = failed || reason == "error" || reason == "abort"
	}
	if v["model"] != nil && v["done"] != nil || v["tokens_predicted"] != nil && v["stop"] != nil { // Ollama; llama.cpp
		s.fromModel, s.finished = true, isSet(v["done"]) || isSet(v["stop"])
	}
	s.finished = s.finished || string(data) == StreamEnd
	// Other services list results as JSON lines, and one item's error is not the request's.
	return name == "error" || (failed || isSet(v["error"])) && (s.events || s.fromModel || len(v) == 1)
}

func isSet(v any) bool {
	return v != nil && !slices.Contains([]string{"", "false", "0", "[]", "map[]"}, fmt.Sprint(v))
}

// decompress undoes a Content-Encoding. It leaves a body alone that has an unknown encoding or an invalid header.
func decompress(h http.Header, body io.Reader) io.ReadCloser {
	switch strings.ToLower(h.Get("Content-Encoding")) {
	case "gzip":
		if r, err := gzip.NewReader(body); err == nil {
			return r
		}
	case "deflate":
		if r, err := zlib.NewReader(body); err == nil {
			return r
		}
	case "zstd":
		if r, err := zstd.NewReader(body, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxEventBytes)); err == nil {
			return r.IOReadCloser()
		}
	}
	return io.NopCloser(body)
}
