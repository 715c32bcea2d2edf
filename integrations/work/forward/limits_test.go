package forward

import (
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

func TestKeysAndStatusesAtTheirLimits(t *testing.T) {
	for size, good := range map[int]bool{23: false, 24: true, 64: true, 65: false} {
		if _, err := ReadKeys(strings.NewReader(strings.Repeat(base64.StdEncoding.EncodeToString(make([]byte, size))+"\n", 8))); (err == nil) != good {
			t.Errorf("8 keys of %d bytes: %v", size, err)
		}
	}
	for text, good := range map[string]bool{"299": false, "300": true, "499": true, "500": false} {
		s := defaultRetry()
		if err := s.Set(text); (err == nil) != good || good && s.String() != text {
			t.Errorf("%s: %v, %v", text, s, err)
		}
	}
}

// The fallback has connections of its own, and a request that fails returns its connection.
func TestFailedRequestsReturnTheirConnection(t *testing.T) {
	url := service(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	f := forwarder(t, url+"/hidden", func(c *Config) {
		c.Fallback, c.Pool = service(t, func(http.ResponseWriter, *http.Request) {}), PoolConfig{KeepMax: 1, Wait: 1}
	})
	if err := f.Handler()(within(t), delivery()); !IsServiceDown(err) || strings.Contains(err.Error(), "hidden") {
		t.Errorf("an aborted request: %v", err)
	}
	if _, _, err := f.service.acquire(within(t)); err != nil {
		t.Fatal(err)
	}
	if busy, err := f.Handler()(within(t), delivery()), f.Fallback(within(t), delivery()); !IsServiceDown(busy) || err != nil {
		t.Errorf("the busy service: %v; the fallback: %v", busy, err)
	}
}

func TestHeadersOnTheWireStayWithinTheLimit(t *testing.T) {
	d := delivery()
	d.Content, d.Metadata = nil, map[string]string{"url:query": strings.Repeat("q", 150), "header:x-long": strings.Repeat("h", 150)}
	for i := range 60 {
		d.Metadata[strings.Repeat("k", i+1)] = " \x7f"
	}
	for limit := 1024; limit < 3000; limit += 7 {
		r, err := (&Config{MaxHeaders: limit}).newRequest(t.Context(), "http://"+strings.Repeat("a.", 50)+"localhost/", d, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		var sent strings.Builder
		if err := r.Write(&sent); err != nil || sent.Len() > limit || sent.Len() < limit-200 {
			t.Errorf("%d bytes under a limit of %d: %v", sent.Len(), limit, err)
		}
		if n := strings.Count(sent.String(), ": %20%7F\r"); r.Header.Get(omittedHeader) != strconv.Itoa(60-n) {
			t.Errorf("%d of 60 sent, %s omitted", n, r.Header.Get(omittedHeader))
		}
	}
}

// Services deduplicate by this id, so it must not change between releases.
func TestIdentityIsStable(t *testing.T) {
	if got := MessageID("ci", "acme/api", 7); got != "pkt_DaOUuq-sxVsSXn0B67nCR2ShjqhKUZRn" {
		t.Error(got)
	}
}

func TestKeysThatCannotBeReadAreAnError(t *testing.T) {
	good := base64.StdEncoding.EncodeToString(make([]byte, 24)) + "\n"
	if keys, err := ReadKeys(io.MultiReader(strings.NewReader(good), iotest.ErrReader(io.ErrClosedPipe))); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a file that breaks off: %d keys, %v", len(keys), err)
	}
	for text, want := range map[string]string{
		"\n" + good + "!":                   "read keys: line 3 is not base64",
		"# a\nc2hvcnQ=":                     "read keys: line 2 is a key of 5 bytes, want 24 to 64",
		strings.Repeat("#", 64<<10):         "read keys: found 0, want 1 to 8",
		strings.Repeat("\n", 64<<10) + good: "read keys: found 0, want 1 to 8",
	} {
		if _, err := ReadKeys(strings.NewReader(text)); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
