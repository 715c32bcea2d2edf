package api

import (
	"math"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// A range exists only between a worker and its entry node. Behind that, each packet has its own settlement, so ranges need
// no feature level, and follow the same rules as single settlements. A request has no single answer, because its
// repositories are in different partitions, and a slow one would hold back the answers of the others.

// maxPacketsPerRequest limits what a request's ranges expand to. A request can list as many single settlements.
const maxPacketsPerRequest = 1 << 16

var (
	errRangeNotAccepted = refuse.Invalid("count", "needs a work stream that was opened with ranges: settle each packet by itself")
	errRangeNotPlain    = refuse.Invalid("count", "is allowed only with the outcome done, and without a result, a cost or next packets")
	errRangeTooLong     = refuse.Invalid("count", "is too large: at most 65,536 packets can be settled in one request")
)

// settlementsOf converts a request's settlements, and expands each range into one settlement for each of its packets.
func settlementsOf(list []*waystationv1.Settlement, acceptsRanges bool) ([]delivery.Settlement, error) {
	packets := uint64(0)
	for _, s := range list {
		count := uint64(max(s.GetCount(), 1))
		switch packets += count; {
		case count == 1:
		case !acceptsRanges:
			return nil, errRangeNotAccepted
		case s.GetOutcome() != waystationv1.Outcome_DONE || len(s.GetResult())+len(s.GetNext()) > 0 || s.Cost != nil:
			return nil, errRangeNotPlain
		case packets > maxPacketsPerRequest || s.GetSequence() > math.MaxUint64-count:
			return nil, errRangeTooLong
		}
	}
	out := make([]delivery.Settlement, 0, packets)
	for _, s := range list {
		x := SettlementOf(s)
		for range max(s.GetCount(), 1) {
			out = append(out, x)
			x.Seq++
		}
	}
	return out, nil
}

// appendResults appends the results for a worker's stream. With ranges, the successes of consecutive packets share a result.
func appendResults(dst []*waystationv1.SettlementResult, replies []delivery.SettleReply, ranges bool) []*waystationv1.SettlementResult {
	count := 0
	for i := range replies {
		if !ranges || !continuesRange(replies, i) {
			count++
		}
	}
	results := make([]waystationv1.SettlementResult, count) // one allocation for all
	for i := range replies {
		if !ranges || !continuesRange(replies, i) {
			fillSettlement(&results[0], &replies[i])
			dst, results = append(dst, &results[0]), results[1:]
		}
		if ranges {
			dst[len(dst)-1].Count++
		}
	}
	return dst
}

func continuesRange(replies []delivery.SettleReply, i int) bool {
	if i == 0 {
		return false
	}
	a, b := &replies[i-1], &replies[i]
	return a.Refusal == nil && b.Refusal == nil && !a.Dead && !b.Dead && b.Seq == a.Seq+1 && b.Repo == a.Repo
}

// packetsOf returns the number of settlements that the results answer.
func packetsOf(results []*waystationv1.SettlementResult) (n int) {
	for _, r := range results {
		n += int(max(r.GetCount(), 1))
	}
	return n
}
