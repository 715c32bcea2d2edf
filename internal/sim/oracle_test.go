package sim

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// oracle sees everything, and knows what must never be.
type oracle struct {
	w      *world
	groups map[storage.GroupID]*groupModel
	view   *meta.View // the newest
	// retired are the replicas that meta has given up.
	retired map[storage.ReplicaID]bool
	// entries are all that were ever proposed, by the hash of their bytes.
	entries map[uint64]*proposedEntry
}

// groupModel is what was committed in a group.
type groupModel struct {
	first   uint64 // index of committed[0]
	applied []appliedEntry
	// kv is the logical state at the newest index, sum its checksum.
	kv        map[string]string
	keys      []string
	checksum  uint64
	leaders   map[uint64]int       // term to node
	logged    map[[2]uint64]uint64 // (index, term) to the data's hash
	repos     map[string]*repoModel
	lanes     map[laneKey]*laneModel
	consumers map[repository.GroupID]repository.GroupConfig
	timeMs    int64
	conf      replica.Conf // the newest one
	confAt    uint64
	confs     []replica.Conf // all of them
	// onceDurable was durable on a majority once, and so was all up to heldTo.
	onceDurable   map[[2]uint64]bool
	onceDurableTo uint64
}

// appliedEntry is an applied entry, and the state's checksum after it.
type appliedEntry struct {
	term, dataHash, effectsHash, checksum uint64
}

func newOracle(w *world) *oracle {
	o := &oracle{w: w, groups: map[storage.GroupID]*groupModel{}, entries: map[uint64]*proposedEntry{}, view: &meta.View{}, retired: map[storage.ReplicaID]bool{}}
	for g := 0; g <= w.settings.Groups; g++ {
		t := &groupModel{
			first: 6, kv: map[string]string{}, leaders: map[uint64]int{}, logged: map[[2]uint64]uint64{}, onceDurable: map[[2]uint64]bool{},
			repos: map[string]*repoModel{},
			lanes: map[laneKey]*laneModel{}, consumers: map[repository.GroupID]repository.GroupConfig{},
		}
		for _, name := range w.repos(g) {
			t.repos[name] = &repoModel{bySeq: map[repository.Seq]*sentPacket{}, atMs: map[repository.Seq]int64{}, byID: map[string]packetIDModel{}, producers: map[string]*producerModel{}, redriven: map[repository.Seq]bool{}}
		}
		// Node 1 made the group; the first replicas are given in the order of groups.
		t.conf = replica.SoleVoter(meta.FirstReplica + storage.ReplicaID(g))
		t.confs = []replica.Conf{t.conf}
		o.groups[storage.GroupID(g)] = t
	}
	return o
}

func hashOf(parts ...[]byte) uint64 {
	h := uint64(14695981039346656037)
	for _, p := range parts {
		for _, c := range p {
			h = (h ^ uint64(c)) * 1099511628211
		}
		h = (h ^ 0xff) * 1099511628211
	}
	h ^= h >> 32
	h *= 0xd6e8feb86659fd93
	return h ^ h>>32
}

// recordProposal remembers what an entry carries.
func (o *oracle) recordProposal(data []byte, e *proposedEntry) { o.entries[hashOf(data)] = e }

// checkSingleLeader checks that a term has one leader.
func (o *oracle) checkSingleLeader(g *raftGroup, term uint64) {
	t := o.groups[g.id]
	if other, ok := t.leaders[term]; ok && other != g.proc.id {
		o.w.violate("group %d has two leaders in term %d: nodes %d and %d", g.id, term, other, g.proc.id)
	}
	t.leaders[term] = g.proc.id
}

// checkApplied checks an checkApplied entry: the same everywhere, with the same effects; and
// the first time, that the results keep the promises.
func (o *oracle) checkApplied(g *raftGroup, e storage.Entry, eff *repository.Effects, m *repository.Machine) {
	t, w := o.groups[g.id], o.w
	f := appliedEntry{term: e.Term, dataHash: hashOf(e.Data)}
	eff.Each(func(kind repository.OpKind, key, value []byte) {
		if !isLocalKey(key) {
			f.effectsHash = f.effectsHash*31 + hashOf([]byte{byte(kind)}, key, value)
		}
	})
	w.trace("%d.%d applied %d %x", g.proc.id, g.id, e.Index, f.effectsHash)
	if o.checkReapplied(g, e.Index, f) {
		return
	}
	o.probeForDamage(g, m)
	t.applyEffects(eff)
	f.checksum = t.checksum
	t.applied = append(t.applied, f)
	t.timeMs = m.LogTime()
	if replica.IsConfChange(&e) {
		o.recordConfChange(g.id, e)
		return
	}
	if len(e.Data) == 0 {
		return
	}
	x := o.entries[f.dataHash]
	if x == nil {
		w.violate("entry %d of group %d was never proposed", e.Index, g.id)
	}
	if void := x.term != e.Term; void || eff.Results.Void {
		if !void || !eff.Results.Void {
			w.violate("entry %d of group %d: proposed in term %d, committed in term %d, void is %v", e.Index, g.id, x.term, e.Term, eff.Results.Void)
		}
		return
	}
	if len(eff.Results.Publish) != len(x.packets) {
		w.violate("entry %d of group %d: %d results for %d packets", e.Index, g.id, len(eff.Results.Publish), len(x.packets))
	}
	for i := range x.settles {
		cmd := &x.settles[i].cmd
		dropped := slices.ContainsFunc(x.commands, func(o leaderCommand) bool { return o.dropGroup == cmd.Group })
		t.checkSettlement(w, partitionOf(g.id), cmd, &eff.Results.Settles[i], dropped)
	}
	if w.settings.TTLMs > 0 || w.settings.RetentionMs > 0 || w.settings.Policies > 0 {
		t.checkExpired(w, partitionOf(g.id)) // by a command, or by a grant that found it
	}
	for i := range x.grants {
		t.checkGrant(w, e.Index, &x.grants[i].cmd, &eff.Results.Grants[i])
	}
	o.checkCommands(t, x, eff.Results.Dead)
	// A group that begins at the end begins behind this entry's packets, too; for one
	// that begins at a time, their times count.
	t.recordNewGroups(w, m, x.groups, repository.StartEarliest, int(g.id))
	for i := range x.packets {
		t.checkPublish(w, x.packets[i].p, &eff.Results.Publish[i])
	}
	t.recordNewGroups(w, m, x.groups, repository.StartLatest, int(g.id))
	t.recordNewGroups(w, m, x.groups, repository.StartTime, int(g.id))
}

// checkCommands checks an entry's orders about dead letters.
func (o *oracle) checkCommands(t *groupModel, x *proposedEntry, out []repository.DeadOutcome) {
	for i := range x.commands {
		if id := x.commands[i].dropGroup; id != 0 {
			t.recordDroppedGroup(o.w, id)
		}
		if d := x.commands[i].dead; d != nil && len(out) > 0 {
			t.checkDeadLetterCommand(o.w, d, &out[0])
			out = out[1:]
		} else if d != nil {
			o.w.violate("order %+v has no outcome", *d)
		}
	}
	if len(out) > 0 {
		o.w.violate("%d outcomes of no order about dead letters", len(out))
	}
}

// checkReapplied compares an entry that was applied before, and says whether it was.
func (o *oracle) checkReapplied(g *raftGroup, index uint64, f appliedEntry) bool {
	t, w := o.groups[g.id], o.w
	i := int(index - t.first)
	if index < t.first || i > len(t.applied) {
		w.violate("node %d applied entry %d of group %d, %d is next", g.proc.id, index, g.id, t.first+uint64(len(t.applied)))
	}
	if i == len(t.applied) {
		return false
	}
	known := t.applied[i]
	switch {
	case known.term != f.term || known.dataHash != f.dataHash:
		w.violate("node %d applied another entry %d of group %d: term %d, another node's was of term %d", g.proc.id, index, g.id, f.term, known.term)
	case known.effectsHash != f.effectsHash:
		w.violate("node %d came to another state at entry %d of group %d", g.proc.id, index, g.id)
	}
	return true
}

// recordConfChange follows a group's configuration.
func (o *oracle) recordConfChange(g storage.GroupID, e storage.Entry) {
	t, w := o.groups[g], o.w
	cc, err := replica.ConfChange(&e)
	w.must(err)
	before := t.conf
	t.conf, _ = t.conf.Next(cc)
	t.confs, t.confAt = append(t.confs, t.conf), e.Index
	w.progress++
	w.trace("group %d has %v", g, t.conf)
	for _, id := range slices.Concat(t.conf.Voters, t.conf.Learners) {
		if !before.Has(id) && (w.replicaNodes[id].IsZero() || o.retired[id]) {
			w.violate("group %d gets replica %d, which is given up or was never given out", g, id)
		}
	}
}

// recentConfs are the configurations of which some voter may not know that they are
// over.
func (t *groupModel) recentConfs() []replica.Conf { return t.confs[max(0, len(t.confs)-3):] }
