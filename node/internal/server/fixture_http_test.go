package server

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// request is an HTTP request, and the status that a test expects.
type request struct {
	route, body string
	key, secret string // key is sent as a bearer token; secret is used to make a GitHub signature
	header      http.Header
	want        int
}

// serve sends a request to the node's HTTP handler.
func (f *fixture) serve(q request) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(q.route, " ")
	ctx, cancel := context.WithTimeout(f.ctx, 30*time.Second)
	defer cancel()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, method, "http://127.0.0.1"+path, strings.NewReader(q.body))
	maps.Copy(r.Header, q.header)
	if q.key != "" {
		r.Header.Set("Authorization", "Bearer "+q.key)
	}
	if q.secret != "" {
		mac := hmac.New(sha256.New, []byte(q.secret))
		mac.Write([]byte(q.body))
		r.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)))
	}
	f.run.servers.http.Handler.ServeHTTP(w, r)
	return w
}

func (f *fixture) post(path, body string) *httptest.ResponseRecorder {
	return f.serve(request{route: "POST " + path, body: body})
}

func (f *fixture) get(path string) *httptest.ResponseRecorder {
	return f.serve(request{route: "GET " + path})
}

// postOK returns the JSON object that answers a request.
func (f *fixture) postOK(path, body string) (answer map[string]any) {
	f.t.Helper()
	w := f.post(path, body)
	if w.Code != http.StatusOK {
		f.t.Fatalf("%s %s: %d %s", path, body, w.Code, w.Body)
	}
	testkit.NoError(f.t, json.Unmarshal(w.Body.Bytes(), &answer))
	return answer
}

// postRefused checks that a request is refused with a status and a text.
func (f *fixture) postRefused(path, body string, status int, text string) {
	f.t.Helper()
	if w := f.post(path, body); w.Code != status || !strings.Contains(w.Body.String(), text) {
		f.t.Errorf("%s %s: %d %s, want %d with %q", path, body, w.Code, w.Body, status, text)
	}
}

// administer sends an administrative request, and returns the secret in the answer, if there is one.
func (f *fixture) administer(key, route, body string) string {
	f.t.Helper()
	w := f.serve(request{route: route, body: body, key: key})
	var answer struct{ Secret string }
	if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil || w.Code/100 != 2 {
		f.t.Fatalf("%s: %d %s", route, w.Code, w.Body)
	}
	return answer.Secret
}

// sendToEachPartition publishes one packet in every partition.
func (f *fixture) sendToEachPartition() {
	f.t.Helper()
	for p := range f.relay.Partitions() {
		path := "/v1/repos/" + f.repoIn(repository.PartitionID(p)) + "/packets"
		advanceUntil(f.t, "a receipt", func() bool { return f.post(path, "x").Code == http.StatusOK })
	}
}

// ensureGroup creates a group for all packets, unless it exists.
func (f *fixture) ensureGroup(group string) {
	f.t.Helper()
	if f.get("/v1/groups/"+group+"/settings").Code == http.StatusNotFound {
		f.postOK("/v1/groups", fmt.Sprintf(`{"name":%q}`, group))
	}
}

// workOff settles packets of a group until none arrives for three seconds, and returns their number.
func (f *fixture) workOff(group string) (n int) {
	f.t.Helper()
	f.ensureGroup(group)
	for {
		list, _ := f.postOK("/v1/groups/"+group+"/pull", `{"wait_ms":3000}`)["deliveries"].([]any)
		if len(list) == 0 {
			return n
		}
		for _, x := range list {
			d, _ := x.(map[string]any)
			f.postOK("/v1/groups/"+group+"/settle", fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,"outcome":"done"}]}`, d["repo_id"], d["sequence"], d["lease_token"]))
			n++
		}
	}
}

func (f *fixture) scrape() string { return f.get("/metrics").Body.String() }

func (f *fixture) wantMetrics(lines ...string) {
	f.t.Helper()
	page := f.scrape()
	for _, line := range lines {
		testkit.Equal(f.t, line, strings.Contains(page, "\n"+line+"\n"), true)
	}
}

// series returns the value of a series, or NaN if it is absent.
func (f *fixture) series(name string) float64 {
	for _, text := range captured(`\n`+regexp.QuoteMeta(name)+` (\S+)`, f.scrape()) {
		if value, err := strconv.ParseFloat(text, 64); err == nil {
			return value
		}
	}
	return math.NaN()
}
