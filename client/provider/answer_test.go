package provider_test

import (
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/waystation/waystation/client/provider"
	"github.com/waystation/waystation/internal/testkit"
)

func TestEveryProvidersUsage(t *testing.T) {
	for _, body := range []string{
		`{"usage":{"prompt_tokens":10,"completion_tokens":20,"total_tokens":30}}`,
		`{"type":"response.completed","response":{"usage":{"input_tokens":10,"output_tokens":20}}}`,
		`{"type":"message","usage":{"input_tokens":4,"cache_creation_input_tokens":6,"cache_read_input_tokens":99,"output_tokens":20}}`,
		`{"message":{"usage":{"input_tokens":10,"output_tokens":1}}}` + "\n\ndata: " + `{"usage":{"output_tokens":20}}`,
		`{"model":"s","created_at":"","done":true,"prompt_eval_count":10,"eval_count":20}`,
		`{"stop":true,"tokens_evaluated":10,"tokens_predicted":20,"timings":{"prompt_n":1,"predicted_n":20}}`,
		`{"message":{"usage":{"input_tokens":90}}}` + "\n\ndata: " + `{"usage":{"input_tokens":10,"cache_read_input_tokens":80,"output_tokens":20}}`,
		`{"usage":{"prompt_tokens":90,"completion_tokens":20,"total_tokens":110,"cache_read_input_tokens":80}}`,
		`{"x_groq":{"usage":{"total_tokens":30,"prompt_tokens_details":{"cached_tokens":8}}}}`,
		`{"choices":[{"finish_reason":"stop","usage":{"total_tokens":30}}]}`,
		`{"usage":{"billed_units":{"input_tokens":10,"output_tokens":20}}}`,
		`{"timings":{"prompt_n":10,"predicted_n":20}}`,
		`{"usageMetadata":{"totalTokenCount":30},"usage":{"total_tokens":-1,"input_tokens":"x"}}`,
	} {
		for _, prefix := range []string{"data: ", ""}[:2-strings.Count(body, "data: ")] {
			var a provider.Answer
			if f := a.Read(nil, strings.NewReader(prefix+body), nil); f != nil || a.Tokens() != 30 {
				t.Errorf("%s%s: %d tokens, %v", prefix, body, a.Tokens(), f)
			}
		}
	}
}

func TestAnErrorInAStreamCountsAsItsStatusWould(t *testing.T) {
	for event, want := range map[string]provider.Failure{
		`{"message":"Requested token count exceeds the model's maximum context length","code":400}`: {Cause: provider.TooLarge},
		`"the input length exceeds the context length"`:                                             {Cause: provider.TooLarge},
		`{"message":"no such role","type":"BadRequestError","code":400}`:                            {Cause: provider.Rejected},
		`"top_p must be below 1","error_type":"validation"`:                                         {Cause: provider.Rejected},
		`{"message":"EngineCore encountered an issue","code":400}`:                                  {Cause: provider.Unclear},
		`{"status":"RESOURCE_EXHAUSTED","details":[{},{"retryDelay":"140s"}]}`:                      {Cause: provider.Limited, RetryAfter: 140 * time.Second},
		`{"code":"rate_limit_exceeded","message":"Please try again in 1.5s."}`:                      {Cause: provider.Limited, RetryAfter: 1500 * time.Millisecond},
		`{"code":"429","message":"Please retry after 86400 seconds."}`:                              {Cause: provider.Limited, RetryAfter: time.Minute},
	} {
		f := new(provider.Answer).Read(nil, strings.NewReader(`data: {"error":`+event+"}"), nil)
		if f == nil || f.Cause != want.Cause || f.RetryAfter != want.RetryAfter {
			t.Errorf("%s: %+v", event, f)
		}
	}
}

func TestCompressionThatNobodyAskedForIsUndone(t *testing.T) {
	var packed strings.Builder
	w := gzip.NewWriter(&packed)
	_, _ = io.WriteString(w, "the whole answer")
	_ = w.Close()
	for _, body := range []string{packed.String(), "the whole answer"} {
		resp := &http.Response{Request: &http.Request{}, Header: http.Header{"Content-Encoding": {"gzip"}}, Body: io.NopCloser(strings.NewReader(body))}
		provider.Decompress(resp)
		if got, err := io.ReadAll(resp.Body); string(got) != "the whole answer" || err != nil {
			t.Errorf("%q, %v", got, err)
		}
	}
}

func awsFrame(header, value, payload string) string {
	headers := fmt.Sprintf("%c%s\x07\x00%c%s", len(header), header, len(value), value)
	lengths := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(16+len(headers+payload))), uint32(len(headers)))
	return string(lengths) + "crc." + headers + payload + "crc."
}

const awsStream = "application/vnd.amazon.eventstream"

func TestStreamsOfBedrockAndCohereMustEndWell(t *testing.T) {
	for contentType, x := range map[string]struct{ start, end, failure string }{
		awsStream: {
			awsFrame(":event-type", "messageStart", "{}"),
			awsFrame(":event-type", "messageStop", `{"stopReason":"end_turn"}`) + awsFrame(":event-type", "metadata", `{"usage":{"totalTokens":30}}`),
			awsFrame(":exception-type", "throttlingException", `{"message":"Too many tokens"}`),
		},
		"text/event-stream": {
			`data: {"type":"message-start"}` + "\n\n",
			`data: {"type":"message-end","delta":{"usage":{"billed_units":{"input_tokens":30}}}}`,
			`data: {"type":"message-end","delta":{"finish_reason":"ERROR"}}` + "\n\n",
		},
	} {
		for _, rest := range []string{x.end, x.failure + x.end, x.end[:20], ""} {
			var a provider.Answer
			f := a.Read(http.Header{"Content-Type": {contentType}}, strings.NewReader(x.start+rest), nil)
			if (f == nil) != (rest == x.end) || f == nil && a.Tokens() != 30 {
				t.Errorf("%q: %d tokens, %v", rest, a.Tokens(), f)
			}
		}
	}
}

func FuzzBedrockStream(f *testing.F) {
	f.Add(awsFrame(":event-type", "chunk", `{"bytes":"e30="}`))
	f.Fuzz(func(t *testing.T, rest string) {
		body := strings.NewReader(awsFrame(":event-type", "messageStart", "{}") + rest)
		failure := new(provider.Answer).Read(http.Header{"Content-Type": {awsStream}}, body, nil)
		if failure == nil && !strings.Contains(rest, "top") && !strings.Contains(strings.ToLower(rest), "bytes") {
			t.Error("a stream without its last event has passed")
		}
	})
}

func join(body string) string {
	var out strings.Builder
	j, h := provider.Joiner{To: &out, Answer: &provider.Answer{FromModel: true}}, http.Header{"Content-Type": {"text/event-stream"}}
	if strings.HasPrefix(body, "{") {
		h.Set("Content-Type", "application/x-ndjson")
	}
	j.Answer.Read(h, io.TeeReader(iotest.OneByteReader(strings.NewReader(body)), &j), nil)
	j.Flush()
	return out.String()
}

// In the chunks below, @ is a placeholder for the chunk's text, and # is a placeholder for the chunk's number.
func TestWhichChunksAreJoined(t *testing.T) {
	for chunk, joins := range map[string]bool{
		`data: {"created":#,"choices":[{"delta":{"content":"","reasoning":"@","reasoning_content":"@"}}],"obfuscation":"#"}` + "\n\n": true,
		"event: content_block_delta\r\n" + `data: {"index":1,"delta":{"partial_json":"@"}}` + "\r\n\r\n":                              true,
		`data: {"sequence_number": #, "delta": "@", "logprobs": []}` + "\n\n":                                                         true,
		`{"created_at":"#","message":{"content":"@"}}` + "\n":                                                                         true,
		`{"function":{"name":"write","arguments":{"content":"@"}}}` + "\n":                                                            false,
		`data: {"choices":[{"index":#,"delta":{"content":"@"}}]}` + "\n\n":                                                            false,
	} {
		with := func(text, n string) string { return strings.NewReplacer("@", text, "#", n).Replace(chunk) }
		body := with("a", "1") + with("b", "2")
		testkit.Equal(t, chunk, join(body), map[bool]string{true: with("ab", "2"), false: body}[joins])
		body = with("a", "1") + with(strings.Repeat("long", 5000), "2") + with("b", "3")
		testkit.Equal(t, "a large chunk is unchanged", join(body) == body, true)
	}
}

// Joining chunks must not change the texts that a reader assembles from the stream.
func FuzzJoin(f *testing.F) {
	f.Add(`a|\|"|é||"content":"x|$1|` + "\n\n|id: 1|b|c")
	f.Fuzz(func(t *testing.T, texts string) {
		join(texts)
		(&provider.Answer{Asked: true}).Read(nil, strings.NewReader(texts), nil)
		var body strings.Builder
		for i, text := range strings.Split(texts, "|") {
			delta := map[string]string{"content": "", "reasoning": ""}
			delta[[]string{"content", "reasoning"}[i/3%2]] = text
			fmt.Fprintf(&body, "data: %s\n\n", testkit.Must(json.Marshal(delta)))
		}
		assemble := func(stream string) (all [2]string) {
			for _, event := range testkit.Must(readEvents(strings.NewReader(stream))) {
				var delta struct{ Content, Reasoning string }
				testkit.NoError(t, json.Unmarshal([]byte(event), &delta))
				all = [2]string{all[0] + delta.Content, all[1] + delta.Reasoning}
			}
			return all
		}
		testkit.Equal(t, "texts", assemble(join(body.String())), assemble(body.String()))
	})
}

func TestStreamIsBilledFromItsFirstOutputOrCount(t *testing.T) {
	const started = `{"type":"response.created","response":{"usage":null}}|{"type":"response.in_progress"}`
	const azure = `{"choices":[],"prompt_filter_results":[{}]}|{"choices":[{"delta":{"role":"assistant","content":""}}]}`
	for events, billed := range map[string]bool{
		started: false,
		azure:   false,
		started + `|{"type":"response.output_text.delta","delta":"a"}`:     true,
		azure + `|{"choices":[{"delta":{"content":"a"}}]}`:                 true,
		`{"type":"message_start","message":{"usage":{"input_tokens":10}}}`: true,
		`{"step":1}`: true,
	} {
		for _, code := range []string{"insufficient_quota", "rate_limit_exceeded", "server_is_overloaded"} {
			body := "data: " + strings.ReplaceAll(events+`|{"type":"error","error":{"code":"`+code+`","message":"no"}}`, "|", "\n\ndata: ")
			if f := new(provider.Answer).Read(nil, strings.NewReader(body), nil); f == nil || f.Billed != billed || f.Cause != provider.Limited {
				t.Errorf("%s: %+v", body, f)
			}
		}
	}
}
