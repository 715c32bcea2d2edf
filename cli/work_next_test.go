package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// paidService echoes each request, followed by a padding, and counts the requests.
func paidService(t *testing.T, padding int) (url string, bought *atomic.Int32) {
	bought = new(atomic.Int32)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		bought.Add(1)
		fmt.Fprint(w, string(testkit.Must(io.ReadAll(r.Body))), strings.Repeat("x", padding))
	}))
	t.Cleanup(s.Close)
	return s.URL, bought
}

// startReviews returns the admin of a namespace with the group g, and with one packet in each of the repositories.
func startReviews(t *testing.T, repos ...string) *tlsNode {
	t.Parallel()
	admin := startTeamNode(t, "", "").withNewKey("admin", "--allow", "admin")
	admin.run("", strings.Fields("group create g --kinds push --backoff-base 100ms --backoff-max 100ms")...).says(t, exitOK)
	for _, repo := range repos {
		admin.run("diff", "send", "--repo", repo, "--kind", "push").says(t, exitOK)
	}
	return admin
}

func workThen(url string) []string {
	return strings.Fields("work --group g --then-kind summary --exit-when-empty --forward " + url)
}

func TestThenKindWithoutPublishBuysNothing(t *testing.T) {
	admin := startReviews(t)
	worker := admin.withNewKey("worker", "--allow", "work", "--groups", "g")
	worker.run("", strings.Fields("work --group g --then-kind summary --exit-when-empty -- go version")...).says(t, exitFailure, "has only work", "--allow work,publish --groups g")
	admin.run("diff", "send", "--repo", "r", "--kind", "push").says(t, exitOK)
	url, bought := paidService(t, 0)
	worker.run("", workThen(url)...).says(t, exitFailure, "has only work", "--allow work,publish --groups g")
	testkit.Equal(t, "answers", bought.Load(), 0)
	admin.withNewKey("better", "--allow", "work,publish", "--groups", "g").run("", workThen(url)...).says(t, exitOK)
	testkit.Equal(t, "answers with the better key", bought.Load(), 1)
	admin.run("", "tail", "r").says(t, exitOK, "kind summary")
}

func TestThenKindBuysNothingForAGroupBeyondItsKey(t *testing.T) {
	admin := startReviews(t, "theirs/a", "ours/a")
	url, bought := paidService(t, 0)
	worker := admin.withNewKey("worker", "--allow", "work,publish", "--groups", "g", "--repos", "ours/*")
	worker.run("", workThen(url)...).says(t, exitFailure, "takes other repositories too")
	testkit.Equal(t, "answers", bought.Load(), 0)
	admin.run("", strings.Fields("group delete g --yes")...).says(t, exitOK)
	admin.run("", strings.Fields("group create g --repos ours/* --kinds push")...).says(t, exitOK)
	admin.run("diff", strings.Fields("send --repo ours/a --kind push")...).says(t, exitOK)
	worker.run("", workThen(url)...).says(t, exitOK)
	admin.run("", "tail", "ours/a").says(t, exitOK, "kind summary")
}

func TestThenKindStopsWhenItsKeyFileGetsANarrowerKey(t *testing.T) {
	admin := startReviews(t, "r")
	admin.run("", strings.Fields("group set g --backoff-base 4s --backoff-max 4s")...).says(t, exitOK) // the file is cached for a moment
	path, narrow := file(t, "key", admin.withNewKey("wide", "--allow", "work,publish", "--groups", "g").key()), admin.withNewKey("narrow", "--allow", "work", "--groups", "g").key()
	var requests atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			requests.Add(1)
			_ = os.WriteFile(path, []byte(narrow), 0o600)
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer s.Close()
	admin.with(option.KeyVariable, "", option.KeyFileVariable, path).run("", workThen(s.URL)...).says(t, exitFailure, "has only work")
	testkit.Equal(t, "requests", requests.Load(), 1)
}

func TestThenKindBuysAnAnswerThatIsTooLargeOnce(t *testing.T) {
	startNode(t, func(c *config.Config) { c.Limits.ContentBytes = 2 << 10 })
	for group, padding := range map[string]int{"node": 4 << 10, "client": 1<<20 - len("diff")} { // who refuses the next packet
		line(t, "", "group create "+group+" --backoff-base 100ms --backoff-max 100ms --kinds "+group).says(t, exitOK)
		line(t, "diff", "send --repo r --kind "+group).says(t, exitOK)
		url, bought := paidService(t, padding)
		line(t, "", "work --group "+group+" --then-kind summary --exit-when-empty --forward "+url).says(t, exitOK, "is a dead letter now")
		testkit.Equal(t, group, bought.Load(), 1)
	}
}
