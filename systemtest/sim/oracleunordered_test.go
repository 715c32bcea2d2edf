package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// readForgotten collects the repositories whose records are deleted by this entry.
func (e *entryCheck) readForgotten(eff *repository.Effects) {
	finished := e.managed.finished
	eff.Each(func(kind repository.OpKind, key, _ []byte) {
		switch {
		case key[2] == tableRepo && kind == repository.OpDelete:
			e.forgotten = append(e.forgotten, unescapeRepo(key[3:len(key)-2]))
		case key[2] != tableFinished:
		case kind == repository.OpDeleteRange:
			e.dropsBucket = true
			for _, repo := range slices.Sorted(maps.Keys(finished)) {
				if strings.HasPrefix(finished[repo], string(key)) {
					e.forgotten = append(e.forgotten, repo)
					delete(finished, repo)
				}
			}
		case kind == repository.OpDelete:
			delete(finished, unescapeRepo(key[7:len(key)-2]))
		default: // the repository whose record was just deleted has only moved
			repo := unescapeRepo(key[7 : len(key)-2])
			e.forgotten, e.finished, finished[repo] = e.forgotten[:len(e.forgotten)-1], append(e.finished, repo), string(key)
		}
	})
}

// checkFinished checks that the repositories which this entry has finished have no packets and no dead letters.
func (e *entryCheck) checkFinished() {
	for _, repo := range e.finished {
		if !isUnordered(repo) || e.holdsPacket(repo) {
			e.w.violate("%q is finished, although it is ordered or has a packet", repo)
		}
		e.managed.finishedSeq = max(e.managed.finishedSeq, e.repos[repo].head)
		e.w.acted[repoFinished]++
	}
}

// The forget method checks that an unordered packet's repository was deleted only when it was no longer needed,
// and resets its model. The model keeps the old packets, because lagging replicas still serve them.
func (e *entryCheck) forget(repo string) {
	ns, r := namespace.Of(repo), e.repos[repo]
	if !e.hasNamespace(ns) {
		return
	}
	if id, had := r.byID[unorderedID]; !isUnordered(repo) || had && e.inDedupWindow(e.w, repo, id) {
		e.w.violate("%q is forgotten, although it is ordered or its id is known", repo)
	}
	e.noteReleased()
	groups := e.groupsIn(ns)
	for seq := r.floor + 1; seq <= r.head; seq++ {
		if r.fates[seq].stored && !e.mayEnd(groups, r, seq) {
			e.w.violate("%s is forgotten, and should be kept", r.bySeq[seq])
		}
	}
	for _, g := range groups {
		l := e.lane(g.id, repo)
		if len(l.dead) > 0 && !e.w.aging || l.token != 0 {
			e.w.violate("%q is forgotten, and group %d has %d dead letters and the lease %d", repo, g.id, len(l.dead), l.token)
		}
		delete(e.lanes, laneKey{g.id, repo})
		next := e.lane(g.id, repo)
		next.marks, next.walking = l.marks, l.walking
	}
	e.forgottenSeq = max(e.forgottenSeq, r.head)
	r.head, r.floor = 0, 0
	clear(r.byID)
	clear(r.fates)
	clear(r.redriven)
	e.managed.erased = slices.DeleteFunc(e.managed.erased, func(x erasedPacket) bool { return x.p.repo == repo })
	e.w.progress++
	e.w.trace("%q forgotten", repo)
	e.w.acted[repoForgotten]++
}

// leftoverCostly describes a stored record that should have expired by the end of the run, or returns "". It looks for records of superseding,
// tallies and live output. It also looks for records of unordered packets that are gone: no longer stored, and not dead letters.
func (t *groupModel) leftoverCostly(w *world, g storage.RaftGroupID) string {
	// The same name exists in two namespaces, and a search for "r" also finds the other namespace's "r". So require that both are gone.
	gone := slices.DeleteFunc(w.liveRepos(int(g)), func(repo string) bool {
		_, plain := namespace.Split(repo)
		return !isUnordered(repo) || t.holdsPacket(repo) || t.holdsPacket(w.catalog.second().Qualify(plain))
	})
	for _, key := range slices.Sorted(maps.Keys(t.kv)) {
		if key[2] >= tableGap && key[2] <= tableOutputPage && key[2] != tableBorrower || key[2] == tableTally {
			return fmt.Sprintf("partition %d still has the record %q", g, key)
		}
		for _, repo := range gone {
			if strings.Contains(key, escapeRepo(repo)) || strings.Contains(t.kv[key], repo) {
				return fmt.Sprintf("the unordered packet %q still has the record %q", repo, key)
			}
		}
	}
	return ""
}

// holdsPacket reports whether a repository has a stored packet or a dead letter.
func (t *groupModel) holdsPacket(repo string) bool {
	if t.repos[repo] == nil {
		return false // a split has given it to another partition
	}
	for id := range t.managed.groups {
		if len(t.lane(id, repo).dead) > 0 {
			return true
		}
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(t.repos[repo].fates)), func(f *packetFate) bool { return f.stored })
}
