package repository

import (
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// A repeated settlement is OK. One that contradicts how the lease ended is refused.
func TestSettlementTwice(t *testing.T) {
	lease := func(t *testing.T) (*testCluster, Token) {
		c := newCluster(t)
		c.do(settings(nil, nil))
		c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
		c.publish("a", 4)
		return c, c.mustGrant(1, "a", 3).Token
	}
	say := func(c *testCluster, token Token, through Seq, kind SettleKind, failed Seq) Code {
		return c.settle(Settle{Group: 1, Repo: []byte("a"), Token: token, Through: through, Kind: kind, Failed: failed}).Code
	}
	type settleCase struct {
		through Seq
		kind    SettleKind
		failed  Seq
		want    Code
	}
	for name, list := range map[string][]settleCase{
		"done":    {{3, SettleDone, 0, OK}, {3, SettleDone, 0, OK}, {1, SettleDone, 0, OK}, {4, SettleDone, 0, Stale}, {0, SettleRetry, 2, Stale}, {0, SettleDead, 1, Stale}, {0, SettleRelease, 0, OK}},
		"retry":   {{1, SettleRetry, 2, OK}, {1, SettleRetry, 2, OK}, {0, SettleRetry, 2, OK}, {1, SettleDone, 0, OK}, {1, SettleDead, 2, Stale}, {2, SettleDone, 0, Stale}, {0, SettleRetry, 1, Stale}, {1, SettleRetry, 3, Stale}},
		"dead":    {{1, SettleDead, 2, OK}, {1, SettleDead, 2, OK}, {1, SettleRetry, 2, Stale}, {2, SettleDone, 0, Stale}},
		"release": {{1, SettleRelease, 0, OK}, {1, SettleRelease, 0, OK}, {2, SettleDone, 0, Stale}, {1, SettleRetry, 2, Stale}},
		"expire":  {{0, SettleExpire, 0, OK}, {0, SettleExpire, 0, OK}, {1, SettleDone, 0, Stale}, {0, SettleRetry, 1, Stale}},
		"part":    {{1, SettleDone, 0, OK}, {1, SettleDone, 0, OK}, {0, SettleRetry, 1, BadSettlement}, {4, SettleDone, 0, BadSettlement}, {1, SettleRetry, 3, BadSettlement}, {2, SettleRetry, 3, OK}},
	} {
		t.Run(name, func(t *testing.T) {
			c, token := lease(t)
			for i, w := range list {
				if got := say(c, token, w.through, w.kind, w.failed); got != w.want {
					t.Errorf("word %d %+v: code %d", i, w, got)
				}
			}
			if got := say(c, token+1, 0, SettleDone, 0); got != Stale {
				t.Errorf("another token: code %d", got)
			}
			c.compare()
		})
	}
}

// A long error text is truncated at a character boundary, because invalid UTF-8 could not be sent
// to clients.
func TestErrorTextIsCut(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
	c.publish("a", 1)
	token := c.mustGrant(1, "a", 1).Token
	text := "x" + strings.Repeat("é", 1000)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: token, Kind: SettleDead, Failed: 1, Error: []byte(text)})
	d, ok, err := c.first().DeadLetter(1, []byte("a"), 1)
	if err != nil || !ok || !utf8.ValidString(d.Error()) || len(d.Error()) > record.MaxErrorBytes || len(d.Error()) < record.MaxErrorBytes-4 || !strings.HasPrefix(text, d.Error()) {
		t.Fatalf("kept %d bytes, valid %v: %v, %v", len(d.Error()), utf8.ValidString(d.Error()), ok, err)
	}
}

// Entries are applied consecutively. A gap stops the replica.
func TestGapInTheLogStops(t *testing.T) {
	r := newReplica(t, Options{})
	r.apply(6, nil) // the first entry may have any index
	if err := r.m.Apply(8, 1, nil, &r.eff); err == nil {
		t.Fatal("entry 7 was skipped")
	}
}

// A settlement whose reply was lost may be repeated, even after several newer leases of the lane.
// After record.MaxEndedLeases newer leases, the repeat is refused as stale.
func TestSettlementTwiceAfterOtherLeases(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
	c.publish("a", 10)
	var over []Settle // oldest first
	lease := func(kind SettleKind) {
		g := c.mustGrant(1, "a", 1)
		s := Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Kind: kind}
		if kind.IsFailure() {
			s.Failed = g.Packets[0].Seq
		} else {
			s.Through = g.Packets[0].Seq
		}
		if out := c.settle(s); out.Code != OK || !out.Ended {
			t.Fatalf("settle %+v: %+v", s, out)
		}
		over = append(over, s)
	}
	for _, kind := range []SettleKind{SettleDone, SettleRetry, SettleDead, SettleDone, SettleDone, SettleRetry} {
		c.now += hour // past any back-off
		lease(kind)
		for _, rep := range c.replicas {
			rep.restart()
		}
		for i, s := range over {
			want := OK
			if len(over)-i > record.MaxEndedLeases {
				want = Stale
			}
			if got := c.settle(s).Code; got != want {
				t.Errorf("lease %d of %d again: code %d, want %d", i+1, len(over), got, want)
			}
			s.Through = 11
			if got := c.settle(s).Code; got != Stale {
				t.Errorf("more than lease %d of %d ended with: code %d", i+1, len(over), got)
			}
		}
	}
	c.compare()
}

func TestErrorTextAtItsLimit(t *testing.T) {
	full := strings.Repeat("x", record.MaxErrorBytes)
	for text, want := range map[string]string{"": "", full: full, full + "y": full, full[2:] + "€": full[2:], strings.Repeat("\x80", 600): ""} {
		testkit.Equal(t, "text", errorText([]byte(text)), want)
	}
}

// A redriven packet can have a lower number than the packet whose attempts the lane has recorded.
func TestAttemptsBelongToOnePacket(t *testing.T) {
	recorded := record.HeadAttempts{Seq: 5, Attempts: 2, NotBeforeMs: 1000, Failures: record.FailureHistory{{AtMs: 900, Error: "exit 1"}}}
	for seq, want := range map[Seq]record.HeadAttempts{4: {Seq: 4}, 5: recorded, 6: {Seq: 6}} {
		if got := recorded.ForPacket(seq); !reflect.DeepEqual(got, want) {
			t.Errorf("packet %d has %+v, want %+v", seq, got, want)
		}
	}
}

// A lease expires after a restart, and perhaps after the feature level rose.
func TestExpiredLeaseNamesItsWorker(t *testing.T) {
	for levels, want := range map[[2]uint64]Worker{{under(legacy.NoWorkers), feature.Newest}: {Name: "session"}, {feature.Newest, feature.Newest}: {Name: "ci-4", Version: "v2"}} {
		c := newCluster(t)
		c.do(settings(func(c *Config) { c.FeatureLevel = levels[0] }, func(g *GroupConfig) { g.MaxAttempts = 1 }))
		c.publish("a", 1)
		token := c.do(func(e *EntryBuilder) {
			e.AddGrant(&Grant{Group: 1, Repo: []byte("a"), Session: []byte("session"), Worker: &Worker{Name: "ci-4", Version: "v2"}})
		}).Grants[0].Token
		c.do(settings(func(c *Config) { c.Version, c.FeatureLevel = 2, levels[1] }))
		c.replicas[0].restart()
		c.do(settleOf(Settle{Group: 1, Repo: []byte("a"), Token: token, Kind: SettleExpire}))
		if x, _, err := c.first().DeadLetter(1, []byte("a"), 1); err != nil || x.Worker() != want || x.Reason != ReasonPoison || !x.Failures[0].Silent {
			t.Errorf("levels %v: %+v, %v; want worker %v", levels, x, err, want)
		}
		c.compare()
	}
}
