package repository

import (
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestLanePagesLeaveOutTheSequencesThatARecoverySkipped(t *testing.T) {
	const gap = RecoveryIndexGap
	r, index := newReplica(t, Options{}), uint64(1)
	r.apply(index, entry(1_700_000_000_000, settings(nil, nil)))
	publish := func(repo string, n int) {
		for range n {
			index++
			r.apply(index, entry(1_700_000_000_000, publishOf(repo, packet("x"))))
		}
	}
	publish("old", 5)
	index += 2 * gap
	r = r.moved(index)
	publish("old", 4)
	publish("new", 1)
	for _, x := range []struct {
		repo string
		from Seq
		want LanePage
	}{
		{"old", 1, LanePage{First: 1, Last: 3, Earlier: 0}},
		{"old", 4, LanePage{First: 4, Last: 5, Earlier: 1}},
		{"old", 6, LanePage{First: 2*gap + 1, Last: 2*gap + 3, Earlier: 3}},
		{"old", 2 * gap, LanePage{First: 2*gap + 1, Last: 2*gap + 3, Earlier: 3}},
		{"old", 2*gap + 3, LanePage{First: 2*gap + 3, Last: 2*gap + 4, Earlier: 2*gap + 1}},
		{"new", 1, LanePage{First: 2*gap + 1, Last: 2*gap + 1, Earlier: 0}},
	} {
		testkit.Equal(t, x.repo, testkit.Must(r.m.LanePage(1, []byte(x.repo), x.from, 3)), x.want)
	}
}
