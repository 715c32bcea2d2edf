package whole

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// This file simulates an operator who runs purges and seeks on a large group. Other operations follow before the purge or seek has
// reached all lanes. The operator is alone in its namespace and sends one request at a time. So controlModel can predict each
// answer from the rules in docs/guides/control.md.

const (
	// fillerRepos is the number of extra repositories that slow down a purge or seek. A purge or seek visits repositories in name
	// order. The extra repositories are in the same partition as the tested repository, and sort before it.
	fillerRepos = 3000
	// episodeTime limits one series of random operations (an episode). A lease has the same duration, so no lease expires during the series.
	episodeTime = 3 * time.Minute
)

// controlLoop runs one series of random operations after another, each on a new group and a new repository.
func (u *randomUser) controlLoop(rng *rand.Rand, a account) {
	w := u.newJSONClient(rng).as(a)
	defer w.deleteNamespace()
	nextName, broken := u.fillPartition(a), map[string]bool{}
	for nextName != nil && u.pause(rng, 15*time.Second) {
		e := &episode{script: newScript(w, nextName("r"), broken)}
		e.policy = pick(rng, "skip", "block", "block", "park", "block-unless-rejected")
		e.note("policy %s", e.policy)
		e.run()
	}
}

// fillPartition creates thousands of repositories in one partition, so that a purge or seek there takes a while.
// It returns a function that generates more repository names in that partition, or nil after an error.
func (u *randomUser) fillPartition(a account) (nextName func(prefix string) string) {
	c, _, err := u.dialTo(u.cluster.addresses(), a)
	if err == nil {
		defer c.Close()
		err = u.withTimeout("fill a partition", func(ctx context.Context) error {
			info, err := c.Cluster(ctx)
			n := 0
			nextName = func(prefix string) string {
				for n++; partition.ForHash(partition.HashString(info.HashSeed, fmt.Sprint(prefix, n)), len(info.Partitions)) != 0; {
					n++
				}
				return fmt.Sprint(prefix, n)
			}
			for i := 0; i < fillerRepos && err == nil; i++ {
				err = c.PublishAsync(ctx, &client.Packet{RepoID: nextName("filler-")}, func(client.Receipt, error) {})
			}
			if err != nil {
				return err
			}
			return c.Flush(ctx)
		})
	}
	if u.checkError("fill a partition", err); err != nil {
		return nil
	}
	return nextName
}

// episode is a series of random operations on one repository and one consumer group.
type episode struct {
	controlModel
	script
	lease     jsonDelivery
	mark      string // the mark that the last count has returned; it is kept until a purge uses it
	countedAt time.Time
}

func (e *episode) run() {
	// "f*" makes a purge or seek visit all the "filler-" repositories, while "!fi*" keeps their packets away from the group.
	settings := map[string]any{"name": e.group, "order_policy": e.policy, "start": "latest", "repos": []string{"f*", "!fi*", e.repo}}
	e.deleteGroups()
	e.do("POST", "/v1/groups", settings, &struct{}{})
	operations := []func(){e.send, e.send, e.work, e.work, e.work, e.redrive, e.control}
	for range e.w.rng.IntN(4) { // add random extra operations, so that each episode has a different mix
		operations = append(operations, pick(e.w.rng, e.work, e.redrive, e.control, e.other, e.other))
	}
	for n := pick(e.w.rng, 15, 15, 60); n > 0 && !e.ended; n-- {
		pick(e.w.rng, operations...)()
	}
	for !e.ended && (len(e.waiting) > 0 || len(e.dead) > 0) {
		if e.redrive(); e.lease.LeaseToken == 0 {
			e.pull()
		} else {
			e.settle("done")
		}
	}
	e.pull()
}

func (e *episode) send() {
	p := e.accept(time.Now())
	e.note("send %s", p.id)
	e.publish(p, false)
}

func (e *episode) publish(p *controlledPacket, duplicate bool) {
	var got struct {
		jsonReceipt
		Withdrawn string
	}
	e.do("POST", "/v1/repos/"+e.repo+"/packets", map[string]any{"packet_id": p.id}, &got)
	e.require(got.Sequence == p.seq && got.Duplicate == duplicate, "%s has the receipt %+v", p.id, got)
	state, reason, _ := e.outcome(p)
	cause, _, _ := strings.Cut(got.Withdrawn, ":")
	e.require((cause != "") == (state == "cancelled") && (reason == "" || p.mayName(cause, reason)), "the resend of %s (%s %s) has the receipt %+v", p.id, state, reason, got)
}

// work settles the leased packet. If no packet is leased, it pulls a packet.
func (e *episode) work() {
	if e.lease.LeaseToken != 0 {
		e.settle(pick(e.w.rng, "done", "dead"))
	} else if e.next() != nil {
		e.pull()
	}
}

func (e *episode) pull() {
	var got struct{ Deliveries []jsonDelivery }
	pull := func(waitMs int) {
		e.do("POST", "/v1/groups/"+e.group+"/pull", map[string]any{"max": 1, "wait_ms": waitMs, "lease_ms": episodeTime.Milliseconds(), "worker": "operator"}, &got)
	}
	want := e.next()
	if want == nil {
		pull(100)
		e.require(len(got.Deliveries) == 0, "nothing waits, and %+v is delivered", got.Deliveries)
		return
	}
	for try := 0; try < 6 && len(got.Deliveries) == 0 && !e.ended; try++ { // retry, because a pull may return nothing during a fault
		pull(15_000)
	}
	e.require(len(got.Deliveries) == 1, "%s is never delivered", want)
	if !e.ended {
		e.lease, e.leased = got.Deliveries[0], true
		e.require(e.lease.Sequence == want.seq && e.lease.PacketID == want.id, "%s #%d is delivered instead of %s", e.lease.PacketID, e.lease.Sequence, want)
		e.note("pull %s", want)
	}
}

func (e *episode) settle(outcome string) {
	s := jsonSettlement{RepoID: e.repo, Sequence: e.lease.Sequence, LeaseToken: e.lease.LeaseToken, Outcome: outcome}
	if outcome == "done" {
		s.Result = fmt.Append(nil, "result ", len(e.history))
	}
	status := e.do("POST", "/v1/groups/"+e.group+"/settle", map[string]any{"settlements": []jsonSettlement{s}}, &struct{}{}, http.StatusConflict)
	e.note("settle #%d as %s", s.Sequence, outcome)
	if e.lease.LeaseToken = 0; !e.leased {
		e.require(status == http.StatusConflict, "a settlement is accepted under a lease that was taken away")
		return
	}
	e.require(status == http.StatusOK, "the settlement is refused")
	behind := len(e.waiting) - 1
	e.settleHead(outcome, string(s.Result))
	if outcome == "dead" && e.policy == "park" && behind > 16 {
		sleep(20 * time.Second) // wait until the node has parked the later packets in the background
	}
}

func (e *episode) redrive() {
	action := pick(e.w.rng, "redrive", "redrive", "redrive", "discard")
	if len(e.dead) == 0 {
		return
	}
	var got struct {
		Redriven, Discarded json.Number
	}
	e.do("POST", "/v1/groups/"+e.group+"/dead/"+action, map[string]any{"repo_id": e.repo}, &got)
	e.note("%s all", action)
	e.require(string(got.Redriven+got.Discarded) == fmt.Sprint(len(e.dead)), "%s finds %+v of %d dead letters", action, got, len(e.dead))
	e.endDeadLetters(action == "redrive", time.Now())
}

// The control method sends a seek, a count or a purge request. It usually returns at once, so that the next
// operations run while the seek or purge is still in progress.
func (e *episode) control() {
	now, head := e.separate(), e.head
	if to := pick(e.w.rng, now, pick(e.w.rng, e.times...)); chance(e.w.rng, 2) {
		e.do("POST", "/v1/groups/"+e.group+"/seek", map[string]any{"to": to.Format(time.RFC3339Nano)}, &struct{}{})
		e.note("seek back by %v", now.Sub(to))
		e.seek(to)
	} else {
		e.purge(now)
	}
	if e.head != head {
		sleep(20 * time.Second) // wait for the walk, which assigns the new sequence of a moved packet
	}
}

func (e *episode) purge(now time.Time) {
	var got struct{ Mark string }
	if e.mark == "" {
		e.do("POST", "/v1/groups/"+e.group+"/purge", nil, &got)
		e.mark, e.countedAt = got.Mark, now.Add(5*time.Millisecond)
		if e.note("count"); chance(e.w.rng, 4) {
			e.separate()
			return
		}
	}
	e.do("POST", "/v1/groups/"+e.group+"/purge", map[string]any{"mark": e.mark}, &got)
	e.note("purge")
	e.mark = ""
	e.skipBefore(e.countedAt.Add(time.Nanosecond), "purged")
}

// The method "other" picks a random packet. It then cancels the packet, resends it or requests its result.
func (e *episode) other() {
	if len(e.packets) == 0 {
		return
	}
	p := pick(e.w.rng, e.packets...)
	switch e.w.rng.IntN(4) {
	case 0:
		status := e.do("DELETE", "/v1/repos/"+e.repo+"/packets/"+p.id, nil, &struct{}{}, http.StatusConflict)
		e.note("cancel %s", p.id)
		e.require((status == http.StatusOK) == e.cancel(p), "the cancel of %s has the status %d", p.id, status)
	case 1:
		e.publish(p, true)
	default:
		var got struct {
			State, Reason string
			Result        []byte
		}
		e.do("GET", "/v1/repos/"+e.repo+"/results/"+p.id+"?group="+e.group, nil, &got, http.StatusAccepted)
		state, reason, result := e.outcome(p)
		e.require(got.State == state && (state == "dead" || p.mayName(got.Reason, reason)) && string(got.Result) == result,
			"%s is %s %s %q instead of %s %s %q", p.id, got.State, got.Reason, got.Result, state, reason, result)
	}
}
