package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/waystation/waystation/storage"
)

const (
	// nearEntries is how far a replica may be behind the cache without being paced. Under full load
	// a healthy follower falls that far behind in one slow fsync.
	nearEntries = 16
	// nearEntriesIfFar is how many entries a distant replica may lag before its catch-up is rate-limited. Such a
	// replica always lags, because many small entries are in flight during a long round trip.
	nearEntriesIfFar = 256
	// unpacedMessages is how many full append messages may be unacknowledged in a catch-up at full speed. A rate-limited catch-up waits for
	// each acknowledgement. For a distant replica, Config.Window raises both limits.
	unpacedMessages = 4
	// creditPercent is the credit for each new byte of the log. It is above 100, so that a replica
	// gains on its leader at any rate of proposals, however slow the pace is.
	creditPercent = 125
	// maxUnapplied is how many committed entries a follower may have left to apply before it
	// reports that to its leader. As the leader, it would serve nothing until it had applied them.
	maxUnapplied = 64
)

// catchUps is a leader's state for the replicas that need uncached entries. It is reset when the
// leadership changes.
type catchUps struct {
	list []*catchUp
	// missed is set if raft asked for uncached entries since advanceCatchUps last ran.
	missed bool
	// onDiskEnd is an index before which all entries are on disk. Newer ones may have left the
	// cache before they are written; raft sends those from its own memory.
	onDiskEnd uint64
	// offered is the fetch from which raft may take entries, during sendFetched.
	offered *fetch
	// commit is the commit index, and commitTick the last tick at which it rose or nothing was
	// uncommitted. Both are maintained only while list is not empty.
	commit, commitTick uint64
	// applying lists the replicas whose last heartbeat response reported too many unapplied entries.
	applying []uint64
}

// catchUp is the state of one replica that is sent entries from disk.
type catchUp struct {
	replica storage.ReplicaID
	fetch
	// unacked lists the fetched messages that were sent and not acknowledged, oldest first.
	unacked []sentMessage
	// credit is how many bytes may be sent without pacing, because the log has grown.
	credit int64
	// far is true if the replica counted as far (see Config.Window) at the last fetch.
	far bool
}

type sentMessage struct {
	last  uint64 // the index of its last entry
	bytes int64
}

// peerProgress is raft's progress of another replica.
type peerProgress struct {
	id storage.ReplicaID
	tracker.Progress
}

func (r *Replica) catchUpOf(id storage.ReplicaID) *catchUp {
	for _, c := range r.catchUps.list {
		if c.replica == id {
			return c
		}
	}
	return nil
}

// entriesToSend returns the entries that sendFetched offers, or else nil. Raft does not say for
// which replica it asks, so advanceCatchUps finds that out afterwards.
func (r *Replica) entriesToSend(lo, hi uint64) []*pb.Entry {
	all := &r.catchUps
	all.missed, all.onDiskEnd = true, max(all.onDiskEnd, hi)
	if all.offered == nil {
		return nil
	}
	return all.offered.take(lo, hi)
}

// advanceCatchUps sends the entries that were fetched for other replicas, and starts the next
// fetches.
func (r *Replica) advanceCatchUps() {
	all := &r.catchUps
	if !all.missed && len(all.list) == 0 {
		return
	}
	if s := r.rn.BasicStatus(); s.RaftState != raft.StateLeader || !r.leadership.Leads || s.GetTerm() != r.leadership.Term {
		return // takeChange is about to reset the catch-ups
	}
	if len(all.list) == 0 || all.commit != r.hardState.Commit || all.commit == r.log.written {
		all.commit, all.commitTick = r.hardState.Commit, r.ticks
	}
	peers := r.peers()
	r.updateCatchUps(peers)
	for i := range peers {
		if c := r.catchUpOf(peers[i].id); c != nil {
			r.sendFetched(c, &peers[i])
			r.fetchNext(c, &peers[i], peers)
		}
	}
	all.missed = false
}

func (r *Replica) peers() (peers []peerProgress) {
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id != uint64(r.cfg.ID) {
			peers = append(peers, peerProgress{storage.ReplicaID(id), pr})
		}
	})
	return peers
}

// updateCatchUps starts and ends catch-ups, and forgets the messages that were acknowledged or lost.
// Nothing is read or kept for a replica that is silent or needs a snapshot.
func (r *Replica) updateCatchUps(peers []peerProgress) {
	var list []*catchUp
	for i := range peers {
		p := &peers[i]
		if !r.active(uint64(p.id)) || p.State == tracker.StateSnapshot || p.Next <= r.log.truncated.Index {
			continue
		}
		c := r.catchUpOf(p.id)
		if c == nil {
			c = &catchUp{replica: p.id}
		}
		c.unacked = slices.DeleteFunc(c.unacked, func(m sentMessage) bool { return m.last <= p.Match || m.last >= p.Next })
		if len(c.unacked) > 0 || p.Next < r.fetchEnd(p.Next) {
			list = append(list, c)
		}
	}
	r.catchUps.list = list
}

// fetchEnd returns the end of the entries from index on that must be fetched before they are sent.
// It is at most index if there are none.
func (r *Replica) fetchEnd(index uint64) uint64 {
	if _, cached := r.log.cache.Term(index); cached {
		return index
	}
	return r.log.uncachedEnd(index, r.catchUps.onDiskEnd)
}

// sendFetched makes raft send c's fetched entries, and updates p.
//
// Raft has no call for that, but it sends an append for each heartbeat response. Such a response
// also marks the replica as active and resumes a paused flow. So one is made up only if neither
// changes anything: a leader must not count its own messages as signs of a majority.
func (r *Replica) sendFetched(c *catchUp, p *peerProgress) {
	if len(c.entries) > 0 && c.entries[0].GetIndex() != p.Next {
		c.entries = nil
	}
	if len(c.entries) == 0 || !p.RecentActive || p.IsPaused() {
		return
	}
	ents := c.entries
	r.catchUps.offered = &c.fetch
	// Step fails only for a replica that is not in the configuration.
	_ = r.rn.Step(&pb.Message{
		Type: pb.MsgHeartbeatResp.Enum(), From: new(uint64(p.id)), To: new(uint64(r.cfg.ID)), Term: new(r.leadership.Term),
	})
	r.catchUps.offered, c.entries = nil, nil
	p.Progress = r.progressOf(p.id)
	if p.Next > ents[0].GetIndex() { // a probe does not advance Next; raft pauses after it
		bytes := dataBytes(ents)
		c.unacked = append(c.unacked, sentMessage{p.Next - 1, bytes})
		c.credit = max(0, c.credit-bytes)
	}
}

// fetchNext starts the next fetch for c, unless enough is under way. It replaces a paced fetch when
// commits have begun to wait for the replica.
func (r *Replica) fetchNext(c *catchUp, p *peerProgress, peers []peerProgress) {
	end := r.fetchEnd(p.Next)
	if p.Next >= end || p.IsPaused() {
		return
	}
	needed := r.transferee() == p.id || r.neededToCommit(p.id, peers)
	if replace := c.job != nil && c.job.Paced && needed; !c.idle() && !replace {
		return
	}
	window, near := r.window(p.id), uint64(nearEntries)
	if c.far = window > 0; c.far {
		near = nearEntriesIfFar
	}
	job := FetchJob{From: p.Next, To: end, MaxBytes: r.cfg.MaxMessageBytes, For: p.id, Far: c.far}
	job.Paced = !needed && end-p.Next > near && c.credit < int64(job.MaxBytes)
	if !job.Paced {
		window += unpacedMessages * int64(job.MaxBytes)
	}
	if len(c.unacked) > 0 && c.unackedBytes() >= window {
		return
	}
	if p.State == tracker.StateProbe {
		job.To = job.From + 1 // the replica may well reject it
	}
	r.startFetch(&c.fetch, new(job))
}

func (r *Replica) window(id storage.ReplicaID) int64 {
	if r.cfg.Window == nil {
		return 0
	}
	return r.cfg.Window(id)
}

// markCommit saves the commit index in pastCommits, twice per election timeout.
func (r *Replica) markCommit() {
	if r.ticks%uint64(max(1, r.cfg.ElectionTicks/2)) == 0 {
		r.pastCommits = [2]uint64{r.pastCommits[1], r.hardState.Commit}
	}
}

// keepsUp reports whether a replica is distant, and has all entries that were committed 0.5 to 1 election timeouts ago.
func (r *Replica) keepsUp(id storage.ReplicaID, pr *tracker.Progress) bool {
	past := r.pastCommits[0]
	return past > 0 && pr.Match >= past && pr.State == tracker.StateReplicate && r.window(id) > 0
}

// transferee returns the replica to which the leadership is being transferred, or 0. Proposals are
// dropped until it has caught up.
func (r *Replica) transferee() storage.ReplicaID {
	return storage.ReplicaID(r.rn.BasicStatus().LeadTransferee)
}

// neededToCommit reports whether commits wait for a replica that is catching up. They do if the
// voters that are up to date are no majority. They also do if nothing was committed for an election
// timeout: a voter with a full or hung disk looks up to date.
func (r *Replica) neededToCommit(id storage.ReplicaID, peers []peerProgress) bool {
	if !r.conf.Votes(id) {
		return false
	}
	upToDate := func(voter storage.ReplicaID) bool {
		i := slices.IndexFunc(peers, func(p peerProgress) bool { return p.id == voter })
		return voter == r.cfg.ID ||
			i >= 0 && peers[i].State == tracker.StateReplicate && r.active(uint64(voter)) && r.catchUpOf(voter) == nil
	}
	return !hasMajority(r.conf.Voters, upToDate) || r.conf.Joint() && !hasMajority(r.conf.Outgoing, upToDate) ||
		r.ticks-r.catchUps.commitTick >= uint64(r.cfg.ElectionTicks)
}

func hasMajority(voters []storage.ReplicaID, counts func(storage.ReplicaID) bool) bool {
	n := 0
	for _, v := range voters {
		if counts(v) {
			n++
		}
	}
	return n > len(voters)/2
}

// creditCatchUps gives each catch-up its credit for new entries of the log.
func (r *Replica) creditCatchUps(ents []*pb.Entry) {
	for _, c := range r.catchUps.list {
		c.credit += dataBytes(ents) * creditPercent / 100
	}
}

// isStarvedProbe reports whether m is a probe that is empty only because its entries are not
// cached. It must not be sent. A replica that has committed different entries notices that only in
// a message with entries (compareAppend); it would answer an empty one with its own commit index.
func (r *Replica) isStarvedProbe(m *pb.Message) bool {
	if next := m.GetIndex() + 1; len(m.GetEntries()) > 0 || next >= r.catchUps.onDiskEnd || next >= r.fetchEnd(next) {
		return false
	}
	return slices.ContainsFunc(r.peers(), func(p peerProgress) bool {
		return uint64(p.id) == m.GetTo() && p.State == tracker.StateProbe
	})
}

// reportUnapplied adds the number of unapplied entries to a heartbeat response, if it is above
// maxUnapplied. Raft does not use the Index of such a message.
func (r *Replica) reportUnapplied(m *pb.Message) {
	if s := r.rn.BasicStatus(); s.GetCommit() > s.Applied+maxUnapplied {
		m.Index = new(s.GetCommit() - s.Applied)
	}
}

// recordUnapplied records what reportUnapplied has added to a heartbeat response.
func (r *Replica) recordUnapplied(m *pb.Message) {
	all := &r.catchUps
	all.applying = slices.DeleteFunc(all.applying, func(id uint64) bool { return id == m.GetFrom() })
	if m.GetIndex() > 0 {
		all.applying = append(all.applying, m.GetFrom())
	}
}

// CatchUpBytes returns the size of the entries that were fetched for near replicas and are not yet acknowledged.
func (r *Replica) CatchUpBytes() int64 { return r.catchUpBytes(false) }

// FarCatchUpBytes returns the size of the entries that were fetched for distant replicas and are not yet acknowledged.
func (r *Replica) FarCatchUpBytes() int64 { return r.catchUpBytes(true) }

func (r *Replica) catchUpBytes(far bool) (n int64) {
	for _, c := range r.catchUps.list {
		if c.far == far {
			n += c.unackedBytes() + dataBytes(c.entries)
		}
	}
	return n
}

func (c *catchUp) unackedBytes() (n int64) {
	for _, m := range c.unacked {
		n += m.bytes
	}
	return n
}

func dataBytes(ents []*pb.Entry) (n int64) {
	for _, e := range ents {
		n += int64(len(e.GetData()))
	}
	return n
}
