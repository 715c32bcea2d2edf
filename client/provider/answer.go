package provider

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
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

	events, lines        bool    // the body is a stream of server-sent events, or of JSON lines
	input, output, total float64 // the reported token counts
	written              float64 // input tokens that were written to a cache
	cached, free         float64 // the input tokens that were read from a cache, and how many of them the rate limits ignore
}

var (
	modelPath  = regexp.MustCompile(`/chat/completions$|/v1/(completions|responses|embeddings)$|:(streamG|g)enerateContent$`)
	sharedPath = regexp.MustCompile(`/v1/messages$|/api/(chat|generate)$`) // matches paths that model providers use, but that other services use too
	modelStart = regexp.MustCompile(`"object": ?"(chat\.completion|text_completion|response|embedding)"|"role": ?"assistant"`)
	pageStart  = regexp.MustCompile(`(?i)^<(!doctype html|html|head|body)`)
)

// AskedModel reports whether the request went to a model. If so, resp must contain a model's answer. The second argument is the request's body.
func AskedModel(resp *http.Response, request []byte) bool {
	switch path := resp.Request.URL.Path; {
	case resp.StatusCode != http.StatusOK:
		return false
	case modelPath.MatchString(path):
		return true
	case resp.ContentLength == 0 && !strings.Contains(resp.Header.Get("Content-Type"), "json") && !sharedPath.MatchString(path):
		return false // an empty response is valid here, because a user's own service may only acknowledge a prompt
	}
	var v struct{ Model, Messages, Prompt, Input json.RawMessage }
	return bytes.Contains(request, []byte(`"model"`)) && json.Unmarshal(request, &v) == nil && v.Model != nil && len(v.Messages)+len(v.Prompt)+len(v.Input) > 0
}

// Tokens returns the usage that the provider has reported, or 0. It excludes Anthropic's cache reads, because
// Anthropic's rate limits exclude them too.
func (a *Answer) Tokens() uint32 { return wholeTokens(max(a.total, a.input+a.output) - a.free) }

// UncachedTokens returns the reported usage without the tokens that were read from the provider's prompt cache.
func (a *Answer) UncachedTokens() uint32 {
	return wholeTokens(max(a.total, a.input+a.output) - max(a.free, a.cached))
}

func wholeTokens(n float64) uint32 { return uint32(min(max(n, 0), math.MaxUint32)) }

// countTokens reads the token counts from an event or from a whole answer. The providers report running totals, not increments.
func (a *Answer) countTokens(v map[string]any) {
	n := func(name string) float64 { count, _ := v[name].(float64); return count }
	if read := n("cache_read_input_tokens"); read > 0 && n("prompt_tokens") >= read { // a gateway has included Anthropic's cache reads in prompt_tokens
		a.free = read
	} else if read > 0 && v["input_tokens"] != nil { // reset the input count, because an earlier event may have included the cache reads
		a.input = 0
	}
	a.written = max(a.written, n("cache_creation_input_tokens"))
	a.input = max(a.input, n("prompt_tokens"), n("input_tokens")+a.written, n("prompt_eval_count"), n("tokens_evaluated"), n("prompt_n"))
	a.output = max(a.output, n("completion_tokens"), n("output_tokens"), n("eval_count"), n("tokens_predicted"), n("predicted_n"))
	a.total = max(a.total, n("total_tokens"), n("totalTokenCount"), n("totalTokens"))
	a.cached = max(a.cached, n("cached_tokens"), n("cachedContentTokenCount"), n("prompt_cache_hit_tokens"))
	for _, name := range usageFields {
		if inner, ok := v[name].(map[string]any); ok {
			a.countTokens(inner)
		}
	}
}

// usageFields names the JSON objects that contain token counts, directly or nested.
var usageFields = []string{"usage", "usageMetadata", "timings", "message", "response", "delta", "x_groq", "meta", "billed_units", "prompt_tokens_details", "input_tokens_details"}

// maxPlainBytes limits how much of a non-streaming body is examined. It is larger than the largest result.
const maxPlainBytes = 1<<20 + 1

// readPlain examines a non-streaming body.
func (s *stream) readPlain(from io.Reader) *Failure {
	body, err := io.ReadAll(io.LimitReader(from, maxPlainBytes))
	if err != nil {
		return &Failure{Err: fmt.Errorf("read answer: %w", err)}
	}
	whole := len(body) < maxPlainBytes
	body = bytes.TrimSpace(body)
	var v map[string]any
	cut := json.NewDecoder(bytes.NewReader(body)).Decode(&v) != nil && whole && bytes.HasPrefix(body, []byte("{"))
	var chunks []map[string]any // Gemini streams a JSON array unless the request asks for server-sent events
	if s.Asked && json.Unmarshal(body, &chunks) == nil && len(chunks) > 0 {
		v = chunks[len(chunks)-1]
	}
	failed := s.inspect("", v)
	s.FromModel = s.FromModel || s.Tokens() > 0 || modelStart.Match(body[:min(len(body), 1024)])
	switch choices, hasChoices := v["choices"]; {
	case failed && (s.Asked || s.FromModel || isOnlyError(v)):
		return reportedError("the response has an error instead of an answer", body)
	case s.Asked && (len(body) == 0 || cut || pageStart.Match(body) || hasChoices && !isSet(choices)):
		return &Failure{Err: quote("the response lacks the model's answer; check the URL and any proxy", body), fromProvider: true}
	}
	return nil
}

// isOnlyError reports whether v has a provider's error object, and no other content.
func isOnlyError(v map[string]any) bool {
	e, _ := v["error"].(map[string]any)
	isContent := func(name string) bool {
		return !slices.Contains([]string{"error", "type", "id", "request_id", "user_id"}, name)
	}
	return e["message"] != nil && (e["code"] != nil || e["type"] != nil) && !slices.ContainsFunc(slices.Collect(maps.Keys(v)), isContent)
}
