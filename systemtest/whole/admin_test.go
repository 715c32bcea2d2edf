package whole

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/client"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// createGroups creates one group for each order policy. It also creates stepsGroup and the shared limit.
func (u *randomUser) createGroups() {
	w := u.newJSONClient(u.random)
	for _, policy := range []string{"skip", "block", "park"} {
		g := u.newGroupLedger("g-" + policy)
		g.since, g.plain = time.Time{}, u.brisk && policy != "block" // a plain group has no limits, so that its leases can grow
		g.settings.everParked = policy == "park"
		w.request("POST", "/v1/groups", map[string]any{"name": g.name, "order_policy": policy}, &struct{}{}, http.StatusConflict, http.StatusBadRequest)
		u.groups = append(u.groups, g)
	}
	w.request("POST", "/v1/groups", map[string]any{"name": stepsGroup, "kinds": []string{stepKind}}, &struct{}{})
	w.request("POST", "/v1/limits", map[string]any{"name": sharedLimit}, &struct{}{}, http.StatusBadRequest)
}

// adminLoop reads status routes, changes group settings, cancels packets, and redrives or discards dead letters.
func (u *randomUser) adminLoop(rng *rand.Rand) {
	w := u.newJSONClient(rng)
	c, _, err := u.dial()
	if err != nil {
		u.checkError("dial", err)
		return
	}
	defer c.Close()
	for u.pause(rng, 20*time.Second) {
		g := pick(rng, u.groups...)
		u.checkNotBlockedByCost(c, pick(rng, u.repos...))
		switch rng.IntN(10) {
		case 8, 9:
			u.expedite(w, g)
		case 0, 1:
			u.redrive(rng, c, u.randomQuery(rng, g), g)
		case 2:
			u.discard(c, u.randomQuery(rng, g), g)
		case 3:
			w.request("POST", "/v1/groups/"+g.name, u.randomSettings(rng, g), &struct{}{})
		case 4, 5:
			u.cancel(rng, c, g)
		default:
			u.readEverything(w, g)
		}
	}
}

// temporaryGroupLoop repeatedly creates a group under the same name, works for it, and deletes it.
func (u *randomUser) temporaryGroupLoop(rng *rand.Rand) {
	w := u.newJSONClient(rng)
	for u.pause(rng, 30*time.Second) {
		g := u.newGroupLedger("g-visit")
		g.temporary = true
		w.request("POST", "/v1/groups", map[string]any{"name": g.name, "start": pick(rng, "latest", "earliest")}, &struct{}{}, http.StatusConflict, http.StatusBadRequest)
		w.setSharing(g, chance(rng, 2))
		v := &worker{u: u, g: g, name: "visitor", rng: rand.New(rand.NewPCG(rng.Uint64(), 0))}
		c, _, err := u.dial(client.WithObserver(v.observer()))
		if err != nil {
			u.checkError("dial", err)
			continue
		}
		ctx, stop := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- v.work(ctx, c, client.WithWorkerName(v.name)) }()
		u.pause(rng, 30*time.Second)
		stop()
		u.awaitWorker(v, ended)
		c.Close()
		g.sharing.change(false, func() { w.request("DELETE", "/v1/groups/"+g.name, nil, &struct{}{}, http.StatusNotFound) })
		u.deletedGroups = append(u.deletedGroups, g)
	}
}

// randomSettings returns a random change to a group's settings.
func (u *randomUser) randomSettings(rng *rand.Rand, g *groupLedger) map[string]any {
	u.ledger.mu.Lock()
	defer u.ledger.mu.Unlock()
	choices := 7
	if g.plain { // featureLoop sets the tenants of the other groups
		choices = 9
	}
	switch rng.IntN(choices) {
	case 7:
		return map[string]any{"fair_by": pick(rng, "", "owner", "meta:branch")}
	case 8:
		return map[string]any{"fair_by": "meta:branch", "tenant_weight": map[string]int{"main": pick(rng, 0, 3, 1000)}}
	case 5, 6:
		policy := pick(rng, "skip", "block", "park")
		g.settings.everParked = g.settings.everParked || policy == "park"
		return map[string]any{"order_policy": policy}
	case 0:
		return map[string]any{"max_attempts": pick(rng, 1, 2, 5, 10, 11)}
	case 1:
		return map[string]any{"max_batch": pick(rng, 1, 2, 32, 1024)}
	case 2:
		lease := pick(rng, time.Second, 5*time.Second, 30*time.Second)
		g.settings.longestLease = max(g.settings.longestLease, lease)
		return map[string]any{"lease": lease.String()}
	case 3:
		return map[string]any{"strategy": pick(rng, "least-loaded", "round-robin", "random", "weighted", "sticky")}
	default:
		g.settings.everHadTTL = true
		return map[string]any{"time_to_live": pick(rng, "0s", "1m", "10m")}
	}
}

// expedite promotes a repository, or ends waits. The ledger then checks that no guarantee is broken, except the ended delays.
func (u *randomUser) expedite(w *jsonClient, g *groupLedger) {
	repo, path := pick(w.rng, u.repos...), "/v1/groups/"+g.name
	var got struct {
		Promoted bool
		Backoffs uint64 `json:",string"`
		Delays   uint64 `json:",string"`
	}
	switch w.rng.IntN(3) {
	case 0:
		w.request("POST", path+"/promote", map[string]any{"repo_id": repo}, &got)
	case 1:
		w.request("POST", path+"/retry", map[string]any{"all": true, "backoff_only": true}, &got)
	default:
		g.mu.Lock()
		g.retriedUntil[repo] = time.Now().Add(callTimeout)
		g.mu.Unlock()
		w.request("POST", path+"/retry", map[string]any{"repo_id": repo}, &got)
	}
	u.countIf(got.Promoted, "promoted")
	u.countIf(got.Backoffs+got.Delays > 0, "wait ended")
}

// randomQuery returns a random filter for dead letters.
func (u *randomUser) randomQuery(rng *rand.Rand, g *groupLedger) client.DeadLetterQuery {
	q := client.DeadLetterQuery{Group: g.name}
	if chance(rng, 2) {
		q.RepoID = pick(rng, u.repos...)
		if chance(rng, 3) {
			q.Sequence = u.ledger.randomSequence(rng, q.RepoID)
		}
	}
	if chance(rng, 3) {
		q.Reason = pick(rng, "attempts", "expired", "rejected", "poison", "parked")
	}
	if chance(rng, 4) {
		q.Since = time.Now().Add(-time.Duration(rng.Int64N(int64(10 * time.Minute))))
	}
	if chance(rng, 4) {
		q.Until = time.Now().Add(-time.Duration(rng.Int64N(int64(10 * time.Minute))))
		if q.Until.Before(q.Since) {
			q.Since, q.Until = q.Until, q.Since
		}
	}
	if chance(rng, 4) {
		q.Limit = pick(rng, 1, 2, 1000)
	}
	return q
}

func (u *randomUser) redrive(rng *rand.Rand, c *client.Client, q client.DeadLetterQuery, g *groupLedger) {
	g.mu.Lock()
	g.redriven = true
	g.mu.Unlock()
	rate := pick(rng, 0, 0, 10)
	if rate > 0 && q.Limit == 0 { // limit the count, because at this rate thousands of dead letters would exceed callTimeout
		q.Limit = 1000
	}
	_ = u.withTimeout(fmt.Sprintf("redrive %+v", q), func(ctx context.Context) error {
		_, _, err := c.RedriveDeadLetters(ctx, q, rate)
		u.checkError(fmt.Sprintf("redrive %+v", q), err)
		return err
	})
}

func (u *randomUser) discard(c *client.Client, q client.DeadLetterQuery, g *groupLedger) {
	q.All = true
	g.mu.Lock()
	g.discards = append(g.discards, q)
	g.mu.Unlock()
	_ = u.withTimeout(fmt.Sprintf("discard %+v", q), func(ctx context.Context) error {
		_, _, err := c.DiscardDeadLetters(ctx, q)
		u.checkError(fmt.Sprintf("discard %+v", q), err)
		return err
	})
}

// readEverything requests the status routes. It checks only that they answer.
func (u *randomUser) readEverything(w *jsonClient, g *groupLedger) {
	repo := pick(w.rng, u.repos...)
	for _, path := range []string{
		"/v1/cluster", "/v1/limits", "/v1/groups", "/v1/groups/" + g.name, "/v1/workers", "/v1/groups/" + g.name + "/workers", "/v1/groups/" + g.name + "/activity",
		"/v1/groups/" + g.name + "/dead?limit=1000", "/v1/repos/" + repo, "/v1/repos/" + repo + "/packets?limit=10", "/v1/repos/" + repo + "/packets/1?by=sequence",
	} {
		w.request("GET", path, nil, &struct{}{}, http.StatusNotFound)
	}
}

// moveLeaders drains a node so that it gives up its leaderships, and then cancels the drain.
func (u *randomUser) moveLeaders(rng *rand.Rand, m *machine) {
	if len(u.cluster.machines) == 1 {
		return
	}
	u.drain(m, false)
	sleep(time.Duration(rng.Int64N(int64(20 * time.Second))))
	u.drain(m, true)
}

// drain drains a node or, with undo, cancels the drain.
func (u *randomUser) drain(m *machine, undo bool) {
	u.callAsRoot(fmt.Sprintf("drain %s, undo: %v", m.name, undo), func(ctx context.Context, api waystationv1.WaystationClient) error {
		_, err := api.DrainNode(ctx, &waystationv1.DrainNodeRequest{Node: m.name, Undo: undo})
		return err
	})
}

// callAsRoot repeats a gRPC call on one node after another. It reports a violation unless the call succeeds in time.
func (u *randomUser) callAsRoot(what string, call func(context.Context, waystationv1.WaystationClient) error) {
	err := u.withTimeout(what, func(ctx context.Context) (err error) {
		for try := 0; ; try++ {
			err = u.callAt(ctx, u.cluster.machines[try%len(u.cluster.machines)], u.cluster.secrets.root, call)
			if err == nil || ctx.Err() != nil {
				return err
			}
			sleep(time.Second)
		}
	})
	if err != nil {
		u.violate("%s: %v", what, err)
	}
}

// callAt makes a gRPC call on a new connection to one node.
func (u *randomUser) callAt(ctx context.Context, m *machine, a account, call func(context.Context, waystationv1.WaystationClient) error) error {
	dial := u.cluster.net.card(clientHost).dial
	conn, err := grpc.NewClient("passthrough:///"+m.addr(grpcPort), grpc.WithTransportCredentials(u.cluster.secrets.transport()),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return dial(ctx, "tcp", addr) }))
	if err != nil {
		return err
	}
	return errors.Join(call(a.signCall(ctx), waystationv1.NewWaystationClient(conn)), conn.Close())
}
