package forward

import (
	"encoding/base64"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/httpmeta"
)

func TestRequest(t *testing.T) {
	var got *http.Request
	var body []byte
	to := service(t, func(_ http.ResponseWriter, r *http.Request) {
		got = r
		body, _ = io.ReadAll(r.Body)
	})
	d := delivery()
	d.RepoID, d.Kind, d.Priority, d.ContentEncoding, d.RedriveOf = "acme/größe\r\nX: y", "model", client.PriorityHigh, client.EncodingGzip, 3
	d.Traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	d.Metadata = map[string]string{"Branch": "50% ", "größe m": "10 m²", "c\r\nEvil": "x", "": "no name"}
	if err := forwarder(t, to+"/hook", nil).Handler()(within(t), d); err != nil {
		t.Fatal(err)
	}
	id := MessageID("ci", d.RepoID, 7)
	for name, want := range map[string]string{
		"Content-Type": "application/octet-stream", "Content-Encoding": "gzip", "Idempotency-Key": id,
		"Waystation-Repo": "acme/gr%C3%B6%C3%9Fe%0D%0AX: y", "Waystation-Sequence": "7", "Waystation-Packet-Id": "push-1",
		"Waystation-Attempt": "2", "Waystation-Group": "ci", "Waystation-Priority": "high", "Waystation-Kind": "model", "Waystation-Lease-Token": "9",
		"Packet-Key":            "acme/gr%C3%B6%C3%9Fe%0D%0AX: y#3",
		"Waystation-Redrive-Of": "3", "Waystation-Meta-Branch": "50%25%20", "Traceparent": d.Traceparent, "Webhook-Signature": "", "X": "", "Evil": "",
	} {
		if v := got.Header.Get(name); v != want {
			t.Errorf("%s: %q, want %q", name, v, want)
		}
	}
	if got.Method != http.MethodPost || got.URL.Path != "/hook" || string(body) != "diff" || got.ContentLength != 4 {
		t.Errorf("%s %s %q", got.Method, got.URL, body)
	}
	metadata := map[string]string{}
	for name, values := range got.Header {
		if key, ok := strings.CutPrefix(name, "Waystation-Meta-"); ok {
			metadata[httpmeta.Decode(key)], _ = url.PathUnescape(values[0])
		}
	}
	if want := map[string]string{"branch": "50% ", "größe m": "10 m²", "c\r\nevil": "x"}; !maps.Equal(metadata, want) {
		t.Errorf("metadata %q, want %q", metadata, want)
	}
	if repo, err := url.PathUnescape(got.Header.Get("Waystation-Repo")); err != nil || repo != d.RepoID {
		t.Errorf("the repository is %q, %v", repo, err)
	}
	d.Traceparent = "00-x\r\nEvil: y"
	if err := forwarder(t, to, nil).Handler()(within(t), d); err != nil || got.Header.Get("Traceparent") != "" {
		t.Errorf("a false traceparent: %v, %q", err, got.Header)
	}
}

// The packet's own headers, the operator's, and those of this delivery.
func TestWhoseHeaderCounts(t *testing.T) {
	var got *http.Request
	to := service(t, func(_ http.ResponseWriter, r *http.Request) { got = r })
	f := forwarder(t, to+"/hook?mode=safe", func(c *Config) {
		c.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer ours"}, "Host": {"reviews.internal"}, "User-Agent": {"mine"}}
	})
	if err := f.Handler()(within(t), delivery()); err != nil || got.Header.Get("Content-Type") != "application/json" || got.Host != "reviews.internal" {
		t.Errorf("%v: %s %v", err, got.Host, got.Header)
	}
	d := delivery()
	d.Metadata = map[string]string{
		"header:content-type": "text/xml", "header:authorization": "theirs", "header:user-agent": "theirs", "header:x-github-event": "push",
		"header:waystation-repo": "another", "header:idempotency-key": "theirs", "url:query": "mode=unsafe&hook=1", "branch": "main",
	}
	if err := f.Handler()(within(t), d); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"Content-Type": "text/xml", "Authorization": "Bearer ours", "User-Agent": "mine", "X-Github-Event": "push", "Waystation-Repo": "acme/api",
		"Idempotency-Key": MessageID("ci", "acme/api", 7), "Waystation-Meta-Branch": "main",
	} {
		if v := got.Header.Get(name); v != want {
			t.Errorf("%s: %q, want %q", name, v, want)
		}
	}
	if got.URL.RawQuery != "mode=safe&hook=1" {
		t.Errorf("query %s", got.URL.RawQuery)
	}
	for name := range got.Header {
		if strings.HasPrefix(name, "Waystation-Meta-") && name != "Waystation-Meta-Branch" {
			t.Errorf("sent twice: %s", name)
		}
	}
}

// Receivers such as Node.js accept 16 KiB of headers. Metadata that does not fit is omitted and
// counted.
func TestHeadersAreBounded(t *testing.T) {
	var got http.Header
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.Header }))
	s.Config.MaxHeaderBytes = 16<<10 - 4<<10 // net/http adds 4 KiB
	s.Start()
	defer s.Close()
	d := delivery()
	d.Metadata = map[string]string{"long": strings.Repeat("x", 9000), "umlauts": strings.Repeat("ä", 2000), "branch": "main"}
	if err := forwarder(t, s.URL, nil).Handler()(within(t), d); err != nil {
		t.Fatal(err)
	}
	if got.Get("Waystation-Meta-Branch") != "main" || len(got.Get("Waystation-Meta-Long")) != 9000 || got.Get("Waystation-Meta-Umlauts") != "" || got.Get(omittedHeader) != "1" {
		t.Errorf("%d headers, omitted %s", len(got), got.Get(omittedHeader))
	}
	d.Metadata = map[string]string{"long": strings.Repeat("x", 14000)}
	if err := forwarder(t, s.URL, nil).Handler()(within(t), d); err != nil || len(got.Get("Waystation-Meta-Long")) != 14000 || got.Get(omittedHeader) != "" {
		t.Errorf("%v, omitted %s", err, got.Get(omittedHeader))
	}
}

func TestIdentity(t *testing.T) {
	seen := map[string]bool{}
	for _, x := range []struct {
		group, repo string
		sequence    uint64
	}{{"a", "bc", 1}, {"ab", "c", 1}, {"a", "bc", 2}, {"b", "ac", 1}} {
		id := MessageID(x.group, x.repo, x.sequence)
		if seen[id] || strings.ContainsAny(id, ". /") || len(id) > 64 || id != MessageID(x.group, x.repo, x.sequence) {
			t.Errorf("%v: %q", x, id)
		}
		seen[id] = true
	}
}

// The example of the specification of Standard Webhooks.
func TestSignatureIsStandard(t *testing.T) {
	keys, err := ReadKeys(strings.NewReader("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n"))
	if err != nil {
		t.Fatal(err)
	}
	got := signatureHeader(keys, "msg_p5jXN8AQM9LWM0D4loKWxJek", time.Unix(1614265330, 0), []byte(`{"test": 2432232314}`))
	if want := "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Each key signs, and what is sent can be checked with any of them.
func TestSigned(t *testing.T) {
	var h http.Header
	to := service(t, func(_ http.ResponseWriter, r *http.Request) { h = r.Header })
	key := func(c string) Key { return Key(strings.Repeat(c, 32)) }
	f := forwarder(t, to, func(c *Config) { c.Keys = []Key{key("n"), key("o")} })
	if err := f.Handler()(within(t), delivery()); err != nil {
		t.Fatal(err)
	}
	id, signed := h.Get("Webhook-Id"), strings.Fields(h.Get("Webhook-Signature"))
	seconds, err := strconv.ParseInt(h.Get("Webhook-Timestamp"), 10, 64)
	at := time.Unix(seconds, 0)
	if err != nil || id != MessageID("ci", "acme/api", 7) || len(signed) != 2 || time.Since(at).Abs() > time.Hour {
		t.Fatalf("headers: %v", h)
	}
	for i, c := range []string{"n", "o"} {
		if want := signatureHeader([]Key{key(c)}, id, at, []byte("diff")); signed[i] != want {
			t.Errorf("signature %d: %s, want %s", i, signed[i], want)
		}
	}
}

func TestReadKeys(t *testing.T) {
	good := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 24)))
	keys, err := ReadKeys(strings.NewReader("# the new one\nwhsec_" + good + "\n\n  " + good + "  \n"))
	if err != nil || len(keys) != 2 || string(keys[1]) != strings.Repeat("k", 24) {
		t.Errorf("%d keys, %v", len(keys), err)
	}
	// Key files may be written by Notepad or PowerShell, joined with cat, or copied from a .env file.
	for _, text := range []string{
		"\ufeffwhsec_" + good + "\r\n", "\xff\xfe" + strings.Join(strings.Split(good+"\r\n", ""), "\x00") + "\x00",
		"# old\n\ufeff" + good, "# old\r" + good, `"whsec_` + good + `"`, "SECRET=" + good, "export SECRET='whsec_" + good + "'",
	} {
		if keys, err := ReadKeys(strings.NewReader(text)); err != nil || len(keys) != 1 || string(keys[0]) != strings.Repeat("k", 24) {
			t.Errorf("%q: %d keys, %v", text, len(keys), err)
		}
	}
	for name, text := range map[string]string{
		"none": "# nothing\n", "short": "c2hvcnQ=", "no base64": "!!hidden!!", "too many": strings.Repeat(good+"\n", 9),
		"long": base64.StdEncoding.EncodeToString(make([]byte, 65)),
	} {
		if keys, err := ReadKeys(strings.NewReader(text)); err == nil || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %d keys, %v", name, len(keys), err)
		}
	}
}

func TestPlainPacketHasNoOptionalHeaders(t *testing.T) {
	cfg, d := DefaultConfig(), &client.Delivery{RepoID: "r", Sequence: 1}
	cfg.Group = "größe"
	r, err := cfg.newRequest(t.Context(), "http://localhost/", d, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if want := (http.Header{
		"User-Agent": {"waystation"}, "Content-Type": {"application/octet-stream"}, "Idempotency-Key": {MessageID(cfg.Group, "r", 1)}, "Packet-Key": {"r#1"},
		"Waystation-Repo": {"r"}, "Waystation-Sequence": {"1"}, "Waystation-Attempt": {"0"}, "Waystation-Lease-Token": {"0"},
		"Waystation-Group": {"gr%C3%B6%C3%9Fe"}, "Waystation-Priority": {"normal"},
	}); !reflect.DeepEqual(r.Header, want) {
		t.Errorf("got %v\nwant %v", r.Header, want)
	}
	d.PacketID, d.Kind = "a\n", "b\n"
	if r, err = cfg.newRequest(t.Context(), "http://localhost/", d, time.Now()); err != nil || r.Header.Get("Waystation-Packet-Id")+r.Header.Get("Waystation-Kind") != "a%0Ab%0A" {
		t.Errorf("line breaks in the id and the kind: %v, %v", r.Header, err)
	}
}

func TestEveryAttemptOmitsTheSameMetadata(t *testing.T) {
	metadata := map[string]string{}
	for _, name := range "abcdefgh" {
		metadata[string(name)] = strings.Repeat("x", 500)
	}
	for range 20 {
		r := httptest.NewRequest(http.MethodPost, "/", nil)
		(&Config{MaxHeaders: 1024}).addMetadataHeaders(r, &client.Delivery{Metadata: metadata})
		if len(r.Header) != 2 || r.Header.Get("Waystation-Meta-A") == "" {
			t.Fatalf("sent %v", slices.Collect(maps.Keys(r.Header)))
		}
	}
}

func TestOnlyOuterSpacesOfAValueAreEscaped(t *testing.T) {
	for value, want := range map[string]string{"a b": "a b", "  a  ": "%20 a %20", " ": "%20", "!~\x7f": "!~%7F"} {
		if got := escapeHeaderValue(value); got != want {
			t.Errorf("%q: got %q, want %q", value, got, want)
		}
	}
}
