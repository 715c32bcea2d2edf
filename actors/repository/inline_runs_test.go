package repository

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// runKeys counts the runs that have records of their own.
func (r *testReplica) runKeys() (n int) {
	for k := range r.state.all() {
		if k[2] == record.TableRun {
			n++
		}
	}
	return n
}

// Single packets are stored inline until there are too many or the repository has separate runs,
// and again once those are settled. The delivery order is not affected.
func TestLonePacketsLieInline(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	publish := func(n int) {
		items := make([]*PublishPacket, n)
		for i := range items {
			items[i] = packet("x")
		}
		c.do(publishOf("a", items...))
	}
	expect := func(inline, runs int) {
		t.Helper()
		if got := c.first().cached("a").Inline.N; got != inline || c.replicas[0].runKeys() != runs {
			t.Fatalf("%d packets inline, %d runs beside them; want %d and %d", got, c.replicas[0].runKeys(), inline, runs)
		}
	}
	settle := func(want ...Seq) {
		t.Helper()
		g := c.do(grantOf(1, "a", 100)).Grants[0]
		var got []Seq
		for i := range g.Packets {
			got = append(got, g.Packets[i].Seq)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("granted %v, want %v", got, want)
		}
		c.do(settleOf(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Through: want[len(want)-1]}))
	}
	for i := range maxInlineRuns {
		publish(1)
		expect(i+1, 0)
	}
	publish(1)
	publish(1)
	expect(maxInlineRuns, 2)
	settle(1, 2, 3, 4, 5, 6)
	expect(0, 0)
	publish(2)
	publish(1)
	expect(0, 2)
	settle(7, 8, 9)
	publish(1)
	expect(1, 0)
	settle(10)
	expect(0, 0)
	c.compare()
}

// References includes inline runs, because log checks and truncation rely on it.
func TestReferencesInline(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(publishOf("a", packet("lone")))
	c.do(publishOf("b", packet("two"), packet("of them")))
	r := c.replicas[0]
	var got []string
	if err := r.m.References(func(ref Ref) error { got = append(got, c.payload(r, ref)); return nil }); err != nil {
		t.Fatal(err)
	}
	slices.Sort(got)
	if want := []string{"lone", "of them", "two"}; !slices.Equal(got, want) {
		t.Fatalf("the state refers to %q, want %q", got, want)
	}
}

// Damaged inline runs are reported, with the record's key, by the call that needs them.
func TestDamagedInline(t *testing.T) {
	for _, tc := range []struct {
		what string
		look func(*testReplica) error
	}{
		{"a grant", func(r *testReplica) error {
			r.eff.Reset()
			return r.m.Apply(3, 1, entry(6, grantOf(1, "a", 1)), &r.eff)
		}},
		{"a look for references", func(r *testReplica) error { return r.m.References(func(Ref) error { return nil }) }},
		{"a group that starts at a time", func(r *testReplica) error {
			_, err := r.m.state.CursorBeforeTime(r.m.cached("a"), PriorityNormal, 5)
			return err
		}},
	} {
		t.Run(tc.what, func(t *testing.T) {
			r := newReplica(t, Options{})
			r.apply(1, entry(5, settings(nil, nil)))
			r.apply(2, entry(5, publishOf("a", packet("x"))))
			x := *r.m.cached("a")
			x.Inline.Encoded = x.Inline.Encoded[:len(x.Inline.Encoded)-1]
			r.state.set(r.m.state.Keys.Repo("a"), x.Append(nil))
			r.restart()
			if _, err := r.m.state.LoadRepo([]byte("a")); err != nil {
				t.Fatal(err)
			}
			var damaged *CorruptError
			if err := tc.look(r); !errors.As(err, &damaged) || damaged.Key[2] != record.TableRepo {
				t.Fatal(fmt.Sprint("not named: ", err))
			}
		})
	}
}
