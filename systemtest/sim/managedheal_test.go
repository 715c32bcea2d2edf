package sim

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// finishManaged ends a healed run. It checks every replica, and then turns keep off: all packets that
// were only kept must go.
func (w *world) finishManaged(do func(op) error) error {
	if _, err := w.try(op{kind: opVerify}, w.verifyManaged); err != nil {
		return err
	}
	for i := range w.catalog.namespaces {
		if ns := &w.catalog.namespaces[i]; ns.KeepMs != 0 {
			ns.KeepMs, ns.Version = 0, ns.Version+1
		}
	}
	w.catalog.drained = true
	if err := w.finish(do); err != nil {
		return err
	}
	if w.settings.Costly > 0 {
		if err := w.finishCostly(do); err != nil {
			return err
		}
	}
	_, err := w.try(op{kind: opVerify}, w.verifyManaged)
	return err
}

// verifyManaged checks all counts and all payloads of every replica that is up to date.
func (w *world) verifyManaged(op) bool {
	for _, g := range w.partitions() {
		for _, r := range w.oracle.view.DesiredReplicas(g) {
			x := w.group(w.machineOf(r.Node), int(g))
			w.oracle.verify(x)
			w.oracle.checkPackets(x, namespace.Default)
			w.oracle.checkPackets(x, w.catalog.second())
			w.oracle.checkDepths(x)
		}
	}
	return true
}

// checkPackets checks a namespace's stored packets and their totals on one replica.
func (o *oracle) checkPackets(g *raftGroup, ns namespace.ID) {
	var packets, size uint64
	for _, repo := range o.w.reposIn(int(g.id), ns) {
		list, err := g.part.machine.Packets([]byte(repo), 0, allPackets, nil)
		o.w.must(err)
		for _, x := range list {
			o.checkPayload(g, repo, x.Seq, x.Ref)
		}
		r := o.groups[g.id].repos[repo]
		for seq, f := range r.fates {
			if f.stored {
				packets, size = packets+1, size+uint64(len(r.bySeq[seq].content))
			}
		}
	}
	if n, b := g.part.machine.NamespaceRetained(ns); n != packets || b != size {
		o.w.violate("node %d: namespace %d counts %d packets and %d bytes, instead of %d and %d", g.proc.id, ns, n, b, packets, size)
	}
}

// checkDepths checks that nothing waits on one replica, and that its dead letters are counted and
// readable.
func (o *oracle) checkDepths(g *raftGroup) {
	m := g.part.machine
	counted := map[repository.GroupID]uint64{}
	m.Depths(func(c *repository.GroupConfig, waiting [repository.Priorities]uint64, dead uint64) {
		if counted[c.ID] = dead; waiting != [repository.Priorities]uint64{} {
			o.w.violate("node %d: group %d counts %v waiting packets, and has none", g.proc.id, c.ID, waiting)
		}
	})
	for _, c := range m.Groups() {
		list, _, err := m.DeadLetters(c.ID, nil, nil, allPackets)
		o.w.must(err)
		if uint64(len(list)) != counted[c.ID] {
			o.w.violate("node %d: group %d counts %d dead letters, and has %d", g.proc.id, c.ID, counted[c.ID], len(list))
		}
		for i := range list {
			o.checkPayload(g, list[i].Repo, list[i].Seq, list[i].Ref)
		}
	}
}

// unfinishedManaged describes some work of a managed run that is not finished, or returns "".
func (w *world) unfinishedManaged() string {
	if marks := w.catalog.marks; len(marks) > 0 {
		return fmt.Sprintf("the mark %+v is not confirmed", marks[0].mark)
	}
	for _, g := range w.partitions() {
		t := w.oracle.groups[g]
		for _, check := range []func(*world, storage.RaftGroupID) string{t.behindCatalog, t.unfinishedSchedule, t.leftoverNamespace, t.leftoverPacket} {
			if why := check(w, g); why != "" {
				return why
			}
		}
	}
	if w.statefulRun != nil {
		return w.statefulRun.unfinished()
	}
	return ""
}

// behindCatalog describes a namespace or group that is not up to date in a partition.
func (t *groupModel) behindCatalog(w *world, g storage.RaftGroupID) string {
	for _, want := range w.catalog.namespaces {
		if w.catalog.isDeleted(want.ID) {
			want.Version = 0
		}
		if t.managed.namespaces[want.ID].Version != want.Version {
			return fmt.Sprintf("namespace %d is not at version %d in partition %d", want.ID, want.Version, g)
		}
	}
	for _, s := range w.catalog.groups {
		if w.deletedGroups[s.id] != 0 {
			continue
		}
		if x, ok := w.newestMachine(g).GroupProgress(s.id); !ok || !x.Final || t.consumers[s.id].Version != s.version {
			return fmt.Sprintf("group %d is not up to date in partition %d: %+v", s.id, g, x)
		}
	}
	return ""
}

// newestMachine returns the state of the partition's replica that has applied the most.
func (w *world) newestMachine(g storage.RaftGroupID) (m *repository.Machine) {
	for i := 1; i < len(w.nodes); i++ {
		if x := w.group(i, int(g)); x != nil && x.install == nil && (m == nil || x.applied > m.Applied()) {
			m = x.part.machine
		}
	}
	return m
}

func (t *groupModel) countKeys(match func(key string) bool) (n int) {
	for key := range t.kv {
		if match(key) {
			n++
		}
	}
	return n
}

// escapeRepo returns a name as it stands in keys, without the terminator.
func escapeRepo(name string) string { return strings.ReplaceAll(name, "\x00", "\x00\xff") }

// leftoverNamespace describes a deleted namespace that still has records.
func (t *groupModel) leftoverNamespace(w *world, g storage.RaftGroupID) string {
	for id := namespace.ID(1); id < w.catalog.second(); id++ {
		prefix, number := escapeRepo(id.Qualify("")), string(binary.BigEndian.AppendUint32(nil, uint32(id)))
		if n := t.countKeys(func(key string) bool {
			byNumber := key[2] == tableNamespace || key[2] == tableNamespaceAge || key[2] == tableKeptAge
			return strings.Contains(key, prefix) || byNumber && strings.HasPrefix(key[3:], number)
		}); n > 0 {
			return fmt.Sprintf("the deleted namespace %d has %d keys in partition %d", id, n, g)
		}
	}
	return ""
}

// leftoverPacket describes what is still kept after keep was turned off.
func (t *groupModel) leftoverPacket(w *world, g storage.RaftGroupID) string {
	if !w.catalog.drained {
		return ""
	}
	for _, repo := range w.liveRepos(int(g)) {
		for seq := t.repos[repo].floor + 1; seq <= t.repos[repo].head; seq++ {
			if f := t.repos[repo].fates[seq]; f.stored && f.passed {
				return fmt.Sprintf("packet %d of %q is settled, and still stored", seq, repo)
			}
		}
	}
	if n := t.countKeys(func(key string) bool { return key[2] == tableKept || key[2] == tableKeptAge }); n > 0 {
		return fmt.Sprintf("partition %d has %d records of kept packets", g, n)
	}
	return ""
}
