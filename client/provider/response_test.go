package provider_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/client/provider"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakemodel"
)

func readError(status int, headers, body string) *provider.Failure {
	h := http.Header{}
	for pair := range strings.FieldsSeq(headers) {
		name, value, _ := strings.Cut(pair, "=")
		h.Set(name, value)
	}
	return provider.ReadError(&http.Response{StatusCode: status, Header: h, Body: io.NopCloser(strings.NewReader(body))}, nil)
}

func TestProvidersHeaders(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		for headers, want := range map[string]string{
			"retry-after=1.5":                   "1.5s",
			"retry-after=NaN":                   "0s",
			"retry-after=9223372037":            "24h0m0s",
			"retry-after=2 retry-after-ms=20.5": "20.5ms",
			"retry-after=2 retry-after-ms=-1":   "2s",
			"x-amz-retry-after=1500":            "1.5s",
			"x-ratelimit-reset=946684809":       "9s",
			"x-ratelimit-reset=9":               "0s",

			"x-ratelimit-remaining-tokens=0 x-ratelimit-reset-tokens=7.66s x-ratelimit-remaining-requests=9 x-ratelimit-reset-requests=50s": "7.66s",
			"x-ratelimit-remaining-requests=0 x-ratelimit-reset-requests=23h6m0s":                                                           "1m0s",
			"anthropic-ratelimit-tokens-remaining=0 anthropic-ratelimit-tokens-reset=2000-01-01T00:00:09Z":                                  "9s",
		} {
			testkit.Equal(t, headers, readError(429, headers, "").RetryAfter.String(), want)
		}
	})
	testkit.Equal(t, "400", readError(400, "x-should-retry=true", "").Cause, provider.Unclear)
	testkit.Equal(t, "409", readError(409, "", "").Cause, provider.Unclear)
	testkit.Equal(t, "429", readError(429, "x-should-retry=false", "").Cause, provider.Limited)
	testkit.Equal(t, "no credit", readError(400, "x-should-retry=false", fakemodel.Outages["Anthropic credit"].Body).Cause, provider.Limited)
	testkit.Equal(t, "quoted packet", readError(400, "", `{"error":{"message":"bad role: insufficient_quota"}}`).Cause, provider.Rejected)
}

func FuzzReadError(f *testing.F) {
	for _, r := range fakemodel.Outages {
		f.Add(r.Status, "retry-after=1.5 retry-after-ms=1e400", r.Body)
	}
	f.Fuzz(func(t *testing.T, status int, headers, body string) {
		got := readError(status, headers, body)
		if text := got.Err.Error(); len(text) > 2000 || !utf8.ValidString(text) || got.RetryAfter < 0 || got.RetryAfter > 24*time.Hour {
			t.Errorf("%+v", got)
		}
	})
}

func readEvents(body io.Reader) (events []string, _ error) {
	if f := new(provider.Answer).Read(http.Header{"Content-Type": {"text/event-stream"}}, body, func(b []byte) { events = append(events, string(b)) }); f != nil {
		return events, f.Err
	}
	return events, nil
}

// The result must not depend on line endings or read sizes. An error event must be detected, whatever events precede it.
func FuzzReadStream(f *testing.F) {
	for _, r := range fakemodel.FailedStreams {
		f.Add(r.Body)
	}
	f.Add(fakemodel.Complete["chat"].Body)
	f.Fuzz(func(t *testing.T, body string) {
		if _, err := readEvents(strings.NewReader(body + "\n\nevent: error\n\ndata: [DONE]\n\n")); err == nil {
			t.Error("the error was missed")
		}
		body = strings.ReplaceAll(body, "\r", "")
		want := fmt.Sprint(readEvents(strings.NewReader(body)))
		for _, end := range []string{"\n", "\r", "\r\n"} {
			testkit.Equal(t, "events", fmt.Sprint(readEvents(iotest.OneByteReader(strings.NewReader(strings.ReplaceAll(body, "\n", end))))), want)
		}
	})
}

func TestAnEventIsBounded(t *testing.T) {
	for _, end := range []string{"", "\n"} {
		if _, err := readEvents(strings.NewReader(strings.Repeat("data: "+strings.Repeat("x", 1<<20)+end, 17))); !strings.Contains(fmt.Sprint(err), "smaller") {
			t.Error(err)
		}
	}
}
