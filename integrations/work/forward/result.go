package forward

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
)

// finish stores the body of a successful response as the packet's result, and passes the body to Config.Next if that is set.
// A result is never cut. A body that is too long is not retried, because the service would repeat its work for the same answer.
func (f *Forwarder) finish(d *client.Delivery, r *reply) (err error) {
	if f.cfg.StateInBody {
		if r.body, err = openEnvelope(r.body, d); err != nil {
			return err
		}
	}
	if limit := f.cfg.MaxResult; limit > 0 {
		if len(r.body) > limit {
			return client.Dead(fmt.Errorf("%w: the service has processed the packet, but its answer has more than %d bytes: "+
				"ask for a shorter answer, raise --max-result up to %d, or store no result with --max-result 0", client.ErrResultTooLarge, limit, command.MaxResultBytes))
		}
		d.SetResult(r.body)
	}
	if err := f.cfg.takeState(r.header, d); err != nil || f.cfg.Next == nil {
		return err
	}
	return f.cfg.Next(d, r.body)
}

// reportCost sets the attempt's cost from the response's header or trailer, or else from the model's usage.
func (f *Forwarder) reportCost(d *client.Delivery, resp *http.Response, r *reply, failed bool) {
	stated, err := strconv.ParseUint(cmp.Or(resp.Trailer.Get(costHeader), resp.Header.Get(costHeader)), 10, 32)
	tokens, model := r.Tokens(), r.FromModel || r.Asked
	if f.cfg.SkipCached {
		tokens = r.UncachedTokens()
	}
	switch {
	case err == nil:
		d.SetCost(uint32(stated))
	case tokens == 0 && isRefusal(resp.StatusCode), tokens == 0 && f.cfg.UsageCost && (ranNoModel(resp.StatusCode) || !failed && !model && d.Cost <= 1):
		d.SetCost(0)
	case tokens == 0 && (failed || !model || !f.cfg.UsageCost):
	case tokens == 0: // set no cost, so that the node charges the estimate and counts the packet in a metric
		f.warnOfUsage.Do(func() {
			f.cfg.Warn(d, `the model reported no usage: for a budget in tokens, add "stream_options":{"include_usage":true} to streamed requests`)
		})
	case !f.cfg.UsageCost: // only warn, because the group's budget may not be measured in tokens
		f.warnOfUsage.Do(func() {
			f.cfg.Warn(d, fmt.Sprintf("the model used %d tokens, but a cost of %d is charged: if the group has a budget in tokens, give --usage-cost", tokens, max(d.Cost, 1)))
		})
	case failed: // charge at least the estimate, because a failed response may report too few tokens
		d.SetCost(max(tokens, d.Cost))
	default:
		d.SetCost(tokens)
	}
}

// isRefusal reports whether an HTTP status says that the service has done no work, whatever the budget measures.
func isRefusal(status int) bool { return slices.Contains([]int{402, 429, 498, 503, 529}, status) }

// ranNoModel reports whether an HTTP status is an error that providers do not bill. After a timeout, the model may have run to its end.
func ranNoModel(status int) bool {
	return status/100 != 2 && status != http.StatusRequestTimeout && status != http.StatusGatewayTimeout
}
