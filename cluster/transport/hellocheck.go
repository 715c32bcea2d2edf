package transport

import (
	"fmt"
	"sync"

	"github.com/waystation/waystation/cluster/identity"
)

// ownHello returns this node's hello for node to. dials is set if this node dialled the connection.
func (t *Transport) ownHello(kind ConnKind, to identity.NodeID, dials bool) Hello {
	acked := ""
	if t.cfg.Acked != nil {
		if acked = t.cfg.Acked(to); len(acked) > MaxAcked {
			t.cfg.Logger.Error("list of acknowledged indexes not sent to a peer: it is too long", "node", to, "bytes", len(acked), "most", MaxAcked)
			acked = ""
		}
	}
	var dialled identity.NodeID
	if dials {
		dialled = to
	}
	var receivers uint8
	if kind == ConnRaft && t.cfg.Receivers > 1 {
		receivers = uint8(min(t.cfg.Receivers, maxReceivers))
	}
	return Hello{
		Acked: acked, Version: Version, Oldest: OldestVersion, Cluster: *t.cluster.Load(), Node: t.cfg.Self,
		Boot: t.cfg.Boot, Life: t.cfg.Life, Name: t.cfg.Name, Feature: t.cfg.Feature, Format: t.cfg.Format,
		SnapshotTurns: kind.carriesSnapshots(), FarLinks: kind == ConnRaft, Rests: kind == ConnRaft, Receivers: receivers,
		Wall: t.cfg.Wall(), Dialled: dialled, Kind: kind,
	}
}

// checkHello returns an error if a peer must be refused. It checks the protocol versions first,
// because the other fields mean nothing without a common version.
func (t *Transport) checkHello(h Hello) error {
	cluster := *t.cluster.Load()
	switch {
	case h.Version < OldestVersion || h.Oldest > Version:
		return fmt.Errorf("%w: node %s speaks protocols %d to %d, this one %d to %d",
			ErrIncompatible, h.Node, h.Oldest, h.Version, OldestVersion, Version)
	case cluster.IsZero():
		return fmt.Errorf("%w: node %s", ErrNotMember, t.cfg.Self)
	case h.Cluster.IsZero():
		return fmt.Errorf("%w: node %s", ErrNotMember, h.Node)
	case h.Cluster != cluster:
		return fmt.Errorf("%w: node %s is in %s, node %s in %s", ErrAnotherCluster, h.Node, h.Cluster, t.cfg.Self, cluster)
	case h.Node == t.cfg.Self && h.Boot == t.cfg.Boot && h.Life == t.cfg.Life:
		return fmt.Errorf("%w: node %s", ErrDialledSelf, h.Node)
	case h.Node == t.cfg.Self:
		return fmt.Errorf("%w: node %s runs as boot %d life %x here, as boot %d life %x at %v",
			ErrCopied, h.Node, t.cfg.Boot, t.cfg.Life, h.Boot, h.Life, h.Remote)
	}
	if err := t.incarnations.check(h); err != nil {
		return err
	}
	if t.cfg.Admit == nil {
		return nil
	}
	return t.cfg.Admit(h)
}

// checkInboundHello checks the hello of a peer that dialled this node.
func (t *Transport) checkInboundHello(h Hello) error {
	if err := t.checkHello(h); err != nil {
		return err
	}
	if h.Dialled != t.cfg.Self {
		return fmt.Errorf("%w: this is %s, not %s", ErrWrongNode, t.cfg.Self, h.Dialled)
	}
	if h.Kind < ConnRaft || h.Kind > ConnSnapshotSeries && !h.Kind.isReceiver() {
		return fmt.Errorf("%w: %s", ErrIncompatible, h.Kind)
	}
	return nil
}

// checkOutboundHello checks the hello of a peer that this node dialled.
func (t *Transport) checkOutboundHello(h Hello, expected identity.NodeID) error {
	if h.Node != expected && h.Node != t.cfg.Self {
		return fmt.Errorf("%w: %s answers, not %s", ErrWrongNode, h.Node, expected)
	}
	return t.checkHello(h)
}

// incarnation identifies one start of a data folder.
type incarnation struct{ boot, life uint64 }

// incarnationTable remembers the newest admitted incarnation of each node. An older incarnation, or
// a different one with the same boot counter, is a copied data folder.
type incarnationTable struct {
	limit  int
	mu     sync.Mutex
	byNode map[identity.NodeID]incarnation
}

// check returns an error if h is from a copied data folder, or the table is full.
func (l *incarnationTable) check(h Hello) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	known, ok := l.byNode[h.Node]
	switch {
	case !ok && len(l.byNode) >= l.limit:
		return fmt.Errorf("%w: the limit of %d known nodes is reached", ErrRefused, len(l.byNode))
	case !ok, h.Boot > known.boot, h.Boot == known.boot && h.Life == known.life:
		return nil
	default:
		return fmt.Errorf("%w: node %s was seen as boot %d life %x, now as boot %d life %x",
			ErrCopied, h.Node, known.boot, known.life, h.Boot, h.Life)
	}
}

// record stores h's incarnation. fresh is set if it replaces an older one. ok is false if a
// conflicting incarnation was recorded first.
func (l *incarnationTable) record(h Hello) (fresh, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known, seen := l.byNode[h.Node]
	now := incarnation{h.Boot, h.Life}
	if seen && known != now && known.boot >= h.Boot {
		return false, false
	}
	l.byNode[h.Node] = now
	return seen && known != now, true
}

func (l *incarnationTable) forget(n identity.NodeID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byNode, n)
}
