package server

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/refuse"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// missedHeartbeats make a worker unhealthy.
	missedHeartbeats = 3
	// usualHeartbeat is counted with for a worker that promises none, once it is
	// neither connected nor holds anything.
	usualHeartbeat = 10 * time.Second
)

// workerName names a worker in the cluster.
type workerName struct{ group, name string }

func (w workerName) compare(x workerName) int {
	return cmp.Or(cmp.Compare(w.group, x.group), cmp.Compare(w.name, x.name))
}

// cursor is where the page after this worker begins.
func (w workerName) cursor() string {
	b := append(binary.AppendUvarint(nil, uint64(len(w.group))), w.group...)
	return base64.RawURLEncoding.EncodeToString(append(b, w.name...))
}

func parseWorkersCursor(s string) (w workerName, err error) {
	if s == "" {
		return w, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(s)
	size, n := binary.Uvarint(b)
	if err != nil || n <= 0 || size > uint64(len(b)-n) {
		return w, &refuse.Refusal{Code: refuse.CodeInvalidArgument, Field: "cursor", Message: "is none that an answer gave"}
	}
	return workerName{string(b[n : n+int(size)]), string(b[n+int(size):])}, nil
}

// roll merges what the nodes know of the workers.
type roll struct {
	now  time.Time
	all  map[workerName]*rollEntry
	last *workerName // up to it every node has said all that it knows; nil: all have
}

type rollEntry struct {
	node         string
	best         *peerv1.KnownWorker // of the node that it is connected to, or was last
	heardMs      int64
	held         uint32
	done, failed uint64
	rate         float64
}

func newRoll(now time.Time) *roll { return &roll{now: now, all: map[workerName]*rollEntry{}} }

// add takes a node's answer.
func (r *roll) add(node string, a *peerv1.WorkersResponse) {
	for _, x := range a.GetWorkers() {
		k := workerName{x.GetGroup(), x.GetName()}
		e := r.all[k]
		if e == nil {
			e = &rollEntry{heardMs: x.GetHeardMs()}
			r.all[k] = e
		}
		e.heardMs = min(e.heardMs, x.GetHeardMs())
		e.held += x.GetHeld()
		e.done += x.GetDone()
		e.failed += x.GetFailed()
		e.rate += x.GetRate()
		if x.GetSelf() != nil && (e.best == nil || later(x, e.best)) {
			e.node, e.best = node, x
		}
	}
	if n := len(a.GetWorkers()); a.GetMore() && n > 0 {
		x := a.GetWorkers()[n-1]
		if k := (workerName{x.GetGroup(), x.GetName()}); r.last == nil || k.compare(*r.last) < 0 {
			r.last = &k
		}
	}
}

// later says whether what x says of a worker is newer than what y does: it moved, or
// one of the two nodes has not noticed yet that it is gone.
func later(x, y *peerv1.KnownWorker) bool {
	if x.GetConnected() != y.GetConnected() {
		return x.GetConnected()
	}
	return x.GetSinceMs() < y.GetSinceMs()
}

// page is the first workers by group and name, with the cursor of the next page. One
// of which nobody knows what it says of itself is left out: the node that it is
// connected to did not answer, or it said good-bye.
func (r *roll) page(limit int) (list []*waystationv1.Worker, cursor string) {
	size := 0
	names := slices.SortedFunc(maps.Keys(r.all), workerName.compare)
	for i, k := range names {
		if r.last != nil && k.compare(*r.last) > 0 {
			return list, names[i-1].cursor()
		}
		e := r.all[k]
		if e.best == nil {
			continue
		}
		w := r.worker(k, e)
		if size += proto.Size(w); len(list) == limit || size > answerBytes && len(list) > 0 {
			return list, names[i-1].cursor()
		}
		list = append(list, w)
	}
	if r.last != nil {
		cursor = r.last.cursor()
	}
	return list, cursor
}

func (r *roll) worker(k workerName, e *rollEntry) *waystationv1.Worker {
	self := e.best.GetSelf()
	return &waystationv1.Worker{
		Group: k.group, Name: cmp.Or(self.GetName(), k.name), Id: k.name, Version: self.GetVersion(), Weight: cmp.Or(self.GetWeight(), 1), Variant: self.GetVariant(),
		Metadata: self.GetMetadata(),
		Node:     e.node, Since: r.ago(e.best.GetSinceMs()), LastHeard: r.ago(e.heardMs), Healthy: e.healthy(),
		Held: e.held, Done: e.done, Failed: e.failed, Rate: e.rate,
	}
}

func (r *roll) ago(ms int64) *timestamppb.Timestamp {
	return timestamppb.New(r.now.Add(-time.Duration(ms) * time.Millisecond))
}

func (e *rollEntry) healthy() bool {
	every := time.Duration(e.best.GetSelf().GetHeartbeatMs()) * time.Millisecond
	if every == 0 {
		if e.best.GetConnected() || e.held > 0 {
			return true
		}
		every = usualHeartbeat
	}
	return time.Duration(e.heardMs)*time.Millisecond < missedHeartbeats*every
}
