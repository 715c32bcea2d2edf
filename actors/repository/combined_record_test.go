package repository

import (
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// combinedRecords returns the golden records of feature level 13.
func combinedRecords() []goldenRecord {
	const at = 1_700_000_000_123
	place, by := wire.ParsePlace("eu/300"), state.Comparison{Index: 77, By: "kind", HasAges: true}
	span := state.KindSpan{Repo: "acme/api", Priority: PriorityNormal, Low: 5, High: 9}
	span.AddValue(7, by, wire.AppendPacket(nil, &wire.PacketFields{Kind: "deploy", Root: "eu/300"}))
	id := record.ID{Seq: 7, AtMs: at, CRC: 9, IDExtras: record.IDExtras{Origin: place, ByContent: true, ResultUntilMs: at + hour}}
	v := record.Valued{Hash: span.Values[0].Hash, Oldest: 7, SinceMs: at, ValuedExtras: record.ValuedExtras{Age: place, TTLMs: hour, PeerPriority: PriorityLow, PeerSeq: 6}}
	l := record.Lane{LaneExtras: record.LaneExtras{Valued: 1, LongestWait: [Priorities]record.Wait{PriorityNormal: {Seq: 7, SinceMs: at}}}}
	return []goldenRecord{
		{"value/id-extras", id.Append(nil)},
		{"value/valued-extras", v.Append(nil)},
		{"value/lane-longest-wait", l.Append(nil)},
		{"entry/compare-ages", entry(1, walkOf(&WalkStep{Group: 3, Limit: 100, Comparison: by, Kinds: state.KindFindings{span}}))},
	}
}

func TestCombinedRecordsRoundTrip(t *testing.T) {
	list := combinedRecords()
	for i, x := range []interface {
		Append([]byte) []byte
		Decode([]byte) error
	}{&record.ID{}, &record.Valued{}, &record.Lane{}} {
		testkit.Equal(t, list[i].name, answer(x.Decode(list[i].bytes), x.Append(nil)), answer(nil, list[i].bytes))
	}
}
