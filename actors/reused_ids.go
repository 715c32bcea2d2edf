package actors

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/event"
)

// logReusedIDsEvery is the least time between two log lines about reused packet ids.
const logReusedIDsEvery = 10 * time.Second

// logThrottle limits the log lines about packets that had the id of a packet with other content.
type logThrottle struct {
	quietUntil atomic.Int64 // by Relay.now
}

// logReusedID reports a duplicate whose content was dropped. Its sender gets a receipt, and may never read the flag in it.
func (r *Relay) logReusedID(res *PublishResult) {
	if !res.ContentDiffers {
		return
	}
	now, until := r.now(), r.reusedIDLog.quietUntil.Load()
	if int64(now) < until || !r.reusedIDLog.quietUntil.CompareAndSwap(until, int64(now+logReusedIDsEvery)) {
		return
	}
	r.logger.Warn("packet id reused", event.IDReused.Because(fmt.Sprintf(
		"a packet for %q was not stored: its id %q is that of packet %d, which has other content; give each packet its own id",
		res.Repo, res.ID, res.Seq)))
}
