package meta

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

// The test's audit has bursts with more records than one scan window holds, and gaps of several days.
func TestBackwardScanIsTheForwardScanReversed(t *testing.T) {
	r, random := newAuditRunner(t), rand.New(rand.NewPCG(46, 2))
	for i := range 60 {
		n := 1 + random.IntN(20)
		if i%25 == 5 {
			n += maxAuditWindow
		}
		r.add(AuditQueue{namespace.ID(random.IntN(3)), random.IntN(2) == 0}, n, auditOverhead+1)
		r.nowMs += []int64{0, 1, 900, 60_000, 3 * dayMs}[random.IntN(5)]
	}
	var all []AuditSeq
	owner := map[AuditSeq]namespace.ID{}
	testkit.NoError(t, r.ScanAudit(0, func(seq AuditSeq, x AuditRecord) bool {
		all, owner[seq] = append(all, seq), x.Namespace
		return true
	}))
	slices.Reverse(all)
	for i := range 40 {
		selected, limit := AuditRange{Last: math.MaxUint64, Namespace: namespace.ID(i % 4), All: i%5 == 0}, len(all)
		if i >= 8 {
			a, b := all[random.IntN(len(all))], all[random.IntN(len(all))]
			selected.From, selected.Last, limit = min(a, b), max(a, b), 1+random.IntN(len(all))
		}
		want := slices.DeleteFunc(slices.Clone(all), func(seq AuditSeq) bool {
			return seq < selected.From || seq > selected.Last || !selected.All && owner[seq] != selected.Namespace
		})
		var got []AuditSeq
		testkit.NoError(t, r.ScanAuditBackward(selected, func(seq AuditSeq, _ AuditRecord) bool {
			got = append(got, seq)
			return len(got) < limit
		}))
		testkit.Equal(t, fmt.Sprintf("%+v has the %d records", selected, len(want)), slices.Equal(got, want[:min(limit, len(want))]), true)
	}
}
