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

// maxEventBytes limits the size of one event. It is large because a stream's last event may repeat the whole prompt and answer.
const maxEventBytes = 16 << 20

// StreamEnd is the data of the last event of a chat completion.
const StreamEnd = "[DONE]"

// A stream is recognised by its Content-Type header or by its first bytes, because a proxy may drop the header.
var (
	eventsStart = regexp.MustCompile(`^(:.*\s+)*(data: ?\{|event: ?[\w.]+\r?\ndata:)`)
	linesStart  = regexp.MustCompile(`^\{("model":"[^"]*","created_at":|.*"event_type": ?"stream-start")`)
	linesType   = regexp.MustCompile(`^application/(x-)?(ndjson|jsonl)`)
)

// Read reads the body of a 2xx response. It reads a stream to its end. Of another body it reads at most 16 MiB if
// that is a model's answer, and else 1 MiB. It returns a failure if the body reports an error, or if it has a known format
// and lacks that format's sign of success. The optional callback receives the data of every event, and must not keep it.
func (a *Answer) Read(h http.Header, body io.Reader, each func(data []byte)) *Failure {
	s := stream{progress: progress{Answer: a, header: headerDocument(h)}, each: each}
	f := s.read(h, body)
	if f != nil {
		f.Billed = !s.unanswered || a.Tokens() > 0
	}
	return f
}

func (s *stream) read(h http.Header, body io.Reader) *Failure {
	plain := decompress(h, body)
	defer plain.Close()
	from, contentType := bufio.NewReader(plain), strings.ToLower(h.Get("Content-Type"))
	if strings.HasPrefix(contentType, awsStreamType) {
		return s.readAWS(from)
	}
	s.events = strings.HasPrefix(contentType, "text/event-stream")
	if !s.events && !linesType.MatchString(contentType) {
		start, err := from.Peek(128)
		if err != nil && err != io.EOF { //nolint:errorlint // a reader returns io.EOF itself
			return &Failure{Err: fmt.Errorf("read answer: %w", err)}
		}
		if s.events = eventsStart.Match(start); !s.events && !linesStart.Match(start) {
			if start = bytes.TrimSpace(start); s.Asked || len(start) == 0 || start[0] == '{' || arrayStart.Match(start) {
				return s.readPlain(from)
			}
			return nil
		}
	}
	s.lines = !s.events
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
	rest := bytes.TrimSpace(s.data)
	cut := isCutJSON(rest) || s.Asked && (s.cutLine || s.name != "" && len(rest) == 0)
	s.endEvent()
	switch {
	case s.sawEnd && s.FromModel && (s.format == nil || s.succeeded()):
		err = nil // the answer is complete, so a connection error no longer matters
	case s.format != nil && !s.succeeded(), s.format == nil && !s.sawEnd && (cut || s.events && !s.begun):
		err = cmp.Or(err, errCut)
	}
	if s.Asked && !s.begun {
		err = cmp.Or(err, errCut)
	}
	if s.failure == nil && err != nil {
		s.unanswered = s.begun && !s.produced
		return &Failure{Err: fmt.Errorf("read answer: %w", err)}
	}
	return s.failure
}

// splitLines returns a function that splits its input at LF, CR and CRLF. The function scans each byte only once.
func splitLines() bufio.SplitFunc {
	searched := 0
	return func(b []byte, atEOF bool) (int, []byte, error) {
		i := bytes.IndexAny(b[searched:], "\r\n")
		end := searched + i
		if i < 0 || string(b[end:]) == "\r" { // a final CR may be the first half of a CRLF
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
	progress
	each func([]byte)

	name string // the name of the current event
	data []byte

	begun   bool // an event with content has arrived
	cutLine bool // the latest JSON line is incomplete
	sawEnd  bool // StreamEnd has arrived
	failure *Failure
	// unanswered is true if the body has no output before its error or its end, or is empty or a page. Every other failed body counts as billed.
	unanswered bool
}

func (s *stream) addLine(line []byte) {
	field, value, _ := bytes.Cut(line, []byte(":"))
	switch value = bytes.TrimSpace(value); {
	case !s.events || len(line) == 0:
		s.data = append(s.data, line...)
		s.endEvent()
	case string(field) == "event":
		s.name = string(value)
	case string(field) == "error": // older versions of llama.cpp send errors in this field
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
	s.sawEnd = s.sawEnd || string(data) == StreamEnd
	s.begun = s.begun || !s.sawEnd && name != "ping" && len(name)+len(data) > 0
	var v document
	_ = json.Unmarshal(data, &v) // an event need not be JSON
	if s.lines && len(data) > 0 {
		s.cutLine = v == nil && isCutJSON(data)
	}
	failure, isError := s.add(name, v, data)
	// If a JSON line is not from a model, ignore an error inside it, because the error may concern only one item of a list.
	if isError && (s.events || s.FromModel || len(v) == 1) {
		failure, s.unanswered = reportedError("the stream reported an error", "", data), !s.produced
	}
	if s.failure = cmp.Or(s.failure, failure); s.failure == nil && s.each != nil && len(data) > 0 {
		s.each(data)
	}
}

func isCutJSON(data []byte) bool { return bytes.HasPrefix(data, []byte("{")) && !json.Valid(data) }

// Decompress replaces a compressed resp.Body with a decompressing reader. Some servers compress a response
// without being asked. The caller closes both the old and the new body.
func Decompress(resp *http.Response) {
	if resp.Request.Header.Get("Accept-Encoding") == "" && slices.Contains([]string{"gzip", "deflate", "zstd"}, strings.ToLower(resp.Header.Get("Content-Encoding"))) {
		resp.Body = decompress(resp.Header, resp.Body)
		resp.Header.Del("Content-Encoding")
	}
}

// decompress undoes a Content-Encoding. A body with an unknown encoding or an invalid header is not decoded.
func decompress(h http.Header, body io.Reader) io.ReadCloser {
	encoding := strings.ToLower(h.Get("Content-Encoding"))
	if first, known := map[string]byte{"gzip": 0x1f, "deflate": 0x78, "zstd": 0x28}[encoding]; known {
		buffered := bufio.NewReader(body)
		if start, _ := buffered.Peek(1); len(start) == 0 || start[0] != first { // a proxy has decompressed the body but kept the header
			encoding = ""
		}
		body = buffered
	}
	switch encoding {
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
