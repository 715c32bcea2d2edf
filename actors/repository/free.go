package repository

import "bytes"

// A group that does not block any more lets the lanes go on that dead letters hold. There may be any number of them, so
// the upkeep frees some with each entry. Its task is a record of the parking table without a repository: the value is
// where among the group's dead letters it goes on.

// scheduleUnblocking begins these tasks when the corrected rules begin: under the former ones, a group that did not block any
// more left its held lanes as they were.
func (m *Machine) scheduleUnblocking() {
	for _, g := range m.groups {
		if g.cfg.OrderPolicy != OrderBlock && g.dead > 0 {
			m.eff.set(m.keyParking(g.cfg.ID, ""), nil)
		}
	}
}

// unblockLanes looks at the dead letters of at most limit repositories, and frees the lanes that one of them holds. key is
// the task's. n is at least 1.
func (m *Machine) unblockLanes(g *group, key []byte, limit int) (n int, err error) {
	from, _, err := m.get(key)
	if err != nil {
		return 0, err
	}
	from = bytes.Clone(from)
	prefix := bytes.Clone(appendU32(m.key(tableDead), uint32(g.cfg.ID)))
	for ; n < limit; n++ {
		var name []byte
		if g.cfg.OrderPolicy != OrderBlock { // else it blocks again: what is still held stays so
			if name, err = m.nextRepoWithDead(prefix, from); err != nil {
				return n, err
			}
		}
		if name == nil {
			m.eff.delete(key)
			return n + 1, nil
		}
		if err := m.unblockLane(g, name); err != nil {
			return n, err
		}
		from = prefixEnd(appendRepo([]byte(nil), name))
	}
	m.eff.set(key, from)
	return n, nil
}

// nextRepoWithDead is the first repository with a dead letter whose key begins with prefix and is not below from; nil: there is
// none.
func (m *Machine) nextRepoWithDead(prefix, from []byte) (name []byte, err error) {
	var failed error
	err = m.scan(append(bytes.Clone(prefix), from...), prefixEnd(prefix), func(k, _ []byte) bool {
		found, _, ok := splitRepo(k[len(prefix):])
		if !ok {
			failed = &CorruptError{bytes.Clone(k), "dead letter"}
		}
		name = bytes.Clone(found)
		return false
	})
	if failed != nil {
		err = failed
	}
	return name, err
}

// unblockLane does to a lane that a dead letter holds what the group's policy says now.
func (m *Machine) unblockLane(g *group, name []byte) error {
	r, err := m.loadRepo(name)
	if err != nil {
		return err
	}
	l, err := m.loadLane(g, r)
	if err != nil || l.blockedSeq == 0 {
		return err
	}
	seq := l.blockedSeq
	l.blockedSeq, l.dirty = 0, true
	if err := m.advanceCursor(g, r, l, l.blockedRank, seq); err != nil || g.cfg.OrderPolicy != OrderPark {
		return err
	}
	return m.startParking(g, r, l)
}
