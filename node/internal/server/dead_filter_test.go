package server

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

type deadCount struct {
	Count, Until, Cursor string
	Groups               []struct{ ID, Reason, Pattern, Count string } `json:"error_groups"`
	Unanswered           []int
}

func (f *fixture) countDead(query string) deadCount {
	f.t.Helper()
	time.Sleep(10 * time.Millisecond) // advance the fake clock, because the nodes' log times may differ by a millisecond
	return answerTo[deadCount](f, request{route: "GET /v1/groups/ci/dead/count?" + query})
}

// deadErrors reads all pages of a list of dead letters, and returns their last errors in sorted order.
func (f *fixture) deadErrors(query string) (list []string) {
	f.t.Helper()
	for cursor, first := "", true; first || cursor != ""; first = false {
		page := answerTo[struct {
			Dead []struct {
				Error string `json:"last_error"`
			}
			Cursor string
		}](f, request{route: "GET /v1/groups/ci/dead?limit=2&" + query + "&cursor=" + cursor})
		for _, d := range page.Dead {
			list = append(list, d.Error)
		}
		cursor = page.Cursor
	}
	slices.Sort(list)
	return list
}

// kill creates a dead letter with the given error in the group "ci".
func (f *fixture) kill(repo, lastError string) {
	f.t.Helper()
	f.publishWith(repo, lastError)
	f.settleNext(asDead)
}

func TestDeadLettersAreCountedAndSelectedByError(t *testing.T) {
	t.Parallel()
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"ci"}`)
		repos := []string{f.repoIn(0), f.repoIn(1), f.repoIn(2)}
		for i, repo := range repos {
			f.kill(repo, fmt.Sprintf("Timeout after %d ms", i))
			f.kill(repo, "no such user")
			f.kill(repo, fmt.Sprintf("Timeout after %d.5 ms", i))
		}
		var counted deadCount
		for _, n := range nodes {
			counted = n.countDead("")
			g := counted.Groups
			testkit.Prints(t, "the count", "9 2 6 rejected Timeout after # ms 3 no such user", counted.Count, len(g), g[0].Count, g[0].Reason, g[0].Pattern, g[1].Count, g[1].Pattern)
			for query, want := range map[string]int{
				"error_group=" + g[0].ID: 6, "error_text=TIMEOUT+after+1": 2, "error_text=user&repo=" + repos[1]: 1, "error_text=user&reason=poison": 0,
				"since=2100-01-01T00:00:00Z": 0, "until=2100-01-01T00:00:00Z": 9,
			} {
				testkit.Prints(t, query, fmt.Sprint(want, want), n.countDead(query).Count, len(n.deadErrors(query)))
			}
			n.getRefused("/v1/groups/ci/dead/count?error_group=timeout", http.StatusBadRequest, "error_text")
			n.getRefused("/v1/groups/ci/dead/count?cursor=7.", http.StatusBadRequest, "cursor")
			n.getRefused("/v1/groups/typo/dead/count", http.StatusNotFound, "no such group")
		}

		f.kill(repos[0], "Timeout after 99 ms")
		timeouts := fmt.Sprintf(`{"error_group":%q,"until":%q}`, counted.Groups[0].ID, counted.Until)
		testkit.Equal(t, "redriven", nodes[1].postOK("/v1/groups/ci/dead/redrive", timeouts)["redriven"], any("6"))
		for range 6 {
			f.settleNext(asDead)
		}
		testkit.Equal(t, "those that died again, redriven", nodes[2].postOK("/v1/groups/ci/dead/redrive", timeouts)["redriven"], any("0"))
		testkit.Equal(t, "discarded", nodes[2].postOK("/v1/groups/ci/dead/discard", `{"error_text":"timeout"}`)["discarded"], any("7"))
		testkit.Equal(t, "what is left", f.deadErrors(""), []string{"no such user", "no such user", "no such user"})
	})
}

func TestNamedDeadLetters(t *testing.T) {
	t.Parallel()
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"ci","max_batch":1}`)
		for _, name := range []string{"a1", "a2", "a3", "b1", "b2"} {
			f.kill(name[:1], name)
		}
		for body, want := range map[string]string{
			`{"letters":[],"reason":"rejected"}`:                         "is empty",
			`{"error_text":"","reason":"rejected"}`:                      "is empty",
			`{"letters":[{"repo_id":"a","sequence":1},{"repo_id":"a"}]}`: "letters[1]",
			`{"letters":[{"sequence":1}]}`:                               "letters[0]",
			`{"letters":[{"repo_id":"a","sequence":1}],"repo_id":"b"}`:   "cannot be combined",

			// The prefix + marks a request with newer filters. If they are missing, an older node has dropped them. The request must then fail.
			`{"reason":"+"}`:         "must be attempts",
			`{"reason":"+rejected"}`: "must be attempts",
		} {
			f.postRefused("/v1/groups/ci/dead/discard", body, http.StatusBadRequest, want)
		}
		testkit.Equal(t, "discarded", f.postOK("/v1/groups/ci/dead/discard", `{"letters":[{"repo_id":"b","sequence":2},{"repo_id":"b","sequence":9}]}`),
			map[string]any{"discarded": "1", "cursor": ""})
		f.postOK("/v1/groups/ci/dead/redrive", `{"letters":[{"repo_id":"a","sequence":3},{"repo_id":"a","sequence":1},{"repo_id":"b","sequence":1}],"error_text":"a"}`)
		testkit.Equal(t, "what is left", f.deadErrors(""), []string{"a2", "b1"})
		testkit.Equal(t, "the redriven packets", f.lane("repo=a&group=ci&from=4").show("sequence", "first_sequence"), "4 1, 5 3")
	})
}

// A count of dead letters has an end time from another node's clock, which may be ahead. The leader must wait until that time.
// Otherwise a discard with the same end time would remove dead letters that were not counted.
func TestCountWaitsUntilTheLeadersClockHasPassedItsEnd(t *testing.T) {
	t.Parallel()
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"ci"}`)
		endingIn := func(d time.Duration) deadCount {
			return f.countDead(fmt.Sprint("cursor=0.@", time.Now().Add(d).UnixMilli()))
		}
		counted := endingIn(300 * time.Millisecond)
		f.kill("r", "later")
		testkit.Equal(t, "discarded", f.postOK("/v1/groups/ci/dead/discard", fmt.Sprintf(`{"until":%q}`, counted.Until))["discarded"], any("0"))
		testkit.Equal(t, "partitions whose clock is far behind", endingIn(time.Hour).Unanswered, []int{0})
	})
}

func TestCountAndSearchNameThePartitionsThatAreAway(t *testing.T) {
	t.Parallel()
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"ci"}`)
		for p := range f.relay.Partitions() {
			f.kill(f.repoIn(repository.PartitionID(p)), "why")
		}
		gone := nodes[1+slices.IndexFunc(nodes[1:], func(n *fixture) bool { return len(n.led()) > 0 })]
		var away []int
		for _, p := range gone.led() {
			away = append(away, int(p.ID()))
		}
		gone.shutDown()
		count, unanswered := 0, []int(nil)
		for step := f.countDead(""); ; step = f.countDead("cursor=" + step.Cursor) {
			count, unanswered = count+testkit.Must(strconv.Atoi(step.Count)), append(unanswered, step.Unanswered...)
			if step.Cursor == "" {
				break
			}
		}
		testkit.Prints(t, "the count, and its missing partitions", fmt.Sprint(3-len(away), away), count, unanswered)
		found := answerTo[struct {
			Repos      []any
			Unanswered []int
		}](f, request{route: "GET /v1/search/repos"})
		testkit.Prints(t, "the matches, and their missing partitions", fmt.Sprint(3-len(away), away), len(found.Repos), found.Unanswered)
	}, withOneCopy)
}
