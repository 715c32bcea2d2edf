package whole

import (
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/protocol/apikey"
)

// settleInCrowd gives a namespace more waiting workers than its limits admit. The worker that has a packet must still
// be able to end its lease, at the first try. Its key is no administrator's, whose calls would be counted apart.
func settleInCrowd(e *script) {
	u, rng, began := e.w.u, e.w.rng, time.Now()
	s := &shift{books: &books{name: e.group}, kind: standardQueue}
	d := pick[door](rng, httpDoor{e.group}, grpcDoor{e.group}, sqsDoor{s}, mcpDoor{e.group})
	(&sqsClient{e.w, &queueLedger{name: e.group}}).createQueue() // a queue is a group for the other doors too
	ctx, stop := context.WithTimeout(context.Background(), episodeTime)
	var crowd sync.WaitGroup
	defer crowd.Wait()
	defer stop()
	_ = sqsDoor{s}.send(ctx, e.w, &bookedPacket{key: "p", size: 20}) // the pull shows the outcome
	worker := e.w.account
	if worker.key != "" {
		worker.key = apikey.New()
		e.post("/v1/keys/worker/put", map[string]any{"allow": []string{"work"}, "groups": []string{e.group}, "secret": worker.key})
	}
	e.w = e.w.as(worker)
	list, _ := d.pull(ctx, e.w, 1, longestPoll)
	if e.requireIfCalm(began, len(list) == 1, "no packet through %s", d); e.ended {
		return
	}
	limit, how := pick(rng, "requests", "connections"), pick(rng, d.endings()...)
	if d == (mcpDoor{e.group}) {
		limit = "requests" // docs/reference/known-limits.md
	}
	e.w.as(u.cluster.secrets.root).request("POST", "/v1/namespaces/"+e.w.account.namespace, map[string]any{"limits": map[string]int{limit: 2}}, &struct{}{})
	for range 4 {
		w := u.newJSONClient(rand.New(rand.NewPCG(rng.Uint64(), 0))).as(e.w.account)
		crowd.Go(func() { _, _ = d.pull(ctx, w, 1, 20*time.Second) })
		sleep(time.Second)
	}
	_, err := httpDoor{e.group}.pull(ctx, e.w, 1, 0)
	e.requireIfCalm(began, err != nil, "a pull passes the limit on %s", limit)
	err = d.end(ctx, e.w, &list[0], how)
	e.requireIfCalm(began, err == nil, "at the limit on %s, a packet cannot be %s through %s: %v", limit, how, d, err)
}

// leaveGroup stops a group's worker, and then loses the node that served it. With --unused-groups, the group must stay for
// the whole time after its last use, and must be deleted in the end.
func leaveGroup(e *script) {
	const unusedTime = 30 * time.Second
	u := e.w.u
	for _, m := range u.cluster.machines {
		m.unusedGroups = unusedTime
		m.restart()
	}
	u.awaitCalm()
	e.post("/v1/groups", map[string]any{"name": e.group})
	for _, f := range []fault{pick(e.w.rng, powerLoss, orderlyRestart, suspension, movedLeaders), "removal"} {
		m := u.leader()
		e.w = e.w.at(m)
		for end := time.Now().Add(unusedTime); time.Now().Before(end) && !e.ended; {
			e.pullFrom(e.group, 1, longestPoll)
		}
		others := slices.DeleteFunc(slices.Clone(u.cluster.machines), func(x *machine) bool { return x == m })
		used := time.Now()
		if e.w = e.w.at(others[0]); f == "removal" {
			u.drain(m, false)
			m.stop()
			u.cluster.machines = others
			e.w.as(u.cluster.secrets.root).request("DELETE", "/v1/nodes/"+m.name, nil, &struct{}{})
		} else {
			u.injectFault(e.w.rng, f, m)
		}
		sleep(time.Until(used.Add(unusedTime - 2*longestPoll)))
		e.require(e.hasGroup() || time.Since(used) > unusedTime, "after a %s, the group is deleted %v after its last use", f, time.Since(used))
		if f != "removal" {
			u.awaitCalm()
			e.do("POST", "/v1/groups", map[string]any{"name": e.group}, &struct{}{}, http.StatusBadRequest)
		}
	}
	sleep(2 * unusedTime)
	e.require(!e.hasGroup(), "the unused group stays")
}

func (e *script) hasGroup() bool {
	return e.do("GET", "/v1/groups/"+e.group, nil, &struct{}{}, http.StatusNotFound) == http.StatusOK
}
