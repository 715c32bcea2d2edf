package provider_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/waystation/waystation/client/provider"
	"github.com/waystation/waystation/internal/testkit"
)

// sdkResponse is a line of testdata/sdk/responses.jsonl, which generate.py builds from the providers' SDKs.
type sdkResponse struct {
	Name, Path, Want, Says string
	Status                 int
	Header                 map[string]string
	Parts                  []string
	Base64                 bool
	Needed                 int // the sign of success is within this many parts
	Tokens                 uint32
}

func sdkResponses() (all []sdkResponse) {
	for line := range bytes.Lines(testkit.Must(os.ReadFile("testdata/sdk/responses.jsonl"))) {
		var r sdkResponse
		if err := json.Unmarshal(line, &r); err != nil {
			panic(err)
		}
		for i := 0; r.Base64 && i < len(r.Parts); i++ {
			r.Parts[i] = string(testkit.Must(base64.StdEncoding.DecodeString(r.Parts[i])))
		}
		all = append(all, r)
	}
	return all
}

// read reads the body as a worker does.
func (r sdkResponse) read(request, body string) (*provider.Answer, *provider.Failure) {
	resp := &http.Response{
		Request: &http.Request{URL: &url.URL{Path: r.Path}}, StatusCode: r.Status, Header: http.Header{},
		Body: io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body)),
	}
	for name, value := range r.Header {
		resp.Header.Set(name, value)
	}
	a := &provider.Answer{Asked: provider.AskedModel(resp, []byte(request))}
	if r.Status != http.StatusOK {
		return a, provider.ReadError(resp, nil)
	}
	return a, a.Read(resp.Header, resp.Body, nil)
}

const question = `{"model":"m","messages":[]}`

func hasVerdict(f *provider.Failure, want string) bool {
	if f == nil {
		return want == "done"
	}
	return map[string]bool{
		"rejected": f.RefusesPacket(), "retry": !f.RefusesPacket(), "limited": f.Cause == provider.Limited, "unavailable": f.Cause == provider.Unavailable,
	}[want]
}

func TestResponsesFromTheSDKs(t *testing.T) {
	for _, r := range sdkResponses() {
		if r.Status == http.StatusConflict { // Gemini's SDK gives up, but a 409 is retried for every service
			r.Want = "retry"
		}
		for _, path := range []string{r.Path, "/gateway"} { // the body alone must be enough, except for Cohere's errors
			if r.Path = path; path == "/gateway" && strings.HasPrefix(r.Name, "Cohere") && r.Status != http.StatusOK {
				continue
			}
			a, f := r.read("", strings.Join(r.Parts, ""))
			if !hasVerdict(f, r.Want) || f == nil && a.Tokens() != r.Tokens {
				t.Errorf("%s at %s: want %s and %d tokens, got %d and %+v", r.Name, path, r.Want, r.Tokens, a.Tokens(), f)
			} else if f != nil && !strings.Contains(f.Err.Error()[:min(len(f.Err.Error()), 100)], r.Says) {
				t.Errorf("%s: the provider's message is late: %v", r.Name, f.Err)
			}
		}
	}
}

func TestAnAnswerThatIsCutAnywhereIsRetried(t *testing.T) {
	for _, r := range sdkResponses() {
		if r.Want != "done" {
			continue
		}
		body := strings.Join(r.Parts[:r.Needed], "")
		if last := r.Parts[r.Needed-1]; strings.HasPrefix(last, "event: ") { // the name of the last event is a sign too
			body = strings.TrimSuffix(body, last) + "event: "
		}
		for n := range len(strings.TrimRight(body, "\n")) {
			if _, f := r.read(question, body[:n]); !hasVerdict(f, "retry") {
				t.Errorf("%s: %q: %+v", r.Name, body[:n], f)
				break
			}
		}
	}
}

func TestAnUnknownReasonIsNoSuccess(t *testing.T) {
	unknown := strings.NewReplacer(`"stop"`, `"odd_"`, `"STOP"`, `"ODD_"`, `"end_turn"`, `"odd_turn"`, `"COMPLETE"`, `"ODD_TURN"`)
	for _, r := range sdkResponses() {
		if body := strings.Join(r.Parts, ""); r.Want == "done" && unknown.Replace(body) != body {
			if _, f := r.read(question, unknown.Replace(body)); !hasVerdict(f, "retry") {
				t.Errorf("%s: %+v", r.Name, f)
			}
		}
	}
}

func TestTheEndOfALargeAnswerIsRead(t *testing.T) {
	for _, r := range sdkResponses() {
		if r.Name == "Gemini array STOP" || r.Name == "Cohere ERROR" || r.Name == "OpenAI chat stop" {
			a, f := r.read("", strings.Replace(strings.Join(r.Parts, ""), "Yes", strings.Repeat("x", 2<<20), 1))
			if !hasVerdict(f, r.Want) || a.Tokens() != r.Tokens {
				t.Errorf("%s: %d tokens, %+v", r.Name, a.Tokens(), f)
			}
		}
	}
}

func TestAUsersOwnServiceIsNoProvider(t *testing.T) {
	own := sdkResponse{Path: "/review", Status: http.StatusOK}
	for _, body := range []string{
		`{"model":"m","done":false,"created_at":"today"}`,
		`{"summary":"fine","finish_reason":"timeout","usageMetadata":{"promptTokenCount":3}}`,
		`{"candidates":[{"name":"Ada"}],"choices":[{"delta":3}],"messageStart":4,"status":"failed"}`,
		`{"type":"message","role":"assistant","content":"Yes"}`,
		`[{"error":"one item"},{"ok":true}]`,
		`[INFO] finished`,
		`{"finish_reason":"stop","usage":{"tokens":5}}`,
		`data: {"event_type":"stream-start"}` + "\n\n",
	} {
		for _, request := range []string{"diff", question} {
			if _, f := own.read(request, body); f != nil {
				t.Errorf("%s: %v", body, f.Err)
			}
		}
	}
	for _, own.Status = range []int{424, 499} {
		if _, f := own.read("diff", `{"error":{"type":"conflict","message":"exists"}}`); !f.RefusesPacket() {
			t.Errorf("%+v", f)
		}
	}
}

// No SDK has types for these counts, because InvokeModel passes on each model's own JSON.
func TestBedrocksOwnCountsForAnyModel(t *testing.T) {
	r := sdkResponse{Path: "/model/m/invoke", Status: http.StatusOK, Header: map[string]string{"X-Amzn-Bedrock-Input-Token-Count": "10", "X-Amzn-Bedrock-Output-Token-Count": "20"}}
	if a, f := r.read("", `{"generation":"Yes"}`); f != nil || a.Tokens() != 30 {
		t.Errorf("headers: %d tokens, %v", a.Tokens(), f)
	}
	chunk := func(v string) string {
		return awsFrame(":event-type", "chunk", `{"bytes":"`+base64.StdEncoding.EncodeToString([]byte(v))+`"}`)
	}
	r.Header = map[string]string{"Content-Type": awsStream, "X-Amzn-Bedrock-Content-Type": "application/json"}
	first := chunk(`{"generation":"Yes"}`)
	if a, f := r.read("", first+chunk(`{"amazon-bedrock-invocationMetrics":{"inputTokenCount":10,"outputTokenCount":20}}`)); f != nil || a.Tokens() != 30 {
		t.Errorf("stream: %d tokens, %v", a.Tokens(), f)
	}
	if _, f := r.read("", first); f == nil {
		t.Error("a stream without its last chunk has passed")
	}
}

// Whatever follows the first part of an answer, a failure has a short and valid text.
func FuzzAnswer(f *testing.F) {
	all := sdkResponses()
	for i := 0; i < len(all); i += 10 {
		f.Add(uint(i), strings.Join(all[i].Parts[1:], ""))
	}
	f.Fuzz(func(t *testing.T, i uint, rest string) {
		r := all[i%uint(len(all))]
		if _, failure := r.read(question, r.Parts[0]+rest); failure != nil {
			if text := failure.Err.Error(); len(text) > 2000 || strings.ToValidUTF8(text, "") != text {
				t.Errorf("%q", text)
			}
		}
	})
}

func TestAWholeAnswerWithContentNeedsNoReason(t *testing.T) {
	r := sdkResponse{Path: "/gateway", Status: http.StatusOK}
	for body, want := range map[string]string{
		`{"choices":[{"message":{"content":"Yes"},"finish_reason":""}]}`:                  "done",
		`{"object":"chat.completion","choices":[{"message":{"content":"Yes"}}]}`:          "done",
		`{"choices":[{"message":{"tool_calls":[{"id":"a"}]},"finish_reason":null}]}`:      "done",
		`{"choices":[{"text":"Yes","finish_reason":""}]}`:                                 "done",
		`{"type":"message","role":"assistant","content":[{"text":"Y"}],"stop_reason":""}`: "done",

		`{"choices":[{"message":{"content":""},"finish_reason":""}]}`:          "retry",
		`{"choices":[{"message":{"content":"Yes"},"finish_reason":"error"}]}`:  "retry",
		`data: {"choices":[{"message":{"content":"Yes"},"finish_reason":""}]}`: "retry",
		`{"choices":[{"text":"Yes","finish_reason":""}]}` + "\n{":              "retry",
	} {
		if _, f := r.read(question, body); !hasVerdict(f, want) {
			t.Errorf("%s: want %s, got %+v", body, want, f)
		}
	}
}

func TestAProvidersStatusesApplyToAllItsRoutes(t *testing.T) {
	groq := sdkResponse{Path: "/openai/v1/chat/completions", Status: 498}
	if _, f := groq.read(question, `{"error":{"message":"Flex tier capacity exceeded","type":"capacity_exceeded"}}`); !hasVerdict(f, "unavailable") {
		t.Errorf("Groq: %+v", f)
	}
	for _, path := range []string{"/v1/chat", "/v2/chat", "/v1/embed", "/v2/embed", "/v2/rerank"} {
		for status, want := range map[int]string{498: "unavailable", 499: "retry", 409: "retry", 422: "rejected"} {
			if _, f := (sdkResponse{Path: path, Status: status}).read(question, `{"id":"e","message":"no"}`); !hasVerdict(f, want) {
				t.Errorf("Cohere's %d at %s: %+v", status, path, f)
			}
		}
	}
}
