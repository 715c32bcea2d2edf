package forward

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"

	"github.com/waystation/waystation/client"
)

// finish passes on the body of a successful response. It never stores a part of a model's answer.
func (f *Forwarder) finish(d *client.Delivery, r *reply) error {
	limit, fromModel, tooLarge := f.cfg.MaxResult, r.Asked || r.FromModel, len(r.body) > maxResultBytes
	if fromModel {
		limit = f.cfg.MaxAnswer
	}
	switch {
	case len(r.body) <= limit || limit == 0:
		d.SetResult(r.body[:min(len(r.body), limit)])
	case !fromModel:
		d.SetResult(r.body[:limit])
		f.cfg.Warn(d, fmt.Sprintf("the result is truncated to %d bytes: --max-result keeps up to %d, or with 0 no result", limit, maxResultBytes))
	case tooLarge: // another attempt would cost as much again
		return client.Dead(fmt.Errorf("%w: the model's answer has more than %d bytes: ask for a shorter answer, or store none with --max-result 0", client.ErrResultTooLarge, maxResultBytes))
	case f.cfg.Next == nil && !f.cfg.StreamOutput:
		return client.Dead(fmt.Errorf("%w: the model's answer has %d bytes: raise --max-result %d, or leave it out", client.ErrResultTooLarge, len(r.body), limit))
	default:
		f.cfg.Warn(d, "the model's answer is passed on, but is not stored as the result, because it exceeds --max-result")
	}
	if f.cfg.Next == nil {
		return nil
	}
	return f.cfg.Next(d, r.body[:min(len(r.body), maxResultBytes)], tooLarge)
}

// reportCost sets the attempt's cost from the response's header or trailer, or else from the model's usage.
func (f *Forwarder) reportCost(d *client.Delivery, resp *http.Response, r *reply, failed bool) {
	stated, err := strconv.ParseUint(cmp.Or(resp.Trailer.Get(costHeader), resp.Header.Get(costHeader)), 10, 32)
	switch tokens := r.Tokens(); {
	case err == nil:
		d.SetCost(uint32(stated))
	case f.cfg.UsageCost == usageNever, tokens == 0 && (failed || !r.FromModel):
	case tokens == 0:
		f.warnNoUsage.Do(func() {
			f.cfg.Warn(d, `the model reported no usage: for a budget in tokens, add "stream_options":{"include_usage":true} to streamed requests`)
		})
	case f.cfg.UsageCost == usageAuto && d.Cost != 0:
		f.warnOwnCost.Do(func() {
			f.cfg.Warn(d, fmt.Sprintf("the model used %d tokens, but the sender's cost of %d is charged: if the budget is in tokens, give --usage-cost always", tokens, d.Cost))
		})
	case failed: // the count may be incomplete
		d.SetCost(max(tokens, d.Cost))
	default:
		d.SetCost(tokens)
	}
}
