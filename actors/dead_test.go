package actors

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
	"github.com/waystation/waystation/storage"
)

// bury makes three dead letters in each of the two partitions, a second apart, and returns the repositories by partition.
func (d *desk) bury() (repos [2]string) {
	for i := 0; repos[0] == "" || repos[1] == ""; i++ {
		repo := fmt.Sprint("r", i)
		repos[d.partition(repo).id] = repo
	}
	w := d.open(SessionConfig{})
	defer w.Close()
	for i := range 6 {
		pass(time.Second)
		d.publish(packet(wire.PacketFields{RepoID: repos[i/3], PacketID: fmt.Sprint(i), Content: make([]byte, 1000)}))
		w.settle(dead(&w.take(1)[0], "why")).want("OK")
	}
	return repos
}

// deadPages is the ids of all dead letters, with a blank between pages.
func (d *desk) deadPages(q DeadQuery) string {
	var b strings.Builder
	for q.Group = "g"; b.Len() < 100; {
		list, next, err := d.service.DeadLetters(d.t.Context(), q)
		for i := range list {
			b.WriteString(list[i].PacketID)
			equal(d.t, "has its packet", list[i].Size() > 1000, q.Packets)
		}
		if err != nil {
			b.WriteString(verdictOf(err))
		}
		b.WriteByte(' ')
		if q.Cursor = next; next == "" {
			break
		}
	}
	return strings.TrimSpace(b.String())
}

func TestDeadPagesAreBounded(t *testing.T) {
	for room, want := range map[int]string{1: "0 1 2 3 4 5", 2500: "01 23 45", 3700: "012 345"} {
		atDesk(t, func(s *deskSettings) { s.delivery.TakeBytes = room }, func(t *testing.T, d *desk) {
			d.bury()
			equal(t, fmt.Sprint("pages of bytes: ", room), d.deadPages(DeadQuery{Packets: true}), want)
		})
	}
	atDesk(t, nil, func(t *testing.T, d *desk) {
		began := time.Now().UnixMilli()
		repos := d.bury()
		for want, q := range map[string]DeadQuery{
			"012 345": {Limit: 3}, "0123 45": {Limit: 4}, "012": {Repo: repos[0]}, "345": {Repo: repos[1]},
			"12 34": {Limit: 2, SinceMs: began + 1500, UntilMs: began + 5500},
		} {
			equal(t, "pages", d.deadPages(q), want)
		}
		d.proposer.resign(2)
		pass(0)
		equal(t, "up to a partition that is led elsewhere", d.deadPages(DeadQuery{}), "012 UNAVAILABLE")
		o := DeadOrder{Action: repository.DeadDiscard, DeadQuery: DeadQuery{Group: "g", SinceMs: began + 1500}}
		equal(t, "discarded", must(d.service.EndDead(t.Context(), o)), DeadDone{Looked: 3, Count: 2, Next: "1."})
		o.Cursor = "1."
		equal(t, "there", verdictOf(errOf(d.service.EndDead(t.Context(), o))), CodeUnavailable)
	})
}

func TestDeadOrdersOfOneEntryKeepTheirOutcomes(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		repo := d.bury()[0]
		d.proposer.hold(1, true)
		var wg sync.WaitGroup
		for _, c := range [][2]int{{9, 0}, {2, 1}, {0, 2}} {
			wg.Go(func() {
				o := DeadOrder{Action: repository.DeadDiscard, DeadQuery: DeadQuery{Group: "g", Repo: repo}, Seq: repository.Seq(c[0])}
				equal(t, "discarded", must(d.service.EndDead(t.Context(), o)).Count, c[1])
			})
			pass(0)
		}
		d.proposer.hold(1, false)
		wg.Wait()
	})
	res := &repository.Results{Dead: []repository.DeadOutcome{{Tag: 1, Code: repository.UnknownGroup}}}
	equal(t, "errors", []error{errOf(deadOutcome(res, 1)), errOf(deadOutcome(res, 2))}, []error{refusedLoading, refusedNotLeader})
}

// No read answers from a state that is unreadable, or that no majority has confirmed.
func TestReadsReportFaults(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		repo, ctx, s := d.bury()[0], t.Context(), d.service
		d.send(repo, 1)
		equal(t, "result", *must(s.Result(ctx, ResultQuery{Group: "g", Repo: repo, ID: "1"})),
			PacketResult{Seq: 2, State: ResultDead, Reason: "rejected", Attempts: 1, LastError: "why"})
		for i, read := range []func() error{
			func() error { return errOf(s.Lookup(ctx, repo, PacketName{Seq: 1})) },
			func() error {
				return errOf(s.Result(ctx, ResultQuery{Group: "g", Repo: repo, ID: "4", OrNumber: true}))
			},
			func() error { _, _, err := s.ReadPackets(ctx, repo, 0, 0); return err },
			func() error { return errOf(s.Repository(ctx, repo)) }, // from here on no payload is needed
			func() error { return errOf(s.Result(ctx, ResultQuery{Group: "g", Repo: repo, Seq: 1})) },
			func() error { _, _, err := s.DeadLetters(ctx, DeadQuery{Group: "g"}); return err },
		} {
			p := d.tap(repo)
			p.failViews(storage.ErrUnavailable)
			equal(t, fmt.Sprint(i, ": state"), verdictOf(read()), CodeInternal)
			p.failViews(nil)
			d.proposer.deposed.Store(true)
			equal(t, fmt.Sprint(i, ": deposed"), verdictOf(read()), CodeUnavailable)
			d.proposer.deposed.Store(false)
			p.failPayloads(ErrDamaged)
			equal(t, fmt.Sprint(i, ": damage fails it"), read() != nil, i < 3)
			p.failPayloads(ErrGone)
			equal(t, fmt.Sprint(i, ": payload gone"), read(), nil)
		}
		list, _, _ := s.ReadPackets(ctx, repo, 0, 0)
		equal(t, "packets without payloads", len(list), 0)
		equal(t, "stored", must(s.Lookup(ctx, repo, PacketName{Seq: 4})).Stored, nil)
	})
}
