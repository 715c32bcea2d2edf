package console_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/console"
)

func get(f *console.File, acceptEncoding string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header.Set("Accept-Encoding", acceptEncoding)
	f.ServeHTTP(w, r)
	return w
}

func TestEveryFileHasItsTypeAndThePolicy(t *testing.T) {
	for path, f := range console.Embedded() {
		h := get(f, "").Header()
		policy := h.Get("Content-Security-Policy")
		if !strings.HasPrefix(policy, "default-src 'none';") || !strings.Contains(policy, "frame-ancestors 'none'") || regexp.MustCompile(`unsafe|[*:]`).MatchString(policy) {
			t.Errorf("%s: the policy is %q", path, policy)
		}
		testkit.Equal(t, path+": sniffing", h.Get("X-Content-Type-Options"), "nosniff")
		testkit.Equal(t, path+": its type is known", h.Get("Content-Type") != "application/octet-stream", true)
		testkit.Equal(t, path+": cached", strings.Contains(h.Get("Cache-Control"), "immutable"), strings.HasPrefix(path, "/assets/"))
	}
}

// An absolute link would break behind a proxy with a path prefix. A link to an external file would break without internet access.
func TestPageLinksOnlyToEmbeddedFiles(t *testing.T) {
	files := console.Embedded()
	links := regexp.MustCompile(`(?:src|href)="(?:\./)?([^"]*)"`).FindAllStringSubmatch(get(files["/"], "").Body.String(), -1)
	if len(links) == 0 {
		t.Error("the page loads nothing")
	}
	for _, link := range links {
		testkit.Equal(t, link[1]+" is embedded", files["/"+link[1]] != nil, true)
	}
}

func TestCompressedOnlyForClientsThatAcceptIt(t *testing.T) {
	page, want := console.Embedded()["/"], string(testkit.Must(os.ReadFile("dist/index.html")))
	for accepted, compressed := range map[string]bool{
		"gzip, deflate, br, zstd": true, "br;q=1.0, GZIP; q=0.5": true, "": false, "br": false, "gzip;q=0": false, "br, gzip; q=0.000": false, "notgzip": false,
	} {
		w := get(page, accepted)
		testkit.Equal(t, accepted, w.Header().Get("Content-Encoding") == "gzip", compressed)
		var body io.Reader = w.Body
		if compressed {
			body = testkit.Must(gzip.NewReader(body))
		}
		testkit.Equal(t, "the page for "+accepted, string(testkit.Must(io.ReadAll(body))), want)
	}
}
