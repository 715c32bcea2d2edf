package provider

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// Answer describes the body of a 2xx response. [Answer.Read] updates it as the body arrives.
type Answer struct {
	// FromModel is true once the body has the form of a model's answer.
	FromModel bool
	// Asked means that the request went to a model, so the body must be a model's answer. The caller sets it from [AskedModel].
	Asked bool

	events, lines bool // the body is a stream of server-sent events, or of JSON lines
	usage         usage
}

// These patterns recognise a body by its first bytes, because a body that is cut or very large cannot be decoded.
var (
	modelStart = regexp.MustCompile(`"object": ?"(chat\.completion|text_completion|response|embedding)"|"role": ?"assistant"`)
	arrayStart = regexp.MustCompile(`^\s*\[\s*\{\s*"(candidates"\s*:\s*\[\s*\{\s*"(content|finishReason)"|usageMetadata"|promptFeedback")`)
	jsonStart  = regexp.MustCompile(`^(\{|\[\s*(\{|$))`)
	pageStart  = regexp.MustCompile(`(?i)^<(!doctype html|html|head|body)`)
)

// AskedModel reports whether the request went to a model. If so, resp must contain a model's answer. The second argument is the request's body.
func AskedModel(resp *http.Response, request []byte) bool {
	path := resp.Request.URL.Path
	switch {
	case resp.StatusCode != http.StatusOK:
		return false
	case slices.ContainsFunc(formats, func(f *format) bool { return matchesURL(f.url, path) }):
		return true
	case resp.ContentLength == 0 && !strings.Contains(resp.Header.Get("Content-Type"), "json") &&
		!slices.ContainsFunc(formats, func(f *format) bool { return matchesURL(f.sharedURL, path) }):
		return false // an empty response is valid here, because a user's own service may only acknowledge a prompt
	}
	var v struct{ Model, Messages, Prompt, Input json.RawMessage }
	return bytes.Contains(request, []byte(`"model"`)) && json.Unmarshal(request, &v) == nil && v.Model != nil && len(v.Messages)+len(v.Prompt)+len(v.Input) > 0
}

func matchesURL(p *regexp.Regexp, path string) bool { return p != nil && p.MatchString(path) }

// maxPlainBytes limits how much of a non-streaming body is examined, unless it is a model's. It is larger than the largest result.
const maxPlainBytes = 1<<20 + 1

// readPlain examines a body that is not sent as events or lines.
func (s *stream) readPlain(from io.Reader) *Failure {
	limit := maxPlainBytes
	body, err := io.ReadAll(io.LimitReader(from, maxPlainBytes))
	s.FromModel = s.FromModel || modelStart.Match(body[:min(len(body), 1024)]) || arrayStart.Match(body)
	if err == nil && len(body) == limit && (s.Asked || s.FromModel) { // the ends and the counts follow the content
		limit = maxEventBytes
		body, err = io.ReadAll(io.LimitReader(io.MultiReader(bytes.NewReader(body), from), maxEventBytes))
	}
	if err != nil {
		return &Failure{Err: fmt.Errorf("read answer: %w", err)}
	}
	whole := len(body) < limit
	body = bytes.TrimSpace(body)
	var v document
	parts, cut := splitDocuments(body)
	for i, part := range parts {
		v = nil
		_ = json.Unmarshal(part, &v) // a part need not be an object
		failure, isError := s.add("", v, part)
		if s.FromModel = s.FromModel || s.Tokens() > 0; failure != nil {
			return failure
		} else if isError && (s.format != nil || i == len(parts)-1 && (s.Asked || s.FromModel || isOnlyError(v))) {
			s.unanswered = i == 0 && !s.FromModel
			return reportedError("the response has an error instead of an answer", "", part)
		}
	}
	s.ended = s.ended || s.format != nil && len(parts) == 1 && len(parts[0]) == len(body) && s.format.content.in(v)
	switch choices, hasChoices := v["choices"]; {
	case !whole:
	case s.format != nil && !s.succeeded(), cut && (s.format != nil || s.Asked || s.FromModel && len(parts) == 0):
		return &Failure{Err: quote("the response lacks the end of the model's answer", body)}
	case s.Asked && (len(body) == 0 || pageStart.Match(body) || hasChoices && !isSet(choices)):
		s.unanswered = !s.FromModel
		return &Failure{Err: quote("the response lacks the model's answer; check the URL and any proxy", body), fromProvider: true}
	}
	return nil
}

// splitDocuments returns the JSON value that a body begins with. If that is an array, it returns the elements, because Gemini
// streams an array unless the request asks for server-sent events. It also reports whether that value is incomplete.
func splitDocuments(body []byte) (parts []json.RawMessage, cut bool) {
	if !jsonStart.Match(body) {
		return nil, false
	}
	d, array := json.NewDecoder(bytes.NewReader(body)), body[0] == '['
	if array {
		_, _ = d.Token()
	}
	for d.More() {
		var part json.RawMessage
		if d.Decode(&part) != nil {
			return parts, true
		}
		if parts = append(parts, part); !array {
			return parts, false
		}
	}
	_, err := d.Token()
	return parts, err != nil
}

// isOnlyError reports whether v has a provider's error object, and no other content.
func isOnlyError(v document) bool {
	e, _ := v["error"].(document)
	isContent := func(name string) bool {
		return !slices.Contains([]string{"error", "type", "id", "request_id", "user_id"}, name)
	}
	return e["message"] != nil && (e["code"] != nil || e["type"] != nil) && !slices.ContainsFunc(slices.Collect(maps.Keys(v)), isContent)
}
