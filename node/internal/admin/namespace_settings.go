package admin

import (
	"cmp"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/protocol/feature"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// applySettings copies the settings that s contains into l. An error names the field and its valid
// values.
func (r *Namespaces) applySettings(l *repository.Limits, s *waystationv1.NamespaceSettings) error {
	if s == nil {
		return nil
	}
	var u settingsUpdate
	u.store(namespaceFields(), s, l)
	if limit := r.admin.Settings.Limits.ContentBytes; s.GetMaxPacketBytes() > uint64(limit) {
		u.refuse("max_packet_bytes", "must be at most %v, the nodes' --max-content-bytes, or 0 for that value", limit)
	} else if s.MaxPacketBytes != nil {
		l.PacketBytes = s.GetMaxPacketBytes()
	}
	if s.GetKeep() != nil || s.GetRetention() != nil {
		cluster, _ := r.clusterLimits()
		u.checkKeep(l.KeepMs, cmp.Or(l.RetentionMs, cluster.RetentionMs))
	}
	if s.GetAllowUntaken() && r.admin.Meta.View().Cluster.FeatureLevel < feature.UntakenStays {
		u.refuse("allow_untaken", "needs feature level %d: update all nodes, and run `waystation upgrade --yes`", feature.UntakenStays)
	}
	return u.err
}

// checkKeep refuses to promise more than the retention allows. retentionMs is 0 if it is unknown.
func (u *settingsUpdate) checkKeep(keepMs, retentionMs uint64) {
	if retentionMs != 0 && keepMs > retentionMs {
		u.refuse("keep", "is %s, but no packet stays longer than the retention of %s: raise the retention, or lower keep",
			days.Format(time.Duration(keepMs)*time.Millisecond), days.Format(time.Duration(retentionMs)*time.Millisecond))
	}
}

// clusterLimits returns the values for which a namespace's unset limits stand. ok is false if this
// node has no partition that knows them.
func (r *Namespaces) clusterLimits() (l repository.Limits, ok bool) {
	for _, p := range r.admin.Relay.Partitions() {
		var c repository.Config
		if err := p.View(func(m *repository.View) error { c = m.Config(); return nil }); err == nil && c.Version != 0 {
			return l.Or(&c), true
		}
	}
	return l, false
}

// limitsInForce completes a namespace's own limits with the cluster's.
func limitsInForce(own, cluster repository.Limits) repository.Limits {
	return own.Or(&repository.Config{
		RetentionMs: cluster.RetentionMs, DedupWindowMs: cluster.DedupWindowMs, BacklogPackets: cluster.BacklogPackets, BacklogBytes: cluster.BacklogBytes,
	})
}

// limitsToProto leaves out the limits that are not set.
func limitsToProto(l repository.Limits) *waystationv1.NamespaceSettings {
	s := &waystationv1.NamespaceSettings{}
	if namespaceFields().load(&l, s, false); l.PacketBytes != 0 {
		s.MaxPacketBytes = &l.PacketBytes
	}
	return s
}

// ContentLimit returns the size of the largest content that a namespace accepts at this node. It uses only this node's view.
func (r *Namespaces) ContentLimit(name string) int {
	record, _ := r.admin.Meta.View().Namespace(name)
	c, _ := decodeNamespace(record) // an unknown or damaged record has no limit of its own
	return int(r.contentLimit(c.PacketBytes))
}

func (r *Namespaces) contentLimit(ofNamespace uint64) uint64 {
	ofNode := uint64(r.admin.Settings.Limits.ContentBytes)
	return min(cmp.Or(ofNamespace, ofNode), ofNode)
}
