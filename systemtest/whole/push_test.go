package whole

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// The pusher is a simulated user who mixes all features in one group. It is alone in its namespace, so it can
// predict exact outcomes: which packet is superseded, which is a duplicate, and how much of a limit is left. The
// ledger cannot predict these, because its clients run concurrently. This file has the pusher's sender and
// administrator. pushwork_test.go has its worker.

const (
	pushDedupWindow = time.Minute
	pushResultTTL   = 20 * time.Second
	// The constant questions is the repository name for all unordered packets. Reusing the name tests that the same name and id can
	// be sent again after the cluster has deleted all records of the earlier packet.
	questions = "questions"
)

// pusher holds the state that is kept between episodes.
type pusher struct {
	c        *client.Client
	keys     map[packetKey]bool // the keys of all packets that have a receipt
	erasable []erasable
}

// pushEpisode is a series of random operations on one group.
type pushEpisode struct {
	script
	*pusher
	policy string
	newest newest
	byKind bool
	lanes  []*pushLane // lanes[0] belongs to the ordered repository
	sought bool
	copies uint64

	lease         *client.Delivery
	rate, budget  allowance
	held, resumed bool
}

// pushLoop runs one series of random operations after another, each on a new group and a new repository.
func (u *randomUser) pushLoop(rng *rand.Rand, a account) {
	w := u.newJSONClient(rng).as(a)
	defer w.deleteNamespace()
	c, _, err := u.dialTo(u.cluster.addresses(), a)
	if err != nil {
		u.checkError("dial", err)
		return
	}
	defer c.Close()
	p, broken := &pusher{c: c, keys: map[packetKey]bool{}}, map[string]bool{}
	keep := func(d string) {
		w.as(u.cluster.secrets.root).request("POST", "/v1/namespaces/"+a.namespace, map[string]any{"keep": d}, &struct{}{})
	}
	for n := 0; u.ctx.Err() == nil; n++ {
		e := &pushEpisode{script: newScript(w, fmt.Sprint("web", n), broken), pusher: p}
		e.deleteGroups()
		keep("0s") // keep no settled packets, so that the node forgets unordered repositories
		u.awaitCalm()
		keep("1d")
		e.run()
	}
}

func (e *pushEpisode) run() {
	rng := e.w.rng
	e.createGroup()
	operations := []func(){e.push, e.push, e.push, e.push, e.work, e.work, e.work, e.work, e.redrive}
	for range 1 + rng.IntN(5) { // add random extra operations, so that each episode has a different mix
		operations = append(operations, pick(rng, e.work, e.workOnce, e.ask, e.ask, e.copy, e.cancel, e.control, e.change, func() { e.w.u.pause(rng, 5*time.Second) }))
	}
	for n := pick(rng, 20, 50); n > 0 && !e.ended; n-- {
		pick(rng, operations...)()
	}
	if chance(rng, 6) {
		e.erase()
		return
	}
	e.workOff()
	if chance(rng, 8) {
		e.pushSteadily()
	} else if chance(rng, 4) && !e.w.u.oldRules.isOpen() {
		e.pushForLater()
	}
}

func (e *pushEpisode) createGroup() {
	rng := e.w.rng
	e.policy, e.newest, e.byKind = pick(rng, "skip", "block", "block", "park"), randomNewest(rng), chance(rng, 2)
	e.rate.limit, e.budget.limit = pick(rng, 0, 0, 3), pick(rng, 0, 0, 10)
	settings := map[string]any{
		"name": e.group, "order_policy": e.policy, "start": "latest", "repos": []string{e.repo, questions}, "max_attempts": 1, "max_batch": 1,
		"backoff_base": "1ms", "backoff_max": "1ms", "result_ttl": pushResultTTL.String(), "max_in_flight": pick(rng, 0, 0, 1, 2),
	}
	if e.byKind {
		settings["kinds"] = []string{"build", stepKind}
	}
	maps.Copy(settings, e.newest.settings())
	maps.Copy(settings, e.limitSettings())
	e.note("create %v", settings)
	e.do("POST", "/v1/groups", settings, &struct{}{})
	e.w.u.awaitCalm()
	e.lane(e.repo)
	e.separate()
}

func (e *pushEpisode) count(happened bool, effect string) {
	e.w.u.countIf(happened && !e.ended, effect)
}

func (e *pushEpisode) lane(repo string) *pushLane {
	for _, l := range e.lanes {
		if l.repo == repo {
			return l
		}
	}
	e.lanes = append(e.lanes, &pushLane{controlModel{policy: e.policy}, repo, map[string]*controlledPacket{}})
	return e.lanes[len(e.lanes)-1]
}

// newPacket returns a packet with unique content.
func (e *pushEpisode) newPacket(branch string) client.Packet {
	secret := newSecret(e.w.rng)
	return client.Packet{
		RepoID: e.repo, PacketID: fmt.Sprint("p", len(e.history)), Kind: "build", Cost: pick[uint32](e.w.rng, 0, 4),
		Content: []byte(secret), Metadata: map[string]string{"Branch": branch, "base": secret},
	}
}

// byContent sets IDByContent on a packet. It picks the content from a few fixed values, so that duplicates occur.
func (e *pushEpisode) byContent(s *client.Packet) {
	s.PacketID, s.IDByContent, s.Content, s.Metadata = "", true, []byte(pick(e.w.rng, "A", "B")), map[string]string{"branch": "main"}
}

func (e *pushEpisode) push() {
	s := e.newPacket(pick(e.w.rng, "main", "main", "main", "fix", "fix", ""))
	if chance(e.w.rng, 3) {
		e.byContent(&s)
	} else if chance(e.w.rng, 6) {
		s.Kind = "note"
	}
	e.send(s, age{})
}

// ask sends an unordered packet.
func (e *pushEpisode) ask() {
	s := e.newPacket("")
	s.FirstWins = true // the few ids return with other contents
	if s.RepoID, s.Unordered, s.PacketID = questions, true, fmt.Sprint("q", e.w.rng.IntN(10)); chance(e.w.rng, 3) {
		e.byContent(&s)
		s.Metadata["base"] = e.repo
	}
	e.send(s, age{})
}

// copy sends a packet as a mirror or `dead import` does. The mirrored packets share one id, but have different sequences at their source.
func (e *pushEpisode) copy() {
	s := e.newPacket("main")
	if chance(e.w.rng, 2) {
		s.Root = wire.UnknownRoot
		e.send(s, age{source: "import"})
		return
	}
	e.copies++
	s.PacketID, s.Origin = "copy", wire.FormatPlace("source", e.copies)
	e.send(s, age{"source", e.copies})
	e.count(e.copies > 1, "copy under a known id")
}

// publish sends a packet, either with the Go client or as an HTTP request that has the packet's fields in its headers.
func (e *pushEpisode) publish(s *client.Packet) (r client.Receipt) {
	if s.Origin+s.Root == "" && chance(e.w.rng, 2) {
		var got struct {
			jsonReceipt
			RepoID   string `json:"repo_id"`
			PacketID string `json:"packet_id"`
		}
		e.doRaw("POST", "/v1/repos/"+s.RepoID+"/packets", s.Content, headersOf(s), &got)
		s.Metadata = lowerCased(s.Metadata)
		return client.Receipt{RepoID: got.RepoID, PacketID: got.PacketID, Sequence: got.Sequence, Duplicate: got.Duplicate}
	}
	from := time.Now()
	e.call(func(ctx context.Context) (err error) {
		r, err = e.c.Publish(ctx, s)
		return err
	})
	e.ended = e.ended || r.Duplicate && !e.w.u.calm(from, time.Now()) // during a fault, the client's own resend may have caused the duplicate
	return r
}

// call runs one request with the Go client. If the request fails or times out, it ends the current series of operations.
func (e *pushEpisode) call(f func(context.Context) error) {
	ctx, cancel := context.WithDeadline(context.Background(), e.end)
	defer cancel()
	if !e.ended {
		err := f(ctx)
		if e.ended = e.ended || err != nil || ctx.Err() != nil; ctx.Err() == nil {
			e.w.u.checkError(e.group, err)
		}
	}
}

// send publishes a packet, and checks that it is reported as a duplicate only when it should be. The age is zero unless the packet is a copy.
func (e *pushEpisode) send(s client.Packet, a age) {
	forgotten := s.Unordered && !s.IDByContent && e.isForgotten(wire.UnorderedRepo(s.RepoID, s.PacketID))
	from := time.Now()
	r := e.publish(&s)
	if e.ended {
		return
	}
	e.note("send %.24s #%d (%s %.4s %q %v, duplicate: %v)", r.RepoID, r.Sequence, s.Kind, s.Content, newest{by: byBranch}.valueOf(&s), a, r.Duplicate)
	l := e.lane(r.RepoID)
	may, must := s.Unordered && !s.IDByContent && !forgotten, false // an earlier episode may have used the id
	if known := l.byID[r.PacketID]; known != nil && s.Origin == "" {
		if must = time.Since(known.acceptedAt) < pushDedupWindow-logTimeUnit; s.IDByContent {
			may, must = l.reuse(known, e.newest, from, time.Now())
			e.count(r.Duplicate, "id by content: reused")
			e.count(!may, "id by content: renewed")
			e.require(may || !r.Duplicate, "the same content is a duplicate of #%d, which has no result to give or was followed", known.seq)
		}
		e.require(!r.Duplicate || r.Sequence == known.seq, "the id's latest packet is #%d", known.seq)
	}
	e.require(may || !r.Duplicate, "a new packet is dropped as a duplicate")
	e.require(!must || r.Duplicate, "a duplicate is accepted")
	if r.Duplicate {
		return
	}
	if s.Unordered && (l.head == 0 || forgotten) {
		l.head = r.Sequence - 1
	}
	e.require(r.Sequence == l.head+1, "the last sequence was %d", l.head)
	l.byID[r.PacketID] = e.accept(l, s, a, from)
	e.count(forgotten, "unordered: forgotten and used again")
	e.supersede()
}

// isForgotten reports whether the node has forgotten a repository. It returns false if the repository has never had a packet.
func (e *pushEpisode) isForgotten(repo string) bool {
	for key := range e.keys {
		if key.repo == repo {
			return e.do("GET", "/v1/repos/"+repo, nil, &struct{}{}, http.StatusNotFound) == http.StatusNotFound
		}
	}
	return false
}

// accept adds a packet to the model. It returns nil if the group's filter excludes the packet.
func (e *pushEpisode) accept(l *pushLane, s client.Packet, a age, at time.Time) *controlledPacket {
	key := packetKey{l.repo, l.head + 1}
	e.require(!e.keys[key], "two packets have the key %v", key)
	if e.keys[key] = true; !s.IDByContent {
		e.erasable = append(e.erasable, erasable{key, s})
	}
	if e.byKind && s.Kind == "note" {
		l.head++
		return nil
	}
	p := l.accept(at)
	p.send, p.age = s, cmp.Or(a, age{seq: p.seq})
	return p
}

// supersede checks that the cluster has replaced every packet for which the model has a newer one. A packet that
// was wrongly replaced is detected later, when the worker does not get it.
func (e *pushEpisode) supersede() {
	for _, l := range e.lanes {
		leased, blocked := l.leased, l.blocked
		for p, successors := range l.supersede(e.newest) {
			r := &client.PacketResult{}
			e.call(func(ctx context.Context) (err error) {
				r, err = e.c.Result(ctx, l.repo, p.seq, e.group)
				return err
			})
			if e.ended {
				return
			}
			at := slices.IndexFunc(successors, func(q *controlledPacket) bool { return q.seq == r.SupersededBy })
			e.require(at >= 0 || p.returned && r.State != client.ResultSuperseded, "the outdated #%d is %s (successor %d)", p.seq, r.State, r.SupersededBy)
			p.successor = successors[max(at, 0)]
			e.count(true, "superseded")
			e.count(p.send.Kind == stepKind, "superseded: next step")
			e.count(e.newest.by == byBranch && p.send.Metadata["branch"] != "", "superseded: lower-cased name")
		}
		e.count(leased && !l.leased, "superseded: in flight")
		e.count(blocked && !l.blocked, "superseded: blocking")
	}
}

func (e *pushEpisode) change() { e.setNewest(randomNewest(e.w.rng)) }

func (e *pushEpisode) setNewest(n newest) {
	e.note("set %+v", n)
	e.do("POST", "/v1/groups/"+e.group, n.settings(), &struct{}{})
	e.newest = n
	e.w.u.awaitCalm() // wait until the node has applied the new setting to the waiting packets
	e.supersede()
}

// cancel cancels a waiting packet, in this group or in all groups.
func (e *pushEpisode) cancel() {
	l := pick(e.w.rng, e.lanes[0], pick(e.w.rng, e.lanes...))
	if len(l.waiting) == 0 {
		return
	}
	p, where := pick(e.w.rng, l.waiting...).controlledPacket, pick(e.w.rng, "", "&group="+e.group)
	e.note("cancel %.24s #%d%s", l.repo, p.seq, where)
	e.do("DELETE", fmt.Sprintf("/v1/repos/%s/packets/%d?by=sequence%s", l.repo, p.seq, where), nil, &struct{}{})
	before := p.cancelled
	l.cancel(p)
	p.cancelled = before || where == "" // only a cancel in all groups is final; a seek undoes a cancel in one group
	e.count(true, "cancelled")
	e.supersede()
}

// The control method applies a random seek or purge to the group.
func (e *pushEpisode) control() {
	now, purges := e.separate(), chance(e.w.rng, 5)
	to := pick(e.w.rng, e.times...)
	if purges {
		var got struct{ Mark string }
		e.note("purge")
		e.do("POST", "/v1/groups/"+e.group+"/purge", nil, &got)
		e.do("POST", "/v1/groups/"+e.group+"/purge", map[string]any{"mark": got.Mark}, &got)
		e.count(true, "purge")
	} else {
		e.note("seek to time %d of %d", slices.Index(e.times, to), len(e.times)-1)
		e.do("POST", "/v1/groups/"+e.group+"/seek", map[string]any{"to": to.Format(time.RFC3339Nano)}, &struct{}{})
		e.count(true, "seek")
	}
	for _, l := range e.lanes {
		if purges {
			l.skipBefore(now, "purged")
			continue
		}
		l.seek(to)
		for _, q := range l.waiting {
			e.count(q.successor != nil, "superseded: brought back by a seek")
			q.returned, e.sought = true, true
		}
	}
	e.w.u.awaitCalm()
	e.supersede()
}

// redrive redrives or discards all dead letters.
func (e *pushEpisode) redrive() {
	action, want := pick(e.w.rng, "redrive", "redrive", "discard"), 0
	for _, l := range e.lanes {
		for _, q := range l.dead {
			q.returned, want = true, want+1
		}
		l.endDeadLetters(action == "redrive", time.Now())
	}
	var got struct{ Redriven, Discarded json.Number }
	e.note("%s %d", action, want)
	body := map[string]any{}
	if action == "discard" {
		body["all"] = true
	}
	e.do("POST", "/v1/groups/"+e.group+"/dead/"+action, body, &got)
	e.require(string(got.Redriven+got.Discarded) == fmt.Sprint(want), "the dead letters are %+v", got)
	e.count(want > 0 && action == "redrive", "redrive")
}
