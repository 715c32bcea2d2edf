package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/client/provider"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakemodel"
)

const firstWords = `data: {"choices":[{"delta":{"content":"Looks "}}]}` + "\n\n"

// reviewTwoPushes sends two pushes to one branch, and runs a worker for one attempt. It returns the URL path of the requested diff.
func reviewTwoPushes(t *testing.T, model http.HandlerFunc) (*client.Client, string) {
	c, ctx, paths := clienttest.New(t).Client(t), t.Context(), make(chan string, 1)
	testkit.Must(c.CreateGroup(ctx, "reviewers", client.GroupSettings{NewestBy: new("meta:branch")}))
	for _, commits := range []string{"ab", "bc"} {
		metadata := map[string]string{"branch": "main", "before": commits[:1], "after": commits[1:]}
		testkit.Must(c.Publish(ctx, &client.Packet{RepoID: "acme/api", Metadata: metadata, Cost: 1200}))
	}
	forge := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { paths <- r.URL.Path }))
	defer forge.Close()
	m := httptest.NewServer(model)
	defer m.Close()
	r := &reviewer{url: m.URL, forge: forge.URL}
	testkit.NoError(t, c.Work(ctx, "reviewers", r.handler(), client.WithMaxPackets(1)))
	return c, <-paths
}

func TestOneReviewCoversTheSupersededPushes(t *testing.T) {
	c, path := reviewTwoPushes(t, func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, firstWords+`data: {"choices":[{"delta":{"content":"good."}}]}`+"\n\ndata: [DONE]\n\n")
	})
	testkit.Equal(t, "diff", path, "/acme/api/compare/a...c.diff")
	testkit.Equal(t, "result", string(testkit.Must(c.Result(t.Context(), "acme/api", 2, "reviewers")).Value), "Looks good.")
}

func TestTooManyRequestsHoldTheGroup(t *testing.T) {
	c, _ := reviewTwoPushes(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	testkit.Until(t, time.Minute, 10*time.Millisecond, "a hold of an hour", func() bool {
		b, err := c.GroupBacklog(t.Context(), "reviewers")
		return err == nil && time.Until(b.HeldUntil) > 30*time.Minute
	})
}

func reviewOnce(t *testing.T, forge, model http.Handler) error {
	f, m := httptest.NewServer(forge), httptest.NewServer(model)
	defer f.Close()
	defer m.Close()
	r := &reviewer{url: m.URL, forge: f.URL}
	return r.handler()(t.Context(), &client.Delivery{RepoID: "acme/api", Cost: 1200, Metadata: map[string]string{"before": "a", "after": "b"}})
}

func TestOnlyBadPushesAndBilledFailuresAreCharged(t *testing.T) {
	diff := fakemodel.Response{Status: 200}
	held := func(name string, err error, reason string) {
		if err == nil || !strings.Contains(err.Error(), "the group is held") || !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, responses := range []map[string]fakemodel.Response{fakemodel.Outages, {
		"unknown wording": {Status: 400, Body: "suspended", Reason: "suspended"},
		"no stream":       {Status: 200, Body: "<html>", Reason: "check -url"},
	}} {
		for name, r := range responses {
			held(name, reviewOnce(t, diff, r), r.Reason)
		}
	}
	held("forge", reviewOnce(t, fakemodel.Response{Status: 502}, diff), "a...b.diff")
	for name, r := range fakemodel.FailedStreams {
		if err := reviewOnce(t, diff, r); !provider.IsCostly(err) || !strings.Contains(err.Error(), r.Reason) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, r := range fakemodel.TooLarge {
		if err := reviewOnce(t, diff, r); !client.IsDead(err) || !strings.Contains(err.Error(), r.Reason) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
