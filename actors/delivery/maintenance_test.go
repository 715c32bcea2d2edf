package delivery

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// A packet expires without any request. It becomes a dead letter with that reason, and its lane
// continues.
func TestExpiredPacketsAreDeadLetters(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, func(s *harnessSettings) { s.delivery.MaintainItems = 10 })
		d.group("g", nil)
		for i := range 35 {
			d.publish(actorstest.Packet(wire.PacketFields{RepoID: fmt.Sprint("r", i%3), TimeToLive: 10 * time.Second}))
		}
		d.send("r0", 1)
		actorstest.Pass(9 * time.Second)
		if n := len(d.dead(query.DeadLetterQuery{Group: "g"})); n != 0 {
			t.Fatalf("%d dead letters before their time", n)
		}
		actorstest.Pass(3 * time.Second)
		letters := d.dead(query.DeadLetterQuery{Group: "g"})
		if len(letters) != 35 {
			t.Errorf("%d dead letters, want 35", len(letters))
		}
		for i := range letters {
			if letters[i].Reason != "expired" {
				t.Errorf("%s %d: %v", letters[i].RepoId, letters[i].Sequence, letters[i].Reason)
			}
		}
		w := d.open(SessionConfig{Credit: 10})
		w.want(1, "[13]")
		w.nothing()
		if got := d.counter("waystation_dead_letters_total"); got != 35 {
			t.Errorf("%v dead letters are counted", got)
		}
	})
}

// A packet under a lease is exempt until that ends.
func TestLeasedPacketsDoNotExpire(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		w := d.open(SessionConfig{Credit: 10, LeaseMs: 60_000})
		d.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", TimeToLive: 5 * time.Second}))
		b := w.want(1, "[1]")
		actorstest.Pass(30 * time.Second)
		if n := len(d.dead(query.DeadLetterQuery{Group: "g"})); n != 0 {
			t.Fatalf("%d dead letters while it is leased", n)
		}
		w.settle(retry(&b[0], "no")).want("OK")
		actorstest.Pass(5 * time.Second)
		if letters := d.dead(query.DeadLetterQuery{Group: "g"}); len(letters) != 1 || letters[0].Reason != "expired" || letters[0].Attempts != 1 {
			t.Errorf("dead letters: %+v", letters)
		}
		w.nothing()
	})
}

// Packets past their retention are dropped without any request.
func TestRetention(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.group("g", nil)
		d.configure(func(c *repository.Config) { c.RetentionMs, c.DeadRetentionMs = 60_000, 120_000 })
		d.send("r", 3)
		actorstest.Pass(90 * time.Second)
		if letters := d.dead(query.DeadLetterQuery{Group: "g"}); len(letters) != 3 || letters[0].Reason != "retention" {
			t.Errorf("dead letters: %+v", letters)
		}
		d.open(SessionConfig{Credit: 10}).nothing()
		actorstest.Pass(150 * time.Second)
		if n := len(d.dead(query.DeadLetterQuery{Group: "g"})); n != 0 {
			t.Errorf("%d dead letters past their own retention", n)
		}
	})
}

// A group's windows cost memory in each partition. They close a while after its last session, and
// open again with the next.
func TestWindowsOfIdleGroupsAreShut(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		w := d.open(SessionConfig{Credit: 10})
		open := func() (n int) {
			for _, k := range d.service.liveLeaders() {
				k.mu.Lock()
				n += len(k.windows)
				k.mu.Unlock()
			}
			return n
		}
		actorstest.Pass(5 * time.Minute)
		if open() != 2 {
			t.Fatalf("%d windows with a session, want 2", open())
		}
		w.Close()
		actorstest.Pass(30 * time.Second)
		if open() != 2 {
			t.Errorf("%d windows shortly after, want 2", open())
		}
		actorstest.Pass(2 * time.Minute)
		if open() != 0 {
			t.Errorf("%d windows long after", open())
		}
		d.send("r", 1)
		d.open(SessionConfig{Credit: 10}).want(1, "[1]")
	})
}

// A damaged packet is neither served nor dropped silently. It becomes a dead letter that names the
// damage, and its lane continues.
func TestDamagedPacketIsDead(t *testing.T) {
	for _, damage := range []error{applied.ErrDamaged, applied.ErrGone, storage.ErrCorrupt} {
		actorstest.Bubble(t, func(t *testing.T) {
			d := newDeliveryHarness(t, nil)
			d.send("r", 3)
			p := d.tap("r")
			reads := 0
			p.spoil = func(data []byte, err error) ([]byte, error) {
				if reads++; reads == 2 {
					return nil, fmt.Errorf("read payload: %w", damage)
				}
				return data, err
			}
			w := d.open(SessionConfig{Credit: 10})
			b := w.want(1, "[1]")
			w.nothing() // the third goes back: its lease ends at the damaged one
			w.allDone(b)
			w.allDone(w.want(1, "[3]"))
			letters := d.dead(query.DeadLetterQuery{Group: "g"})
			if len(letters) != 1 || letters[0].Sequence != 2 || letters[0].LastError == "" {
				t.Errorf("dead letters: %+v", letters)
			}
			if !strings.Contains(d.log.String(), "sequence=2") || d.counter("waystation_actors_damaged_payloads_total") != 1 {
				t.Error("the damage was neither logged nor counted")
			}
			if n := w.Held(); n != 0 {
				t.Errorf("%d packets count as held", n)
			}
		})
	}
}

// A packet is retried after a read error that may be temporary.
func TestUnreadablePacketIsTriedAgain(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 2)
		p := d.tap("r")
		reads := 0
		p.spoil = func(data []byte, err error) ([]byte, error) {
			if reads++; reads == 1 {
				return nil, errors.New("disk is slow")
			}
			return data, err
		}
		w := d.open(SessionConfig{Credit: 10})
		var got []Delivery
		for len(got) < 2 {
			list := w.take(1)
			got = append(got, list...)
			w.settle(dones(list)...)
			actorstest.Pass(5 * time.Second)
		}
		if len(d.dead(query.DeadLetterQuery{Group: "g"})) != 0 {
			t.Error("it is a dead letter")
		}
		if last := got[len(got)-1]; last.Seq != 2 {
			t.Errorf("delivered %s", seqs(got))
		}
	})
}
