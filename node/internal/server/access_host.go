package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/node/internal/admin"
)

// accessHost gives access control its view of the cluster. Access control starts before the node is open, so the fields are set later.
type accessHost struct {
	*admin.Access                      // assigned later, before the gate starts
	opened        atomic.Pointer[node] // set once the node has opened meta
}

func (h *accessHost) node() *node { return h.opened.Load() }

// View implements access.Cluster.
func (h *accessHost) View() *meta.View {
	if n := h.node(); n != nil {
		return n.meta.View()
	}
	return nil
}

// CaughtUp implements access.Cluster.
func (h *accessHost) CaughtUp() bool { return h.node().caughtUp() }

// Size implements quota.Cluster.
func (h *accessHost) Size() int { return len(h.View().Members()) }

// auditStore implements audit.Store.
type auditStore struct{ host *accessHost }

func (s auditStore) self() identity.NodeID { return s.host.node().stores.id.Node }

// Enabled implements audit.Store.
func (s auditStore) Enabled() bool {
	v := s.host.View()
	return v != nil && v.Cluster.FeatureLevel >= feature.Oldest
}

// Append implements audit.Store.
func (s auditStore) Append(ctx context.Context, batch uint64, records []meta.AuditRecord) error {
	return s.host.node().calls.AppendAudit(ctx, &meta.AppendAudit{Writer: s.self(), Batch: batch, Records: records})
}

// AwaitBatch implements audit.Store. It polls, because the audit is not part of meta's view. It gives up soon,
// because a later batch of this node may have replaced the mark.
func (s auditStore) AwaitBatch(ctx context.Context, batch uint64) {
	const polls, interval = 50, 5 * time.Millisecond
	for range polls {
		if last, err := s.host.node().meta.LastAuditBatch(s.self()); err != nil || last == batch || ctx.Err() != nil {
			return
		}
		time.Sleep(interval)
	}
}

// ScanAudit implements audit.Store.
func (s auditStore) ScanAudit(from meta.AuditSeq, visit func(meta.AuditSeq, meta.AuditRecord) bool) error {
	return s.host.node().meta.ScanAudit(from, visit)
}

// ScanAuditBackward implements audit.Store.
func (s auditStore) ScanAuditBackward(r meta.AuditRange, visit func(meta.AuditSeq, meta.AuditRecord) bool) error {
	return s.host.node().meta.ScanAuditBackward(r, visit)
}

// AuditExpiresMs implements audit.Store.
func (s auditStore) AuditExpiresMs() (int64, error) { return s.host.node().meta.AuditExpiresMs() }
