package sim

import (
	"errors"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// partitionMachine is the state machine of a partition on one node.
type partitionMachine struct {
	w       *world
	id      storage.RaftGroupID
	state   *storage.State
	machine *repository.Machine
	eff     repository.Effects
}

func newPartition(w *world, l *process, g storage.RaftGroupID) (*partitionMachine, error) {
	p := &partitionMachine{w: w, id: g}
	return p, p.reload(l)
}

func (p *partitionMachine) reload(l *process) (err error) {
	p.state = l.states
	p.machine, err = repository.New(partitionOf(p.id), stateReader{l.states}, repository.Options{CachedRepositories: 2})
	return err
}

type stateReader struct{ state storage.Reader }

func (r stateReader) Get(key []byte) ([]byte, bool, error) {
	v, err := r.state.Get(key)
	if errors.Is(err, storage.ErrNotFound) {
		return nil, false, nil
	}
	return v, err == nil, err
}

func (r stateReader) Scan(lower, upper []byte, visit func(key, value []byte) bool) error {
	return r.state.Scan(lower, upper, visit)
}

func (p *partitionMachine) appliedState() (uint64, []byte, error) {
	_, confKey := repository.RaftStateKeys(partitionOf(p.id))
	conf, err := p.state.Get(confKey)
	if errors.Is(err, storage.ErrNotFound) {
		err = nil
	}
	return p.machine.Applied(), conf, err
}

func (p *partitionMachine) keyRange() (lower, upper []byte) {
	return repository.KeyRange(partitionOf(p.id))
}

// apply applies an entry, and writes its effects and the applied index in one batch.
func (p *partitionMachine) apply(g *raftGroup, e storage.Entry) any {
	p.eff.Reset()
	p.w.must(p.machine.Apply(e.Index, e.Term, e.Data, &p.eff))
	p.commit()
	p.w.oracle.checkApplied(g, e, &p.eff, p.machine)
	return &p.eff.Results
}

// applyConf applies a configuration change.
func (p *partitionMachine) applyConf(g *raftGroup, e storage.Entry, conf replica.Conf) {
	p.eff.Reset()
	p.w.must(p.machine.ApplyConf(e.Index, conf.Marshal(), &p.eff))
	p.commit()
	p.w.oracle.checkApplied(g, e, &p.eff, p.machine)
}

func (p *partitionMachine) commit() {
	b := p.state.NewBatch()
	p.eff.Each(func(kind repository.OpKind, key, value []byte) {
		switch kind {
		case repository.OpSet:
			b.Set(key, value)
		case repository.OpSetNew:
			b.SetNew(key, value)
		case repository.OpDelete:
			b.Delete(key)
		case repository.OpDeleteRange:
			b.DeleteRange(key, value)
		}
	})
	p.w.must(b.Commit())
}

func (p *partitionMachine) spill(g *raftGroup, upTo uint64, n int) bool {
	for ; n > 0 && p.machine.Spilled() < upTo; n-- {
		index := p.machine.Spilled() + 1
		p.eff.Reset()
		p.w.must(p.machine.Spill(index, func() ([]byte, error) { return g.entryData(index) }, &p.eff))
		p.commit()
	}
	return p.machine.Spilled() >= upTo
}

func (p *partitionMachine) durable(r storage.Reader, upTo uint64) bool {
	for _, key := range [][]byte{p.machine.AppliedKey(), p.machine.SpilledKey()} {
		v, err := r.Get(key)
		p.w.must(err)
		at, err := repository.DecodeIndex(v)
		p.w.must(err)
		if at < upTo {
			return false
		}
	}
	return true
}

// payload returns the bytes that ref refers to: from the log, else from the spill.
func (p *partitionMachine) payload(g *raftGroup, ref repository.Ref) ([]byte, error) {
	if _, ok := g.cache.Data(ref.Index); ok || ref.Index > g.proc.logs.Truncated(g.id).Index {
		data, err := g.entryData(ref.Index)
		if err != nil {
			return nil, err
		}
		return data[ref.Offset : ref.Offset+ref.Length], nil
	}
	data, ok, err := p.machine.ReadSpill(ref)
	if err == nil && !ok {
		err = errors.New("payload is neither in the log nor spilled")
	}
	return data, err
}
