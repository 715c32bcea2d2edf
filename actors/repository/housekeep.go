package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// applyHousekeep drops expired dedup buckets, at most limit idle producers, and at most limit old
// fences.
func (m *Machine) applyHousekeep(limit int) error {
	if m.state.Replays(legacy.NoWaitingIDs) {
		m.replayDropBuckets()
	} else if err := m.retireBuckets(limit); err != nil {
		return err
	}
	list, err := m.listDue(record.TableIdleProducer, m.state.LogTimeMs-int64(m.state.Cfg.ProducerIdleMs), limit)
	if err != nil {
		return err
	}
	for i := range list {
		name, producer, ok := record.SplitRepo(list[i].suffix)
		if !ok {
			return state.Corrupt(list[i].key, "producer index")
		}
		if m.state.Namespace(namespace.Of(name)) == nil { // the namespace's removal deletes the producer
			m.eff.Results.WorkDone++
			m.eff.delete(list[i].key)
			continue
		}
		r, err := m.state.LoadRepo(name)
		if err != nil {
			return err
		}
		p, err := m.state.FindProducer(r, producer)
		if err != nil {
			return err
		}
		m.eff.Results.WorkDone++
		m.eff.delete(list[i].key)
		if m.state.IdleExpired(p.SeenMs, m.state.LogTimeMs) {
			m.dropProducer(r, producer, p)
		} else { // active since then: the index time is only a lower bound
			m.eff.set(m.state.Keys.IdleProducer(p.SeenMs, r.ID, producer), nil)
		}
	}
	m.dropFences(limit)
	if err := m.updateRedrivenDeadlines(limit); err != nil {
		return err
	}
	if !m.state.Replays(legacy.NoExpiryIndex) {
		if err := m.runExpiries(limit); err != nil {
			return err
		}
	}
	return m.runRechecks(limit)
}
