package repository

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/waystation/waystation/internal/protocol/namespace"
)

// The model's rules hold unchanged in a namespace whose limits differ from the cluster's, whatever its
// neighbours do under the same plain names. The namespace is then deleted in mid-flight.

const modelNamespace = namespace.ID(0x100) // its neighbours' numbers differ in the bytes that keys escape

// configureNamespace sets a backlog limit that is never reached, because a full backlog would evict packets.
func (m *referenceModel) configureNamespace(level uint64) modelCommand {
	own := Limits{RetentionMs: modelRetention, DedupWindowMs: hour, BacklogPackets: 1 << 20}
	return uncheckedCommand(together(
		settings(func(c *Config) {
			c.FeatureLevel, c.ProducerIdleMs = level, modelIdle
			c.RetentionMs, c.DedupWindowMs, c.BacklogPackets = 10*minute, minute, 5
		}),
		setNamespaceOf(m.ns, 1, own),
	))
}

func uncheckedCommand(build func(*EntryBuilder)) modelCommand {
	return modelCommand{build, func(res *Results) { res.Publish, res.Grants, res.Settles = nil, nil, nil }}
}

// neighbour returns a command in another namespace. It leaves no lease, deadline or fence, because
// the model predicts which of those a command with a limit reaches.
func (m *referenceModel) neighbour() modelCommand {
	k := m.rng.IntN(4)
	id, g := []namespace.ID{namespace.Default, 1, modelNamespace - 1, modelNamespace + 1}[k], GroupID(10+k)
	repo := id.Qualify(namespace.Plain(m.anyRepo().name))
	switch m.rng.IntN(10) {
	case 0, 1:
		l := Limits{RetentionMs: uint64(m.anyOf(0, minute, day)), DedupWindowMs: uint64(m.anyOf(0, 3*minute, hour, day)), DiskBytes: uint64(m.anyOf(0, 20))}
		return uncheckedCommand(together(setNamespaceOf(id, m.index(), l), setGroupIn(id, g, nil), backfillOf(g, 2)))
	case 2:
		return uncheckedCommand(together(dropNamespaceOf(id), removeOf(uint32(m.rng.IntN(20)))))
	case 3:
		return uncheckedCommand(removeOf(uint32(1 + m.rng.IntN(20))))
	case 4:
		done := Settle{Group: g, Repo: []byte(repo), Token: Token(m.index() + 1), Kind: SettleExpire}
		return uncheckedCommand(together(grantOf(g, repo, 1), settleOf(done)))
	}
	p := positioned(fmt.Sprint("p", m.rng.IntN(2)), m.index(), 1)
	p.ID = fmt.Appendf(nil, "id%d", m.rng.IntN(12))
	return uncheckedCommand(publishOf(repo, p))
}

func TestNamespaceAgainstModel(t *testing.T) {
	seeds := 5
	if testing.Short() {
		seeds = 2
	}
	for i := range cmp.Or(*modelSeeds, seeds) {
		seed := *modelFirst + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newModelIn(t, seed, modelNamespace, startLevel(seed))
			for step := range 300 {
				if m.step(); m.rng.IntN(3) == 0 {
					m.run(m.neighbour())
				}
				if step%20 == 0 && m.first().LogTime() == m.now {
					checkMemory(t, fmt.Sprint("entry ", m.index()), m.replicas[step/20%2])
				}
			}
			m.deleteNamespace()
		})
	}
}

// deleteNamespace deletes the model's namespace in small steps, among other maintenance and restarts.
func (m *referenceModel) deleteNamespace() {
	m.do(together(m.publish().build, dropNamespaceOf(m.ns)))
	others := []func(uint32) func(*EntryBuilder){expireOf, sweepOf, housekeepOf, parkOf}
	for m.dueIn(0).Remove {
		m.now += int64(m.anyOf(0, 0, second, hour))
		m.do(together(others[m.rng.IntN(4)](3), removeOf(uint32(1+m.rng.IntN(30))), others[m.rng.IntN(4)](3), m.publish().build))
		rep := m.replicas[m.rng.IntN(2)]
		checkState(m.t, rep)
		checkMemory(m.t, fmt.Sprint("entry ", m.index()), rep)
		if m.rng.IntN(4) == 0 {
			rep.restart()
		}
	}
	for _, rep := range m.replicas {
		m.spillAll(rep)
		checkState(m.t, rep)
	}
	m.checkNothingLeftOf(m.ns)
}
