package sim

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// oracle observes all nodes and clients, and reports every violation of a promise.
type oracle struct {
	w      *world
	groups map[storage.RaftGroupID]*groupModel
	view   *meta.View // the newest view of meta
	// retired holds the replicas that meta has retired.
	retired map[storage.ReplicaID]bool
	// entries holds every entry ever proposed, by the hash of its bytes.
	entries map[uint64]*proposedEntry
}

// groupModel is the oracle's model of what a raft group has committed.
type groupModel struct {
	first   uint64 // log index of applied[0]
	applied []appliedEntry
	// kv is the logical state at the newest index, and checksum covers it.
	kv        map[string]string
	keys      []string
	checksum  uint64
	leaders   map[uint64]int       // term to node
	logged    map[[2]uint64]uint64 // (index, term) to the hash of the entry's data
	repos     map[string]*repoModel
	lanes     map[laneKey]*laneModel
	consumers map[repository.GroupID]repository.GroupConfig
	timeMs    int64
	level     uint64       // the feature level; 0 before the first entry
	conf      replica.Conf // the newest configuration
	confAt    uint64
	confs     []replica.Conf // all configurations, oldest first
	// onceDurable holds the (index, term) of entries that were durable on a majority before a
	// replica was lost. The same is true of all entries up to onceDurableTo.
	onceDurable   map[[2]uint64]bool
	onceDurableTo uint64
	// lostLogs holds, for each lost replica, the part of its log that was synced before the loss.
	lostLogs []logModel
	managed  *managedModel
	// mustSurvive is true while every configuration of this raft group must keep a majority after the loss of any one zone.
	mustSurvive bool

	seal sealModel

	leasesOfDeleted map[deletedLease]endedLease

	forgottenSeq repository.Seq // the highest sequence that any forgotten repository had
}

// appliedEntry is the fingerprint of an applied entry, with the state's checksum after it.
type appliedEntry struct {
	term, dataHash, effectsHash, checksum uint64
}

func newOracle(w *world) *oracle {
	o := &oracle{w: w, groups: map[storage.RaftGroupID]*groupModel{}, entries: map[uint64]*proposedEntry{}, view: &meta.View{}, retired: map[storage.ReplicaID]bool{}}
	for g := 0; g <= w.settings.Groups; g++ {
		t := newGroupModel(replica.InitialPosition().Index + 1)
		// Node 1 founded the group. The first replica ids are assigned in group order.
		t.conf = replica.SoleVoter(meta.FirstReplica + storage.ReplicaID(g))
		t.confs = []replica.Conf{t.conf}
		o.groups[storage.RaftGroupID(g)] = t
	}
	o.addRepos()
	return o
}

func newGroupModel(first uint64) *groupModel {
	return &groupModel{
		leasesOfDeleted: map[deletedLease]endedLease{},

		first: first, kv: map[string]string{}, leaders: map[uint64]int{}, logged: map[[2]uint64]uint64{}, onceDurable: map[[2]uint64]bool{},
		repos: map[string]*repoModel{}, managed: newManagedModel(),
		lanes: map[laneKey]*laneModel{}, consumers: map[repository.GroupID]repository.GroupConfig{},
	}
}

// addRepos adds the repositories that the models do not have yet.
func (o *oracle) addRepos() {
	for g, t := range o.groups {
		for _, name := range o.w.repos(int(g)) {
			if t.repos[name] == nil {
				t.repos[name] = &repoModel{
					bySeq: map[repository.Seq]*sentPacket{}, atMs: map[repository.Seq]int64{}, byID: map[string]packetIDModel{},
					producers: map[string]*producerModel{}, redriven: map[repository.Seq]bool{}, fates: map[repository.Seq]*packetFate{},
				}
			}
		}
	}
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

// recordProposal remembers the contents of a proposed entry.
func (o *oracle) recordProposal(data []byte, e *proposedEntry) { o.entries[hashOf(data)] = e }

// checkSingleLeader checks that a term has only one leader.
func (o *oracle) checkSingleLeader(g *raftGroup, term uint64) {
	t := o.groups[g.id]
	if other, ok := t.leaders[term]; ok && other != g.proc.id {
		o.w.violate("group %d has two leaders in term %d: nodes %d and %d", g.id, term, other, g.proc.id)
	}
	t.leaders[term] = g.proc.id
}

// checkApplied checks that every replica applies the same entry with the same effects. When an
// entry is applied for the first time, it also checks the results against the promises.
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
	if t.seal.index != 0 {
		o.checkAfterSeal(g, e.Index, eff)
	}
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
	if void := x.term != e.Term || t.seal.index != 0; void || eff.Results.Void {
		w.count(voidAfterSeal, x.term == e.Term)
		if !void || !eff.Results.Void {
			w.violate("entry %d of group %d: proposed in term %d, committed in term %d, void is %v", e.Index, g.id, x.term, e.Term, eff.Results.Void)
		}
		return
	}
	packets := len(x.packets)
	for _, c := range x.commands {
		packets += c.publishes
	}
	if len(eff.Results.Publish) != packets {
		w.violate("entry %d of group %d: %d results for %d packets", e.Index, g.id, len(eff.Results.Publish), packets)
	}
	t.recordLevel(w, m.Config().FeatureLevel)
	if w.catalog != nil {
		o.checkManaged(g, e.Index, x, eff, m)
		o.recordSeal(g)
		return
	}
	for i := range x.settles {
		cmd := &x.settles[i].cmd
		dropped := slices.ContainsFunc(x.commands, func(o leaderCommand) bool { return o.dropGroup == cmd.Group })
		t.checkSettlement(w, partitionOf(g.id), cmd, &eff.Results.Settles[i], dropped)
	}
	if w.settings.TTLMs > 0 || w.settings.RetentionMs > 0 || w.settings.Policies > 0 {
		t.readDeleted(eff)
		t.checkExpired(w, partitionOf(g.id)) // a command or a grant may have expired packets
	}
	for i := range x.grants {
		if c, r := &x.grants[i].cmd, &eff.Results.Grants[i]; r.Code == repository.OK && r.Token == c.Grows {
			t.checkGrowth(w, c, r)
		} else {
			t.checkGrant(w, e.Index, x.leader, &x.grants[i], r)
		}
	}
	o.checkCommands(t, x, eff.Results.Dead)
	// A group that starts at the latest packet also skips this entry's packets, and a group that
	// starts at a time depends on their times. So both are recorded after the packets.
	t.recordNewGroups(w, m, x.groups, repository.StartEarliest, int(g.id))
	for i := range x.packets {
		t.checkPublish(w, x.packets[i].p, &eff.Results.Publish[i])
	}
	t.recordNewGroups(w, m, x.groups, repository.StartLatest, int(g.id))
	t.recordNewGroups(w, m, x.groups, repository.StartTime, int(g.id))
}

// checkCommands records an entry's group deletions and checks its dead letter commands.
func (o *oracle) checkCommands(t *groupModel, x *proposedEntry, out []repository.DeadOutcome) {
	for i := range x.commands {
		if id := x.commands[i].dropGroup; id != 0 {
			t.recordDroppedGroup(o.w, id)
		}
		if d := x.commands[i].dead; d != nil && len(out) > 0 {
			t.checkDeadLetterCommand(o.w, d, &out[0], t.removeDeadLetter)
			out = out[1:]
		} else if d != nil {
			o.w.violate("order %+v has no outcome", *d)
		}
	}
	if len(out) > 0 {
		o.w.violate("%d outcomes of no order about dead letters", len(out))
	}
}

// checkReapplied reports whether the index was applied before. If so, it checks that the entry and
// its effects are the same.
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

// recordConfChange records a new configuration and checks the replicas that it adds.
func (o *oracle) recordConfChange(g storage.RaftGroupID, e storage.Entry) {
	t, w := o.groups[g], o.w
	cc, err := replica.ConfChange(&e)
	w.must(err)
	before := t.conf
	t.conf, _ = t.conf.Next(cc)
	t.confs, t.confAt = append(t.confs, t.conf), e.Index
	w.progress++
	w.faults.confChanges++
	w.trace("group %d has %v", g, t.conf)
	if t.mustSurvive && !w.survivesZones(t.conf) {
		w.violate("group %d does not survive the loss of a zone with %v, though its maps do", g, t.conf)
	}
	for _, id := range slices.Concat(t.conf.Voters, t.conf.Learners) {
		if !before.Has(id) && (w.replicaNodes[id].IsZero() || o.retired[id] && !o.isDeleted(g)) {
			w.violate("group %d gets replica %d, which is given up or was never given out", g, id)
		}
	}
}

// recentConfs returns the latest configurations, which some voter may still be using.
func (t *groupModel) recentConfs() []replica.Conf { return t.confs[max(0, len(t.confs)-3):] }
