package httpapi

import (
	"strings"
	"testing"
)

// An unusual spelling of the header must not turn the JSON text into the content.
func TestContentTypes(t *testing.T) {
	f := newFixture()
	for _, x := range []struct {
		headers []string
		content string // empty: refused
	}{
		{[]string{"application/json"}, "hi"},
		{[]string{"application/json;charset=utf-8;charset=UTF-8"}, "hi"},
		{[]string{"application/json;charset=utf-8;"}, "hi"},
		{[]string{"application/json; charset"}, "hi"},
		{[]string{"application/json charset=utf-8"}, "hi"},
		{[]string{"application/json, application/json"}, "hi"},
		{[]string{"application/json", "application/json; charset=utf-8"}, "hi"},
		{[]string{"application/json,charset=utf-8"}, "hi"},
		{[]string{" Application/JSON "}, "hi"},
		{[]string{`"application/json"`}, "hi"},
		{[]string{"text/json"}, "hi"},
		{[]string{"json"}, "hi"},
		{nil, `{"text":"hi"}`},
		{[]string{"application/x-www-form-urlencoded"}, `{"text":"hi"}`},
		{[]string{"application/octet-stream"}, `{"text":"hi"}`},
		{[]string{"application/vnd.github+json"}, `{"text":"hi"}`}, // a vendor's own document format
		{[]string{`text/plain; title="a, application/json"`}, `{"text":"hi"}`},
		{[]string{"text/plain", "application/json"}, ""},
		{[]string{"multipart/form-data; boundary=x"}, ""},
		{[]string{"Multipart/Mixed"}, ""},
	} {
		f.relay.Taken = nil
		var headers []string
		for _, value := range x.headers {
			headers = append(headers, "Content-Type", value)
		}
		status, _, body := f.do(t, "POST", "/v1/repos/a/packets", `{"text":"hi"}`, headers...)
		switch {
		case x.content == "" && (status != 400 || !strings.Contains(body, `"field":"Content-Type"`)):
			t.Errorf("%q: got %d %s", x.headers, status, body)
		case x.content != "" && (status != 200 || string(f.relay.Taken[0].Content) != x.content):
			t.Errorf("%q: got %d %s, taken %+v", x.headers, status, body, f.relay.Taken)
		}
	}
	if _, _, body := f.do(t, "POST", "/v1/repos/a/call?group=ci", "x", "Content-Type", "multipart/form-data"); !strings.Contains(body, "--data-binary") {
		t.Errorf("a form has no remedy: %s", body)
	}
}

// Much text is valid base64, so there is a field for text.
func TestTextBesideBase64(t *testing.T) {
	f := newFixture()
	for body, want := range map[string]string{
		`{"text":"grüße\n\u00e4"}`: "grüße\nä", `{"text":""}`: "", `{"content":"aGk=","text":null}`: "hi",
		`{"content":"aGk="}`: "hi", `{"content":"aGk"}`: "hi", `{"content":"aG\nk=\n"}`: "hi",
	} {
		f.relay.Taken = nil
		status, _, answer := f.do(t, "POST", "/v1/repos/a/packets", body, "Content-Type", "application/json")
		if status != 200 || string(f.relay.Taken[0].Content) != want {
			t.Errorf("%s: %d %s, taken %+v", body, status, answer, f.relay.Taken)
		}
	}
	if _, _, body := f.do(t, "POST", "/v1/repos/a/packets", `{"content":"hello world"}`, "Content-Type", "application/json"); !strings.Contains(body, "text goes into the field text") {
		t.Errorf("text as content has no remedy: %s", body)
	}
	f.do(t, "POST", "/v1/groups/ci/settle", `{"settlements":[{"repo_id":"a","sequence":1,"lease_token":11,"outcome":"done","result_text":"test"}]}`)
	if got := f.backend.log[0]; !strings.Contains(got, "Result:dGVzdA==") {
		t.Errorf("result %q", got)
	}
	if _, _, body := f.do(t, "POST", "/v1/groups/ci/settle", `{"settlements":[{"result":"not done"}]}`); !strings.Contains(body, "text goes into the field result_text") {
		t.Errorf("text as a result has no remedy: %s", body)
	}
}

// Every call accepts JSON with a byte-order mark, and explains the error for a line break in a
// string and for a compressed body.
func TestEveryJSONBody(t *testing.T) {
	f := newFixture()
	for path, body := range map[string]string{
		"/v1/repos/a/packets": `{"text":"a"}`, "/v1/packets": `{"packets":[{"repo_id":"a"}]}`, "/v1/repos/a/call?group=Name&wait_ms=0": `{"text":"a"}`,
		"/v1/groups/ci/pull": `{"worker":"a"}`, "/v1/groups/ci/settle": `{"settlements":[]}`, "/v1/groups/ci/renew": `{"leases":[]}`,
		"/v1/groups": `{"name":"a"}`, "/v1/groups/ci": `{"order_policy":"park"}`,
		"/v1/groups/ci/dead/redrive": `{"repo_id":"a"}`, "/v1/groups/ci/dead/discard": `{"repo_id":"a"}`,
	} {
		want, _, _ := f.do(t, "POST", path, body, "Content-Type", "application/json")
		if got, _, answer := f.do(t, "POST", path, "\ufeff"+body, "Content-Type", "application/json"); got != want || got == 400 {
			t.Errorf("%s with a mark: %d, without %d: %s", path, got, want, answer)
		}
		if status, _, answer := f.do(t, "POST", path, "\x1f\x8b\x08", "Content-Type", "application/json"); status != 400 || !strings.Contains(answer, "is compressed with gzip: send the JSON as it is") {
			t.Errorf("%s, compressed: %d %s", path, status, answer)
		}
		if i := strings.Index(body, `"a"`); i > 0 {
			if status, _, answer := f.do(t, "POST", path, body[:i+1]+"\n"+body[i+1:], "Content-Type", "application/json"); status != 400 && !strings.Contains(answer, "error") || !strings.Contains(answer, "expecting non-control character") {
				t.Errorf("%s, line end: %d %s", path, status, answer)
			}
		}
	}
}

// Content that is declared as compressed and is not would be undecodable for workers.
func TestContentEncodingIsTrue(t *testing.T) {
	f := newFixture()
	for _, x := range []struct {
		encoding, content string
		status            int
	}{
		{"gzip", "\x1f\x8b\x08", 200},
		{"GZIP", "\x1f\x8b\x08", 200},
		{"x-gzip", "\x1f\x8b\x08", 200},
		{"gzip, identity", "\x1f\x8b\x08", 200},
		{"gzip, gzip", "\x1f\x8b\x08", 400},
		{"gzip", "plain", 400},
		{"gzip", "", 400},
		{"zstd", "\x28\xb5\x2f\xfd", 200},
		{"zstd", "\x52\x2a\x4d\x18", 200},
		{"zstd", "\x1f\x8b\x08", 400},
		{"zstd", "R", 400},
		{"identity", "\x1f\x8b\x08", 200},
		{"", "plain", 200},
	} {
		status, _, body := f.do(t, "POST", "/v1/repos/a/packets", x.content, "Content-Encoding", x.encoding)
		if status != x.status || status != 200 && !strings.Contains(body, `"field":"content_encoding"`) {
			t.Errorf("%s, %q: %d %s", x.encoding, x.content, status, body)
		}
	}
}

// JSON as Windows tools save it, and as languages with only floats write it.
func TestJSONAsItIsWritten(t *testing.T) {
	f := newFixture()
	wide := func(text string, little bool) string {
		var b strings.Builder
		for _, c := range "\ufeff" + text {
			if little {
				b.Write([]byte{byte(c), byte(c >> 8)})
			} else {
				b.Write([]byte{byte(c >> 8), byte(c)})
			}
		}
		return b.String()
	}
	const text = `{"text":"größe"}`
	for name, body := range map[string]string{"mark": "\ufeff" + text, "UTF-16LE": wide(text, true), "UTF-16BE": wide(text, false)} {
		f.relay.Taken = nil
		if status, _, answer := f.do(t, "POST", "/v1/repos/a/packets", body, "Content-Type", "application/json"); status != 200 || string(f.relay.Taken[0].Content) != "größe" {
			t.Errorf("%s: %d %s", name, status, answer)
		}
	}
	for body, want := range map[string]int{`{"max":3.0}`: 200, `{"max":3.5}`: 400, `{"max":.0}`: 400, `{"max":3.}`: 400} {
		if status, _, answer := f.do(t, "POST", "/v1/groups/ci/pull", body); status != want || want == 200 && !strings.Contains(f.backend.log[0], "Max:3,") {
			t.Errorf("%s: %d %s", body, status, answer)
		}
	}
}
