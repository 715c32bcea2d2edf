package provider

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/excerpt"
)

// apiError is a provider's error object.
type apiError struct {
	Type, Message string
	ErrorType     string `json:"error_type"`
	Code, Status  any    // each field holds an error name or an HTTP status number
	StatusCode    any    `json:"http_status_code"`
	Details       []struct{ RetryDelay, Reason string }
	Exception     string `json:"__type"` // AWS's name of the error
}

func parseError(body []byte) apiError {
	var v struct {
		apiError
		Error           json.RawMessage
		Response, Delta struct{ Error json.RawMessage }
	}
	// Decoding errors are ignored, and leave the fields empty. A leading "[" is skipped, because Gemini may wrap its error in an array.
	_ = json.NewDecoder(bytes.NewReader(bytes.TrimLeft(body, "[ \r\n"))).Decode(&v)
	for _, inner := range []json.RawMessage{v.Response.Error, v.Delta.Error, v.Error} {
		if bytes.HasPrefix(inner, []byte("{")) {
			v.apiError = apiError{}
			_ = json.Unmarshal(inner, &v.apiError)
		} else if v.Message == "" {
			_ = json.Unmarshal(inner, &v.Message)
		}
	}
	return v.apiError
}

// matches reports whether the error's message, or one of its types and codes, matches p.
func (e apiError) matches(p *regexp.Regexp) bool {
	exception, _, _ := strings.Cut(e.Exception, ":") // AWS may add a URL after the name, and a namespace before it
	names := []any{e.Message, e.Type, e.ErrorType, e.Code, e.Status, e.StatusCode, exception[strings.LastIndex(exception, "#")+1:]}
	for _, detail := range e.Details {
		names = append(names, detail.Reason)
	}
	return slices.ContainsFunc(names, func(v any) bool { return p.MatchString(fmt.Sprint(v)) })
}

// cause recognises the errors whose HTTP status is misleading. If several rules match, the most specific cause wins.
func (e apiError) cause() (cause Cause, known bool) {
	for _, f := range formats {
		for _, rule := range f.errors {
			if e.matches(rule.text) {
				cause, known = max(cause, rule.cause), true
			}
		}
	}
	return cause, known
}

// statusCause returns what the status means in the provider's API, if the response is from one that gives it a meaning of its own.
func (e apiError) statusCause(resp *http.Response, body []byte) (_ Cause, known bool) {
	v, path := document{}, ""
	if parts, _ := splitDocuments(bytes.TrimSpace(body)); len(parts) > 0 && parts[0][0] == '{' {
		_ = json.Unmarshal(parts[0], &v) // the part is a valid object
	}
	if v[headerField] = headerDocument(resp.Header); resp.Request != nil && resp.Request.URL != nil {
		path = resp.Request.URL.Path
	}
	for _, f := range formats {
		if cause, ok := f.statuses[resp.StatusCode]; ok && (f.errorMarks.in(v) || e.Message != "" && matchesURL(cmp.Or(f.errorURL, f.sharedURL, f.url), path)) {
			return cause, true
		}
	}
	return Unclear, false
}

// describe quotes the body after the text. It puts the error's message first if the body has it late, because views shorten an error.
func (e apiError) describe(text string, body []byte) error {
	const early, most = 80, 200
	if start := e.Message[:min(len(e.Message), 16)]; !bytes.Contains(body[:min(len(body), early)], []byte(start)) {
		text += ": " + excerpt.Of(e.Message, most)
	}
	return quote(text, body)
}

var delayText = regexp.MustCompile(`\bPlease (?:try again|retry) (?:in|after) ((?:[\d.]+(?:ms|[hms]))+\b|\d+ s)`)

// delay returns the delay that the error asks for, or 0.
func (e apiError) delay() time.Duration {
	for _, detail := range e.Details {
		if d, err := time.ParseDuration(detail.RetryDelay); err == nil {
			return min(max(d, 0), MaxRetryAfter)
		}
	}
	match := delayText.FindStringSubmatch(e.Message)
	if match == nil {
		return 0
	}
	d, _ := time.ParseDuration(strings.ReplaceAll(match[1], " ", ""))
	return min(d, maxResetDelay) // limit the delay, because the error message may only be quoting it from the packet
}

// reportedError describes an error within a 2xx response. The name is one that the error has outside its object, or "".
func reportedError(text, name string, data []byte) *Failure {
	e := parseError(data)
	e.Exception = cmp.Or(name, e.Exception)
	cause, known := e.cause()
	switch {
	case known:
	case e.matches(limitedCode):
		cause = Limited
	case e.matches(rejectedCode) && !e.matches(crashText):
		cause = Rejected
	}
	return &Failure{Err: e.describe(text, data), Cause: cause, RetryAfter: e.delay(), fromProvider: true}
}
