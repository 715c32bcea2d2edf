package sim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// outputText returns a byte range of the output that a worker writes for a packet under one lease. The output
// contains the packet's unique text, to test that an erase removes the output too.
func outputText(p *sentPacket, token repository.Token, from, to uint64) []byte {
	line := fmt.Appendf(p.label(), "under %d\n", token)
	return bytes.Repeat(line, int(to)/len(line)+1)[from:to]
}

// outputModel is the output of a packet's latest attempt.
type outputModel struct {
	run       repository.Token
	size      uint64
	writtenMs int64
}

// writeOutput writes live output, using a lease that may already have ended. Sometimes it overlaps an earlier write,
// and sometimes it acts as if the previous write was lost.
func (x *worker) writeOutput(r *rand.Rand) bool {
	leases := x.held
	if r.IntN(6) == 0 {
		leases = x.past
	}
	if len(leases) == 0 {
		return false
	}
	h, w := oneOf(r, leases...), x.w
	seq := h.items[r.IntN(1+r.IntN(len(h.items)))]
	p, from := w.oracle.groups[w.heir(x.group, h.repo)].repos[h.repo].bySeq[seq], h.written[seq]
	if r.IntN(3) == 0 {
		from = r.Uint64N(from + 1)
	}
	if h.written == nil {
		h.written = map[repository.Seq]uint64{}
	}
	h.written[seq] = from + oneOf[uint64](r, 1, 10, 60, 60, 5000)
	c := &repository.OutputWrite{Group: h.group, Repo: []byte(h.repo), Token: h.token, Seq: seq, Offset: from, Data: outputText(p, h.token, from, h.written[seq])}
	x.queueRequest(clientRequest{repo: h.repo, refuse: func() {}, serve: func(d *partitionLeader) {
		if d.isCostly() {
			d.submit(func(b *repository.EntryBuilder) { b.AddOutput(c) }, func(e *entryCheck) { e.writeOutput(c) }, nil)
		}
	}})
	return true
}

// writeOutput checks that a write is accepted if and only if its lease covers the packet and the write leaves no gap.
func (e *entryCheck) writeOutput(c *repository.OutputWrite) {
	k, out := laneKey{c.Group, string(c.Repo)}, e.res.Outputs[e.outputsSeen]
	e.outputsSeen++
	l, r := e.lane(k.group, k.repo), e.repos[k.repo]
	stale := out.Code == repository.Stale || out.Code == repository.UnknownGroup
	// Skip the check if a later command of this entry revokes the lease. The write was valid, but the model has already ended the lease.
	revoked := slices.ContainsFunc(e.res.Revoked, func(x repository.Revocation) bool {
		return x.Group == k.group && x.Repo == k.repo && x.Token == c.Token
	})
	if !revoked && stale == (l.token == c.Token && e.isLeased(k, c.Seq)) {
		e.w.violate("lane %q of group %d: output of packet %d under token %d got code %d, the lease is %d", k.repo, k.group, c.Seq, c.Token, out.Code, l.token)
	}
	if e.w.count(outputRefused, stale); stale || e.managed.groups[k.group] == nil {
		return
	}
	origin := r.origin(c.Seq)
	if l.outputs[origin] == nil {
		l.outputs[origin] = &outputModel{run: c.Token}
		e.w.readers = append(e.w.readers, &outputReader{laneKey: k, p: r.bySeq[origin], seq: origin})
	}
	o, want := l.outputs[origin], repository.Gap
	if c.Offset <= o.size {
		o.size, o.writtenMs, want = max(o.size, c.Offset+uint64(len(c.Data))), e.timeMs, repository.OK
	}
	if out.Code != want || out.Size != o.size {
		e.w.violate("%s: output at %d in group %d: %+v, %d bytes are written", r.bySeq[origin], c.Offset, k.group, out, o.size)
	}
}

// restartOutput clears a packet's live output when the packet is granted.
func (l *laneModel) restartOutput(origin repository.Seq) {
	if o := l.outputs[origin]; o != nil {
		*o = outputModel{run: l.token}
	}
}

// outputReader follows the output of one packet in one group. Each read may go to another replica.
type outputReader struct {
	laneKey
	p   *sentPacket
	seq repository.Seq
	run repository.Token
	got []byte
}

// follow makes one reader read live output from a node. The number n selects the reader. The reader must get each
// byte exactly once. An up-to-date replica must return the complete output until the packet's result expires.
func (w *world) follow(node int, n uint64) bool {
	if len(w.readers) == 0 {
		return false
	}
	r := newRand(n)
	x := oneOf(r, w.readers[max(len(w.readers)-6, 0):]...)
	id := w.heir(x.p.group, x.repo)
	g, t := w.group(node, int(id)), w.oracle.groups[id]
	if g == nil || g.install != nil || g.isSealed() {
		return false
	}
	m := g.part.machine
	out, err := m.Output(x.group, []byte(x.repo), x.seq, x.run, uint64(len(x.got)), oneOf(r, 7, 100, 1<<20), 0)
	w.must(err)
	if l := t.lanes[x.laneKey]; l != nil && l.outputs[x.seq] != nil && m.Applied() == t.first+uint64(len(t.applied))-1 {
		o := l.outputs[x.seq]
		due := o.size > 0 && t.timeMs < o.writtenMs+costlyResultTTLMs && !t.repos[x.repo].fates[x.seq].erased
		if (due || out.Run != 0) && (out.Run != o.run || out.Size != o.size) {
			w.violate("%s has %d bytes of output under token %d in group %d, instead of %d under %d", x.p, out.Size, out.Run, x.group, o.size, o.run)
		}
	}
	if out.Run == 0 {
		return true
	}
	if out.Run != x.run {
		w.count(outputRestarted, x.run != 0 && out.Run > x.run)
		x.run, x.got = out.Run, nil
	}
	w.count(outputResumed, len(x.got) > 0 && len(out.Data) > 0)
	x.got = append(x.got, out.Data...)
	if size := uint64(len(x.got)); !bytes.Equal(x.got, outputText(x.p, x.run, 0, size)) || len(out.Data) > 0 && out.Offset != size {
		w.violate("node %d: a reader of %s in group %d has %.200q, and is sent to offset %d", node, x.p, x.group, x.got, out.Offset)
	}
	return true
}
