// Package audit records who did what: each change, and counts of refused calls and of reads. A record
// goes to the node's audit file and to meta, which keeps the cluster's audit. Neither can stop the relay:
// each has a bounded queue, and a record that does not fit is dropped and counted. Start with recorder.go.
package audit

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// The values of AuditRecord.kind.
const (
	KindChange  = "change"
	KindRefused = "refused"
	KindRead    = "read"
)

const (
	// maxQueued limits the records that wait for meta. Summaries may use only half of it.
	maxQueued = 4096
	// MaxDetailBytes limits a record's detail, and its outcome.
	MaxDetailBytes = 2 << 10
	// storeWait is how long a call waits for its record to be stored.
	storeWait = time.Second
	// retryDelay follows a failure to store records.
	retryDelay = time.Second
	// expiryInterval is how often a node looks for records that are too old.
	expiryInterval = time.Hour
)

// Store is the cluster's audit.
type Store interface {
	// Enabled reports whether the cluster can store records yet. It does not block.
	Enabled() bool
	// Append stores records. It blocks until that is done or ctx ends. batch identifies a retry.
	Append(ctx context.Context, batch uint64, records []meta.AuditRecord) error
	// AwaitBatch waits until this node can read the batch that it has appended last.
	AwaitBatch(ctx context.Context, batch uint64)
	// The two Scan methods visit the stored records, oldest or newest first. AuditExpiresMs returns the time when the oldest records expire.
	ScanAudit(from meta.AuditSeq, visit func(meta.AuditSeq, meta.AuditRecord) bool) error
	ScanAuditBackward(r meta.AuditRange, visit func(meta.AuditSeq, meta.AuditRecord) bool) error
	AuditExpiresMs() (int64, error)
}

// Config configures a Recorder.
type Config struct {
	// Node is this node's name.
	Node string
	// File is the path of the audit file, or empty.
	File       string
	Store      Store
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Recorder writes a node's audit records. It is safe for concurrent use.
type Recorder struct {
	cfg       Config
	file      *auditFile // nil without a file
	summaries summaries
	dropped   *prometheus.CounterVec
	closed    sync.Once

	mu       sync.Mutex
	queue    []queued
	dropping bool          // the queue is full, and that was logged
	wake     chan struct{} // capacity 1
}

// queued is a record that waits for meta. Without data it only marks a position in the queue.
type queued struct {
	meta.AuditRecord
	stored chan uint64 // receives the batch; nil if nobody waits
}

// New returns a recorder. It fails if the audit file cannot be opened. Records are written while Run runs,
// and Close must be called.
func New(cfg Config) (*Recorder, error) {
	r := &Recorder{cfg: cfg, wake: make(chan struct{}, 1), summaries: newSummaries()}
	var s metric.Set
	r.dropped = s.Counters("waystation_audit_dropped_records_total", "Audit records that did not reach the cluster's audit or the audit file.", "to", "cluster")
	lost := r.dropped.WithLabelValues("file")
	if err := s.Register(cfg.Registerer); err != nil {
		return nil, err
	}
	if cfg.File == "" {
		return r, nil
	}
	var err error
	r.file, err = openFile(cfg.File, cfg.Logger, lost)
	return r, err
}

// Close writes the remaining records to the audit file, and waits at most two seconds for that. It may
// be called twice.
func (r *Recorder) Close() {
	r.closed.Do(func() {
		r.flushSummaries(anyNamespace)
		r.file.close()
	})
}

// Change records a change in a namespace, or in meta.AuditOfCluster. It keeps record, and waits briefly
// until it is stored.
func (r *Recorder) Change(ns namespace.ID, record *waystationv1.AuditRecord) {
	stored := make(chan uint64, 1)
	record.Kind, record.Count = KindChange, 1
	if r.write(meta.AuditQueue{Namespace: ns}, record, stored) {
		select {
		case <-stored:
		case <-time.After(storeWait):
		}
	}
}

// write reports whether the record was queued for meta.
func (r *Recorder) write(q meta.AuditQueue, record *waystationv1.AuditRecord, stored chan uint64) bool {
	record.Node, record.Detail, record.Outcome = r.cfg.Node, clean(record.GetDetail()), clean(record.GetOutcome())
	r.file.write(record)
	data, err := proto.Marshal(record)
	if err != nil {
		r.cfg.Logger.Error("encode audit record", slog.Any("error", err))
		return false
	}
	return r.cfg.Store.Enabled() && r.enqueue(queued{meta.AuditRecord{AuditQueue: q, Data: data}, stored})
}

// clean makes a user's text fit for a record.
func clean(text string) string {
	if text = apikey.Redact(text); len(text) > MaxDetailBytes {
		text = text[:MaxDetailBytes] + "…"
	}
	return strings.ToValidUTF8(text, "?")
}

func (r *Recorder) enqueue(q queued) bool {
	r.mu.Lock()
	full := len(r.queue) >= maxQueued || q.Summary && len(r.queue) >= maxQueued/2
	warn := full && !r.dropping
	if r.dropping = full; !full {
		r.queue = append(r.queue, q)
	}
	r.mu.Unlock()
	if full && q.Data != nil {
		r.dropped.WithLabelValues("cluster").Inc()
	}
	if warn {
		r.cfg.Logger.Warn("audit records are dropped, because the meta group does not store them: see `status`")
	}
	cadence.Wake(r.wake)
	return !full
}

// Drain writes all summaries of a node that stops, and waits at most a second until they are stored. It
// does not involve meta unless there is something to store.
func (r *Recorder) Drain(ctx context.Context) { r.flush(ctx, false, anyNamespace) }

func anyNamespace(namespace.ID) bool { return true }

// flush writes the summaries of some namespaces, and waits at most a second until this node can read them in
// the cluster's audit. With always, it appends to the audit even if no record waits.
func (r *Recorder) flush(ctx context.Context, always bool, of func(namespace.ID) bool) {
	r.flushSummaries(of)
	r.mu.Lock()
	waiting := len(r.queue) > 0
	r.mu.Unlock()
	stored := make(chan uint64, 1)
	if !always && !waiting || !r.cfg.Store.Enabled() || !r.enqueue(queued{stored: stored}) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, storeWait)
	defer cancel()
	select {
	case batch := <-stored:
		r.cfg.Store.AwaitBatch(ctx, batch)
	case <-ctx.Done():
	}
}

// Run stores records in meta and writes the summaries that are due, until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	var summaries sync.WaitGroup
	defer summaries.Wait()
	summaries.Go(func() { r.runSummaries(ctx) })
	expiry := time.NewTicker(expiryInterval)
	defer expiry.Stop()
	for {
		select {
		case <-r.wake:
			r.storeQueued(ctx)
		case now := <-expiry.C:
			if at, err := r.cfg.Store.AuditExpiresMs(); err == nil && at != 0 && at < now.UnixMilli() {
				r.enqueue(queued{}) // every batch deletes the records that have expired
			}
		case <-ctx.Done():
			return
		}
	}
}

func (r *Recorder) storeQueued(ctx context.Context) {
	for ctx.Err() == nil {
		r.mu.Lock()
		list := r.queue[:min(len(r.queue), meta.MaxAuditBatch)]
		r.mu.Unlock()
		if len(list) == 0 {
			return
		}
		batch := rand.Uint64() // it only has to differ from the previous one
		if !r.store(ctx, batch, list) {
			return
		}
		r.mu.Lock()
		if r.queue = r.queue[len(list):]; len(r.queue) == 0 {
			r.queue = nil
		}
		r.mu.Unlock()
		for _, q := range list {
			if q.stored != nil {
				q.stored <- batch
			}
		}
	}
}

// store retries until the batch is stored, and returns false if ctx ends first.
func (r *Recorder) store(ctx context.Context, batch uint64, list []queued) bool {
	var records []meta.AuditRecord
	for _, q := range list {
		if q.Data != nil {
			records = append(records, q.AuditRecord)
		}
	}
	for {
		err := r.cfg.Store.Append(ctx, batch, records)
		if err == nil {
			return true
		}
		if !errors.Is(err, context.Canceled) {
			r.cfg.Logger.Debug("audit records are not stored yet", slog.Any("error", err))
		}
		if !cadence.Sleep(ctx, retryDelay) {
			return false
		}
	}
}
