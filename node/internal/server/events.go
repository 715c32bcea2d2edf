package server

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/event"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// eventRecorder keeps the events that the node logs, and replaces node ids in the log with node
// names.
type eventRecorder struct {
	journal    event.Journal
	nameSource atomic.Pointer[identity.Names] // nil until the data folder is open
}

// logger returns the logger that all parts of the node use.
func (e *eventRecorder) logger(to *slog.Logger) *slog.Logger {
	return slog.New(e.journal.Handler(to.Handler(), e.names().Text))
}

func (e *eventRecorder) setNames(names identity.Names) { e.nameSource.Store(&names) }

func (e *eventRecorder) names() identity.Names {
	return func(id identity.NodeID) string {
		if names := e.nameSource.Load(); names != nil {
			return (*names)(id)
		}
		return ""
	}
}

// latestEvents returns the events that this node has recorded.
func (n *node) latestEvents() (list []*waystationv1.Event) {
	for _, e := range n.events.journal.Latest() {
		list = append(list, &waystationv1.Event{
			At: timestamppb.New(e.At), Name: string(e.Name), Node: cmp.Or(e.Node, n.cfg.Name), Cause: e.Cause, Count: e.Count,
		})
	}
	return list
}

// refusalLogInterval is the minimum time between two log lines about refusals with the same reason.
const refusalLogInterval = 10 * time.Second

// watchRefusals turns the counters of refusals into events, until ctx ends. The code that refuses a packet only
// increments a counter, because an overloaded node must not log a line for each packet.
func watchRefusals(ctx context.Context, logger *slog.Logger, totals func() []actors.Overload) {
	logged, loggedAt := map[string]uint64{}, map[string]time.Time{} // by reason
	for cadence.Next(ctx, time.Second, nil) {
		now := time.Now()
		for _, o := range totals() {
			count := o.Total - logged[o.Reason]
			if count == 0 || now.Sub(loggedAt[o.Reason]) < refusalLogInterval {
				continue
			}
			logged[o.Reason], loggedAt[o.Reason] = o.Total, now
			logger.Warn("refused for lack of room", slog.String("reason", o.Reason), slog.Uint64("count", count),
				event.Refused.Of(o.Reason, fmt.Sprintf("%s, %d since the node started: %s", o.Reason, o.Total, o.Message)))
		}
	}
}

// deletionLogInterval is the time for which one log line sums up the deletions of one kind in one group.
const deletionLogInterval = 10 * time.Second

// watchDeletions logs the unprocessed work that time has deleted, until ctx ends.
func (n *node) watchDeletions(ctx context.Context) {
	for running := true; running; {
		running = cadence.Next(ctx, deletionLogInterval, nil)
		for d, count := range n.relay.TakeDeletions() {
			owner := ""
			if group := namespace.Plain(d.Owner); group != "" {
				owner = fmt.Sprintf(" of group %q", group)
			}
			where := namespace.Names(n.admin.NamespaceName).Where(d.Owner)
			cause := fmt.Sprintf("%s%s%s: %d deleted", d.What, owner, where, count)
			n.logger.Warn("unprocessed work was deleted", event.DeletedByTime.Of(d.Owner+" "+string(d.What), cause))
		}
	}
}
