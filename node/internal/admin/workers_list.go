package admin

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// defaultHeartbeat is assumed for a worker that announces no heartbeat interval, once it is
	// disconnected and holds no packets.
	defaultHeartbeat = 10 * time.Second
	// maxPageBytes limits the size of a page. Only a page with a single worker may be larger. gRPC clients accept 4 MiB by default.
	maxPageBytes = 3 << 20
)

// workerKey identifies a worker in the cluster.
type workerKey struct{ group, name string }

// keyOfWorker returns a key with the group's stored name if the report covers all namespaces, and
// otherwise with its plain name.
func keyOfWorker(x *peerv1.KnownWorker) workerKey {
	return workerKey{namespace.ID(x.GetNamespace()).Qualify(x.GetGroup()), x.GetName()}
}

func (w workerKey) compare(x workerKey) int {
	return cmp.Or(cmp.Compare(w.group, x.group), cmp.Compare(w.name, x.name))
}

// cursor returns the cursor of the page that begins after this worker.
func (w workerKey) cursor() string {
	b := append(binary.AppendUvarint(nil, uint64(len(w.group))), w.group...)
	return base64.RawURLEncoding.EncodeToString(append(b, w.name...))
}

func parseWorkersCursor(s string) (w workerKey, err error) {
	if s == "" {
		return w, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(s)
	size, n := binary.Uvarint(b)
	if err != nil || n <= 0 || size > uint64(len(b)-n) || namespace.IsQualified(b[n:]) {
		return w, &refuse.Refusal{Code: refuse.CodeInvalidArgument, Field: "cursor", Message: "is not a cursor from an earlier response"}
	}
	return workerKey{string(b[n : n+int(size)]), string(b[n+int(size):])}, nil
}

// workerList merges the nodes' reports on workers.
type workerList struct {
	now          time.Time
	byKey        map[workerKey]*mergedWorker
	completeUpTo *workerKey // every node's report is complete up to this key; nil: all are complete
}

type mergedWorker struct {
	node         string
	newestReport *peerv1.KnownWorker // report of the node that the worker is or was last connected to
	silentMs     int64
	held         uint32
	done, failed uint64
	rate         float64
}

func newWorkerList(now time.Time) *workerList {
	return &workerList{now: now, byKey: map[workerKey]*mergedWorker{}}
}

// add merges one node's report.
func (l *workerList) add(node string, a *peerv1.WorkersResponse) {
	for _, x := range a.GetWorkers() {
		k := keyOfWorker(x)
		e := l.byKey[k]
		if e == nil {
			e = &mergedWorker{silentMs: x.GetHeardMs()}
			l.byKey[k] = e
		}
		e.silentMs = min(e.silentMs, x.GetHeardMs())
		e.held += x.GetHeld()
		e.done += x.GetDone()
		e.failed += x.GetFailed()
		e.rate += x.GetRate()
		if x.GetSelf() != nil && (e.newestReport == nil || isNewerReport(x, e.newestReport)) {
			e.node, e.newestReport = node, x
		}
	}
	if n := len(a.GetWorkers()); a.GetMore() && n > 0 {
		x := a.GetWorkers()[n-1]
		if k := keyOfWorker(x); l.completeUpTo == nil || k.compare(*l.completeUpTo) < 0 {
			l.completeUpTo = &k
		}
	}
}

// isNewerReport reports whether x is newer than y. Two nodes report the same worker if it has
// moved, or if one of them has not noticed yet that it is gone.
func isNewerReport(x, y *peerv1.KnownWorker) bool {
	if x.GetConnected() != y.GetConnected() {
		return x.GetConnected()
	}
	return x.GetSinceMs() < y.GetSinceMs()
}

// page returns the first workers, sorted by group and name, and the cursor of the next page. It
// omits a worker whose self-description no node reported: either the node that it is connected to
// did not answer, or the worker has signed off.
func (l *workerList) page(limit int) (list []*waystationv1.Worker, cursor string) {
	size := 0
	names := slices.SortedFunc(maps.Keys(l.byKey), workerKey.compare)
	for i, k := range names {
		if l.completeUpTo != nil && k.compare(*l.completeUpTo) > 0 {
			return list, names[i-1].cursor()
		}
		e := l.byKey[k]
		if e.newestReport == nil {
			continue
		}
		w := l.toProto(k, e)
		if size += proto.Size(w); len(list) == limit || size > maxPageBytes && len(list) > 0 {
			return list, names[i-1].cursor()
		}
		list = append(list, w)
	}
	if l.completeUpTo != nil {
		cursor = l.completeUpTo.cursor()
	}
	return list, cursor
}

func (l *workerList) toProto(k workerKey, e *mergedWorker) *waystationv1.Worker {
	self, state := e.newestReport.GetSelf(), e.state()
	return &waystationv1.Worker{
		Group: k.group, Name: cmp.Or(self.GetName(), k.name), Id: k.name, Version: self.GetVersion(), Weight: cmp.Or(self.GetWeight(), 1), Variant: self.GetVariant(),
		Metadata: self.GetMetadata(),
		Node:     e.node, Since: l.ago(e.newestReport.GetSinceMs()), LastHeard: l.ago(e.silenceMs()), Healthy: state == "healthy" || state == "busy", State: state,
		Held: e.held, Done: e.done, Failed: e.failed, Rate: e.rate,
	}
}

func (l *workerList) ago(ms int64) *timestamppb.Timestamp {
	return timestamppb.New(l.now.Add(-time.Duration(ms) * time.Millisecond))
}

// state names a worker's state. An open circuit breaker is checked first: such a worker sends no heartbeats, and would look unhealthy.
func (m *mergedWorker) state() string {
	switch self := m.newestReport.GetSelf(); {
	case self.GetBreakerOpen():
		return "breaker_open"
	case self.GetLiveness() == peerv1.Liveness_LIVENESS_BUSY:
		return "busy"
	case self.GetLiveness() == peerv1.Liveness_LIVENESS_UNRESPONSIVE, self.GetLiveness() == peerv1.Liveness_LIVENESS_GONE, !m.healthy():
		return "unhealthy"
	case self.GetDraining():
		return "draining"
	}
	return "healthy"
}

func (m *mergedWorker) healthy() bool {
	every := time.Duration(m.newestReport.GetSelf().GetHeartbeatMs()) * time.Millisecond
	if every == 0 {
		if m.newestReport.GetConnected() || m.held > 0 {
			return true
		}
		every = defaultHeartbeat
	}
	return time.Duration(m.silenceMs())*time.Millisecond < diagnosis.MissedHeartbeats*every
}

// silenceMs returns the time since the last message from the worker.
func (m *mergedWorker) silenceMs() int64 {
	return cmp.Or(m.newestReport.GetSelf().GetSilentMs(), m.silentMs)
}
