package view

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// TimerTotals returns the number and size of a repository's pending timers, without those from before feature.TimerLimits.
func (m *View) TimerTotals(repo string) (record.SendTotals, error) {
	return m.state.LoadTimerTotals(repo)
}

// TimersAreFullForWorkers reports whether a repository's timers refuse even those of workers.
func (m *View) TimersAreFullForWorkers(repo string) (bool, error) {
	ns := m.peekLiveNamespace(namespace.Of(repo))
	if ns == nil {
		return false, nil
	}
	return m.state.TimersAreFull(ns, repo, true)
}

// RefusesSend reports whether Apply would certainly refuse a new send, because its target's backlog or timers are full.
func (m *View) RefusesSend(repo []byte, p *wire.Packet) (bool, error) {
	if p.HasTimer {
		full, err := m.TimersAreFullForWorkers(string(repo))
		if !full || err != nil {
			return false, err
		}
		replaces, err := m.HasTimer(string(repo), wire.TimerOf(p.Raw).Name)
		return !replaces, err
	}
	ns := m.peekLiveNamespace(namespace.Of(repo))
	r, err := m.state.LoadRepo(repo)
	if ns == nil || err != nil || !ns.IsBacklogFullForWorkers(r.RetainedPackets(), r.Bytes) {
		return false, err
	}
	if exempt, err := m.state.SendsAreFull(r.ID); exempt || err != nil {
		return false, err
	}
	evicts, err := m.CanEvict(repo)
	return !evicts, err
}

// HasTimer reports whether a repository has a pending or fired timer of that name.
func (m *View) HasTimer(repo string, name []byte) (bool, error) {
	return m.state.GetRecord(m.state.Keys.Timer(repo, name), func([]byte) error { return nil })
}

// HeldBytes returns the size of the states, checkpoints, timers and waiting sends of all namespaces.
func (m *View) HeldBytes() (sum uint64) {
	m.EachNamespace(func(id namespace.ID, _ uint64) { sum += m.NamespaceUsage(id).Held })
	return sum
}

// NearLimit describes a repository whose state, timers or waiting sends have reached half of their limit.
type NearLimit struct {
	What  string // "state", "timer" or "send"
	Group string // the stored name, for a state
	Repo  string // the stored name
	record.SendTotals
}

// NearLimits returns such repositories, sorted by name. It finds only those that have been written since the partition was loaded.
func (m *View) NearLimits() (list []NearLimit, err error) {
	for hint := range m.state.NearLimit {
		x, near, err := m.checkNearLimit(hint)
		switch {
		case err != nil:
			return nil, err
		case near:
			list = append(list, x)
		default:
			delete(m.state.NearLimit, hint)
		}
	}
	slices.SortFunc(list, func(a, b NearLimit) int {
		return cmp.Or(cmp.Compare(a.Repo, b.Repo), cmp.Compare(a.What, b.What), cmp.Compare(a.Group, b.Group))
	})
	return list, nil
}

func (m *View) checkNearLimit(hint state.NearLimit) (x NearLimit, near bool, err error) {
	x.Repo = hint.Repo
	ns, g := m.state.Namespace(namespace.Of(x.Repo)), m.state.Group(hint.Group)
	switch {
	case ns == nil, hint.Table == record.TableValue && g == nil:
		return x, false, nil
	case hint.Table == record.TableValue:
		var v record.Value
		_, err = m.state.GetRecord(m.state.Keys.Value(hint.Group, x.Repo, 0), v.Decode)
		x.What, x.Group, x.Bytes = "state", g.Cfg.Name, uint64(len(v.Data))
		return x, state.IsNear(x.Bytes, wire.MaxStateBytes), err
	case hint.Table == record.TableTimer:
		x.What = "timer"
		x.SendTotals, err = m.state.LoadTimerTotals(x.Repo)
	default:
		x.What = "send"
		x.SendTotals, err = m.state.LoadSendTotals(x.Repo)
	}
	return x, ns.IsNearBacklog(x.SendTotals), err
}
