package provider

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// apiError is a provider's error object.
type apiError struct {
	Type, Message string
	ErrorType     string `json:"error_type"`
	Code, Status  any    // each field holds an error name or an HTTP status number
	StatusCode    any    `json:"http_status_code"`
	Details       []struct{ RetryDelay string }
}

func parseError(body []byte) apiError {
	var v struct {
		apiError
		Error    json.RawMessage
		Response struct{ Error json.RawMessage }
	}
	// Decoding errors are ignored, and leave the fields empty. A leading "[" is skipped, because Gemini may wrap its error in an array.
	_ = json.NewDecoder(bytes.NewReader(bytes.TrimLeft(body, "[ \r\n"))).Decode(&v)
	for _, inner := range []json.RawMessage{v.Response.Error, v.Error} {
		if bytes.HasPrefix(inner, []byte("{")) {
			v.apiError = apiError{}
			_ = json.Unmarshal(inner, &v.apiError)
		} else if v.Message == "" {
			_ = json.Unmarshal(inner, &v.Message)
		}
	}
	return v.apiError
}

// These patterns match only at the start of an error message, because the rest of the message may quote the packet.
var (
	tooLargeText = regexp.MustCompile(`(?i)^(request.too.large|(the )?(prompt|input) is too (long|large)|this model's maximum context length|context_length_exceeded|` +
		`exceed_context_size_error|(the |your )?(request|input|prompt)[\w ()]{0,30} (exceeds|is longer than) the [\w' ]{0,20}context)`)
	limitedText = regexp.MustCompile(`(?i)^(your credit balance is too low|you have reached your specified .*usage limits|insufficient_quota|billing_(error|hard_limit_reached|not_active)|overloaded_error)`)
)

// matches reports whether the error's message, or one of its types and codes, matches p.
func (e apiError) matches(p *regexp.Regexp) bool {
	return slices.ContainsFunc([]any{e.Message, e.Type, e.ErrorType, e.Code, e.Status, e.StatusCode}, func(v any) bool { return p.MatchString(fmt.Sprint(v)) })
}

// cause recognises the errors whose HTTP status is misleading. If a request is too large, OpenAI answers 429 and
// llama.cpp may answer 500. Anthropic answers 400 if the account has no credit.
func (e apiError) cause() Cause {
	switch {
	case e.matches(tooLargeText):
		return TooLarge
	case e.matches(limitedText):
		return Limited
	}
	return Unclear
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

// These patterns classify an error inside a 2xx response, which has no HTTP status of its own.
var (
	limitedCode  = regexp.MustCompile(`(?i)^(402|429|503|529|rate_?limit\w*|too_many_requests|resource_exhausted|\w*overloaded|throttlingException)$`)
	rejectedCode = regexp.MustCompile(`(?i)^(400|413|422|invalid_(request\w*|prompt|argument)|validation\w*|content_(filter|policy_violation))$`)
	crashText    = regexp.MustCompile(`(?i)engine|background loop|out of memory|cuda error`) // vLLM reports these crashes with status 400
)

// reportedError describes an error within a 2xx response.
func reportedError(text string, data []byte) *Failure {
	e, byCode := parseError(data), Unclear
	if e.matches(limitedCode) {
		byCode = Limited
	} else if e.matches(rejectedCode) && !e.matches(crashText) {
		byCode = Rejected
	}
	return &Failure{Err: quote(text, data), Cause: cmp.Or(e.cause(), byCode), RetryAfter: e.delay(), fromProvider: true}
}
