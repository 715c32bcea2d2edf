package repository

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/testkit"
)

// publishRun publishes n packets of one byte in one entry.
func (c *testCluster) publishRun(repo string, n int) {
	c.do(publishOf(repo, slices.Repeat([]*PublishPacket{packet("x")}, n)...))
}

// records counts the keys of each given table.
func (c *testCluster) records(of ...byte) []int {
	n := make([]int, len(of))
	for k := range c.replicas[0].state.all() {
		if i := slices.Index(of, k[2]); i >= 0 {
			n[i]++
		}
	}
	return n
}

func (c *testCluster) backlogs(repos ...string) (list []uint64) {
	for _, repo := range repos {
		info, _, err := c.first().Repo([]byte(repo))
		testkit.Equal(c.t, "error", err, nil)
		list = append(list, info.Backlog)
	}
	return list
}

// answer collects the results of a call, to compare them at once.
func answer(results ...any) []any { return results }

// idAnswer is answer for FindID, without the hash of the kind.
func idAnswer(seq Seq, f Fingerprint, found bool, err error) []any {
	return answer(seq, f.Content, found, err)
}

// together builds one entry from several commands.
func together(commands ...func(*EntryBuilder)) func(*EntryBuilder) {
	return func(e *EntryBuilder) {
		for _, add := range commands {
			add(e)
		}
	}
}

func expireOf(limit uint32) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddExpire(limit) } }

func parkOf(limit uint32) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddPark(limit) } }

func removeOf(limit uint32) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddRemove(limit) } }

func housekeepOf(limit uint32) func(*EntryBuilder) {
	return func(e *EntryBuilder) { e.AddHousekeep(limit) }
}

func backfillOf(g GroupID, limit uint32) func(*EntryBuilder) {
	return func(e *EntryBuilder) { e.AddBackfill(g, limit) }
}

// publishToMany publishes a packet to each of n repositories in one command.
func publishToMany(n int, p *PublishPacket) func(*EntryBuilder) {
	return func(e *EntryBuilder) {
		e.BeginPublish()
		for i := range n {
			e.BeginRepo(fmt.Appendf(nil, "r%04d", i))
			e.AddPacket(p)
			e.EndRepo()
		}
		e.EndPublish()
	}
}

func isCorrupt(err error) bool {
	var corrupt *CorruptError
	return errors.As(err, &corrupt)
}

func delayedBy(priority Priority, ms uint64) *PublishPacket {
	return prioritized(priority, func(p *PublishPacket) { p.DeliverAfterMs = ms })
}

func expiringIn(priority Priority, ms uint64) *PublishPacket {
	return prioritized(priority, func(p *PublishPacket) { p.TTLMs = ms })
}

// complete makes a group's worker lease and settle the next n packets of a repository.
func (c *testCluster) complete(g GroupID, repo string, n uint32) {
	c.t.Helper()
	x := c.mustGrant(g, repo, n)
	c.settle(Settle{Group: g, Repo: []byte(repo), Token: x.Token, Through: x.Packets[n-1].Seq})
}

// retry makes a group's worker fail an attempt at the first packet of a repository.
func (c *testCluster) retry(g GroupID, repo string) {
	c.t.Helper()
	x := c.mustGrant(g, repo, 1)
	c.settle(Settle{Group: g, Repo: []byte(repo), Token: x.Token, Kind: SettleRetry, Failed: x.Packets[0].Seq, Error: []byte("no")})
}

func (c *testCluster) release(g GroupID, repo string) {
	c.t.Helper()
	c.settle(Settle{Group: g, Repo: []byte(repo), Token: c.lane(g, repo).Token, Kind: SettleRelease})
}

func (c *testCluster) redriveAll(g GroupID) {
	c.t.Helper()
	c.endDead(DeadRedrive, DeadFilter{Group: g}, 999)
}

func (c *testCluster) dueIn(ms int64) MaintenanceDue {
	return testkit.Must(c.first().MaintenanceDue(c.now + ms))
}

func (c *testCluster) retainedSeqs(repo string) (seqs []Seq) {
	for _, p := range testkit.Must(c.first().Packets([]byte(repo), 0, 999, nil)) {
		seqs = append(seqs, p.Seq)
	}
	return seqs
}

func (c *testCluster) deadSeqs(g GroupID) (seqs []Seq) {
	list, _, err := c.first().DeadLetters(g, nil, nil, 999)
	testkit.Equal(c.t, "error", err, nil)
	for _, x := range list {
		seqs = append(seqs, x.Seq)
	}
	return seqs
}
