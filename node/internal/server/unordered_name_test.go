package server_test

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func (h keyHolder) publishUnordered(name, id string) string {
	h.t.Helper()
	return h.publishFields(`"repo_id":"` + name + `","unordered":true,"packet_id":"` + id + `"`).GetRepoId()
}

// deadRepos lists the repository of each dead letter that a name selects, in pages of three.
func (h keyHolder) deadRepos(name string) (repos []string) {
	h.t.Helper()
	for page, more := (&waystationv1.ListDeadLettersResponse{}), true; more; more = page.GetCursor() != "" {
		h.must("ListDeadLetters", `{"group":"ci","limit":3,"repo_id":"`+name+`","cursor":"`+page.GetCursor()+`"}`, page)
		for _, d := range page.GetDead() {
			repos = append(repos, d.GetRepoId())
		}
	}
	return slices.Sorted(slices.Values(repos))
}

func TestSendersNameSelectsItsDeadLettersAndNoOthers(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		own := []string{h.publishFields(`"repo_id":"q"`).GetRepoId()}
		for i := range 12 {
			own = append(own, h.publishUnordered("q", fmt.Sprint(i)))
		}
		others := []string{h.publishUnordered("q2", "0"), h.publishUnordered("r", "0"), h.publishFields(`"repo_id":"q~unordered-by-hand"`).GetRepoId()}
		failAll := func(n int) {
			for range n {
				h.settleWith("ci", h.pullOne("ci"), `"outcome":"DEAD"`)
			}
		}
		failAll(len(own) + len(others))
		testkit.Equal(t, "listed", h.deadRepos("q"), slices.Sorted(slices.Values(own)))

		var redriven waystationv1.RedriveDeadLettersResponse
		h.must("RedriveDeadLetters", `{"group":"ci","repo_id":"q"}`, &redriven)
		testkit.Equal(t, "redriven", redriven.GetRedriven(), 13)
		var repo waystationv1.GetRepositoryResponse
		h.must("GetRepository", `{"repo_id":"q","unordered":true}`, &repo)
		testkit.Prints(t, "all and unordered packets that wait", "13 12", repo.GetGroups()[0].GetWaiting(), repo.GetGroups()[0].GetUnordered().GetWaiting())
		h.want("GET /v1/repos/q?unordered=true", "", codes.OK, `"unordered":{"waiting":"12"`)
		failAll(len(own))

		var discarded waystationv1.DiscardDeadLettersResponse
		h.must("DiscardDeadLetters", `{"group":"ci","repo_id":"q","sequence":2}`, &discarded)
		testkit.Equal(t, "discarded by sequence", discarded.GetDiscarded(), 1)
		h.want("DiscardDeadLetters", `{"group":"ci","all":true,"cursor":"u0."}`, codes.InvalidArgument, "cursor")
		var counted waystationv1.CountDeadLettersResponse
		total := uint64(0)
		for more := true; more; more = counted.GetCursor() != "" {
			h.must("CountDeadLetters", `{"group":"ci","repo_id":"q","cursor":"`+counted.GetCursor()+`"}`, &counted)
			total += counted.GetCount()
		}
		h.must("DiscardDeadLetters", `{"group":"ci","repo_id":"q"}`, &discarded)
		testkit.Prints(t, "counted and discarded by name", "12 12", total, discarded.GetDiscarded())
		testkit.Equal(t, "left", h.deadRepos(""), slices.Sorted(slices.Values(others)))
	})
}

func TestSendersNameDescribesAndRetriesItsPackets(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		for i, name := range []string{"q2", "q", "q", "q", "q", "q", "q"} {
			h.publishUnordered(name, fmt.Sprint(i))
			h.settleWith("ci", h.pullOne("ci"), `"outcome":"RETRY","retry_after_ms":3600000,"error":"busy"`)
		}
		var all, oldest waystationv1.GetRepositoryResponse
		h.must("GetRepository", `{"repo_id":"q"}`, &all)
		h.must("GetRepository", `{"repo_id":"`+wire.UnorderedRepo("q", "1")+`"}`, &oldest)
		g := all.GetGroups()[0]
		testkit.Prints(t, "backlog, waiting, reason and oldest", "6 6 backoff "+oldest.GetRepoId(), all.GetBacklog(), g.GetWaiting(), g.GetStatus().GetReason(), g.GetUnordered().GetOldestRepoId())
		testkit.Equal(t, "the reason's text", g.GetUnordered().GetStatus().GetText(), oldest.GetGroups()[0].GetStatus().GetText())
		h.want("ReadLane", `{"repo_id":"q"}`, codes.NotFound, "no ordered packets", "q~unordered-")

		var ended waystationv1.RetryNowResponse
		h.must("RetryNow", `{"group":"ci","repo_id":"q"}`, &ended)
		testkit.Equal(t, "back-offs that ended", ended.GetBackoffs(), 6)
		h.want("GetRepository", `{"repo_id":"q2"}`, codes.OK, "backoff")
		h.want("GetPosition", `{"group":"ci","repo_id":"q"}`, codes.OK, "queued")
	})
}

func TestFailedAttemptsAreCountedApartFromFinishedPackets(t *testing.T) {
	t.Parallel()
	h := keyHolder{t: t, n: start(t, dataDir(t))}
	h.must("CreateGroup", `{"name":"ci"}`, nil)
	for i, outcome := range []string{`"RETRY","retry_after_ms":3600000`, `"DEAD"`, `"DONE"`} {
		h.publishUnordered("q", fmt.Sprint(i))
		h.settleWith("ci", h.pullOne("ci"), `"outcome":`+outcome)
	}
	h.publishUnordered("q", "abandoned")
	h.must("Pull", `{"group":"ci","wait_ms":30000,"lease_ms":1000}`, nil)
	attempts := func(outcome string) string {
		return fmt.Sprint(h.n.metric(`waystation_actors_attempts_total{group="ci",namespace="default",outcome="` + outcome + `"}`))
	}
	await(t, "the lease to expire", func() bool { return attempts("expired") == "1" })
	testkit.Prints(t, "done and failed", "1 2", attempts("done"), attempts("failed"))
}
