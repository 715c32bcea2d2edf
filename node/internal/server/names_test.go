package server_test

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

const (
	composed   = "gr\u00f6\u00dfe"
	decomposed = "gro\u0308\u00dfe"
)

// Both forms of a name are one repository in every call. A new name with a line break is refused,
// with the correct name in the error.
func TestNamesOnEveryWayIn(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	var receipt struct {
		RepoID   string `json:"repo_id"`
		Sequence string
	}
	in := func(repo string) string { return "/v1/repos/" + url.PathEscape(repo) }
	for i, repo := range []string{decomposed, composed} {
		if status := n.http("POST", in(repo)+"/packets", "x", &receipt); status != 200 || receipt.RepoID != composed || receipt.Sequence != fmt.Sprint(i+1) {
			t.Errorf("%q: %d %+v", repo, status, receipt)
		}
	}
	if status := n.http("POST", "/v1/packets", `{"packets":[{"repo_id":"`+decomposed+`"}]}`, nil); status != 200 {
		t.Errorf("JSON: %d", status)
	}
	d := n.pull("ci", `{"max":1,"wait_ms":10000}`)[0]
	settle := `{"settlements":[{"repo_id":"` + decomposed + `","sequence":"1","lease_token":"` + d.LeaseToken + `","outcome":"done"}]}`
	if status := n.http("POST", "/v1/groups/ci/settle", settle, nil); status != 200 || d.RepoID != composed {
		t.Errorf("settlement of %+v: %d", d, status)
	}
	c := dial(t, n.Addresses.GRPC)
	if r, err := c.Publish(t.Context(), &client.Packet{RepoID: decomposed, Content: []byte("x")}); err != nil || r.Sequence != 4 || r.RepoID != decomposed {
		t.Errorf("client: %+v, %v", r, err)
	}
	for _, repo := range []string{composed, decomposed} {
		if x, err := c.Repository(t.Context(), repo); err != nil || x.Head != 4 {
			t.Errorf("%q: %+v, %v", repo, x, err)
		}
		if x, err := c.Lookup(t.Context(), repo, 4); err != nil || x.Packet.RepoID != composed {
			t.Errorf("%q: %+v, %v", repo, x, err)
		}
		if x, _, err := c.ReadPackets(t.Context(), repo, 0, 10); err != nil || len(x) != 3 { // the first one is settled
			t.Errorf("%q: %d packets, %v", repo, len(x), err)
		}
	}
	for _, repo := range []string{"acme/api\n", " acme/api ", "acme\x00api"} {
		_, err := c.Publish(t.Context(), &client.Packet{RepoID: repo, Content: []byte("x")})
		if client.ErrorCode(err) != client.CodeInvalidArgument {
			t.Errorf("%q: %v", repo, err)
		}
		if status := n.http("POST", in(repo)+"/packets", "x", nil); status != 400 {
			t.Errorf("%q: %d", repo, status)
		}
	}
	for _, repo := range []string{"https://github.com/acme/api.git", "acme/api/", "a/../b"} {
		if _, err := c.Publish(t.Context(), &client.Packet{RepoID: repo, Content: []byte("x")}); err != nil {
			t.Errorf("%q: %v", repo, err)
		}
		if status := n.http("POST", in(repo)+"/packets", "x", &receipt); status != 200 || receipt.Sequence != "2" {
			t.Errorf("%q: %d %+v", repo, status, receipt)
		}
	}
}

// Packets sent alternately under the two forms keep their order, and a worker settles them under
// the name that it received.
func TestOneOrderForBothForms(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	c := dial(t, n.Addresses.GRPC)
	const packets = 500
	var mu sync.Mutex
	got := make([]uint64, packets)
	for i := range packets {
		repo := []string{composed, decomposed}[i%2]
		err := c.PublishAsync(t.Context(), &client.Packet{RepoID: repo, Content: fmt.Append(nil, i)}, func(r client.Receipt, err error) {
			mu.Lock()
			defer mu.Unlock()
			if got[i] = r.Sequence; err != nil || r.RepoID != repo {
				t.Errorf("packet %d: %+v, %v", i, r, err)
			}
		})
		testkit.NoError(t, err)
	}
	testkit.NoError(t, c.Flush(t.Context()))
	if !slices.IsSorted(got) || got[packets-1] != packets {
		t.Errorf("numbers %v", got)
	}
	ctx, stop := context.WithCancel(t.Context())
	seen := 0
	testkit.Must(c.CreateGroup(ctx, "ci", client.GroupSettings{}))
	err := c.Work(ctx, "ci", func(_ context.Context, d *client.Delivery) error {
		if string(d.Content) != fmt.Sprint(seen) || d.RepoID != composed {
			t.Errorf("%q of %q comes after %d others", d.Content, d.RepoID, seen)
		}
		if seen++; seen == packets {
			stop()
		}
		return nil
	})
	if ctx.Err() == nil {
		t.Error(err)
	}
}
