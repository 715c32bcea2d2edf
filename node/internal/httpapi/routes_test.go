package httpapi

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/apispec"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// TestPaths checks how paths are parsed. None is cleaned or redirected.
func TestPaths(t *testing.T) {
	f := newFixture()
	for _, x := range []struct {
		path string
		repo string // the packet's repository; empty: refused
	}{
		{"/v1/repos/acme/packets", "acme"},
		{"/v1/repos/acme/api/packets", "acme/api"},
		{"/v1/repos/acme%2Fapi/packets", "acme/api"},
		{"/v1/repos/acme%2fapi/packets", "acme/api"},
		{"/v1/repos/packets/packets", "packets"},
		{"/v1/repos/a/packets/packets", "a/packets"},
		{"/v1/repos/a%2Fpackets%2F7/packets", "a/packets/7"},
		{"/v1/repos/a%20b/%C3%A4/packets", "a b/ä"},
		{"/v1/repos/a.b/..c/packets", "a.b/..c"},
		{"/v1/repos/a%252Fb/packets", "a%2Fb"},
		{"/v1/repos//packets", ""},
		{"/v1/repos/a//b/packets", ""},
		{"/v1/repos/a/b//packets", ""},
		{"/v1/repos//a/packets", ""},
		{"/v1/repos/./packets", ""},
		{"/v1/repos/a/../b/packets", ""},
		{"/v1/repos/a/%2e%2e/b/packets", ""},
		{"/v1/repos/a%2F..%2Fb/packets", "a/../b"},
		{"/v1/repos/%2E%2E/packets", ".."},
		{"/v1/repos/acme%2Fapi%2F/packets", "acme/api/"},
		{"/v1/repos/acme/api%2F/packets", "acme/api/"},
		{"/v1/repos/%2Fa/packets", "/a"},
		{"/v1/repos/%2F/packets", "/"},
		{"/v1/repos/a%2F%2Fb/packets", "a//b"},
		{"/v1/repos/https:%2F%2Fgithub.com%2Facme%2Fapi.git/packets", "https://github.com/acme/api.git"},
		{"/v1/repos/https%3A%2F%2Fgithub.com%2Facme%2Fapi.git/packets", "https://github.com/acme/api.git"},
		{"/v1/repos/https://github.com/acme/api.git/packets", "https://github.com/acme/api.git"},
		{"/v1/repos/https:/github.com/acme/api.git/packets", ""}, // a proxy merged the slashes
		{"/v1/repos/https://github.com//acme/packets", ""},
		{"/v1/repos/https:///packets", ""},
		{"/v1/repos/https:/packets", "https:"},
		{"/v1/repos/https:%2Fx/packets", "https:/x"},
		{"/v1/repos/c:/work/api/packets", "c:/work/api"},
		{"/v1/repos/git@github.com:acme/api.git/packets", "git@github.com:acme/api.git"},
	} {
		f.relay.Taken = nil
		status, header, body := f.do(t, "POST", x.path, "x")
		switch {
		case x.repo == "" && (status != 400 || !strings.Contains(body, `"field":"repo_id"`)):
			t.Errorf("%s: got %d %s", x.path, status, body)
		case x.repo != "" && (status != 200 || len(f.relay.Taken) != 1 || f.relay.Taken[0].RepoID != x.repo):
			t.Errorf("%s: got %d %s, taken %v", x.path, status, body, f.relay.Taken)
		}
		if header.Get("Location") != "" {
			t.Errorf("%s: redirected", x.path)
		}
	}
	if _, _, body := f.do(t, "POST", "/v1/repos/acme/api//packets", "x"); !strings.Contains(body, "/v1/repos/acme%2Fapi%2F") {
		t.Errorf("no remedy: %s", body)
	}
	if status, _, body := f.do(t, "POST", "/v1/repos/%FF/packets", "x"); status != 400 || !strings.Contains(body, `"repo_id"`) {
		t.Errorf("not UTF-8: %d %s", status, body)
	}
}

// The repositories "." and ".." must be reachable if the dots are percent-encoded, also in a route that exists only for POST.
func TestCallToARepositoryOfDots(t *testing.T) {
	f := newFixture()
	for name, repo := range map[string]string{"%2E": ".", "%2E%2E": "..", "..": "", "a/%2E%2E": "", "https:": ""} {
		f.relay.Taken = nil
		status, _, body := f.do(t, "POST", "/v1/repos/"+name+"/call?group=Name&wait_ms=0", "x")
		if repo == "" && status != 400 || repo != "" && (len(f.relay.Taken) != 1 || f.relay.Taken[0].RepoID != repo) {
			t.Errorf("%s: got %d %s, taken %v", name, status, body, f.relay.Taken)
		}
	}
	if status, _, body := f.do(t, "GET", "/v1/repos/%2E%2E/call", ""); status != 400 {
		t.Errorf("GET: got %d %s", status, body)
	}
}

// everyRoute yields each route with a URL that has the route's required parameters. The URL ends in ? or &, so that a test can append more.
func everyRoute(yield func(route *apispec.Route, url string) bool) {
	for _, route := range apispec.Routes() {
		url := strings.NewReplacer("{repo}", "a/b", "{packet}", "7", "{group}", "Name", "{name}", "n", "{stream}", "s", "{node}", "n").Replace(route.Path) + "?"
		for _, p := range route.Parameters {
			if p.Value != "" || p.Options.GetIfMissing() != "" {
				url += p.Name + "=" + cmp.Or(p.Value, "Name") + "&"
			}
		}
		if route.GetBody() != waystationv1.HttpRoute_WEBHOOK && !yield(route, url) {
			return
		}
	}
}

// Every route must refuse unknown parameters, body fields (even in a GET) and headers. An ignored filter could make a call affect too much.
func TestNoCallIgnoresAPartOfItsRequest(t *testing.T) {
	f := newFixture()
	for route, url := range everyRoute {
		refuses := func(field, url, body string, headers ...string) {
			if status, _, answer := f.do(t, route.Method, url, body, headers...); status != 400 || !strings.Contains(answer, `"field":"`+field+`"`) {
				t.Errorf("%s %s with %s: %d %s", route.Method, url, field, status, answer)
			}
		}
		refuses("other", url+"other=1", "")
		if route.GetBody() == waystationv1.HttpRoute_PROTOBUF {
			refuses("Content-Type", url, `{}`, "Content-Type", "application/json")
		} else if route.GetBody() != waystationv1.HttpRoute_JSON_RPC {
			refuses("other", url, `{"other":1}`, "Content-Type", "application/json")
		}
		refuses("Waystation-Other", url, "", "Waystation-Other", "1")
	}
	testkit.Equal(t, "calls, packets", []int{len(f.backend.log), f.relay.Offers()}, []int{0, 0})
	if status, _, body := f.do(t, "GET", "/metrics?name[]=a&name[]=b", "{}"); status != 200 {
		t.Errorf("a scrape of some metrics: %d %s", status, body)
	}
}

// Every route must accept each JSON key that the OpenAPI file lists for it. A hand-written parser could miss one.
func TestEveryDescribedKeyIsRead(t *testing.T) {
	var bodies func(keys []*apijson.Key) []string
	bodies = func(keys []*apijson.Key) (list []string) {
		for _, k := range keys {
			list = append(list, fmt.Sprintf(`{%q:0}`, k.Name))
			for _, inner := range bodies(k.Keys) {
				if k.Field.IsList() {
					inner = "[" + inner + "]"
				}
				list = append(list, fmt.Sprintf(`{%q:%s}`, k.Name, inner))
			}
		}
		return list
	}
	for route, url := range everyRoute {
		for _, body := range bodies(route.BodyKeys) {
			_, _, answer := newFixture().do(t, route.Method, url, body, "Content-Type", "application/json")
			if strings.Contains(answer, "is not a field") || strings.Contains(answer, "cannot be set") {
				t.Errorf("%s %s: %s", url, body, answer)
			}
		}
	}
}
