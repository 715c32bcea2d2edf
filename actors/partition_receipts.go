package actors

import (
	"time"

	"github.com/waystation/waystation/actors/census"
	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// answerFinishedEntry answers the packets of the entry that has finished.
func (p *Partition) answerFinishedEntry() {
	e := p.loop.finished
	if e == nil {
		return
	}
	p.loop.finished = nil
	switch {
	case e.err != nil && p.relay.notProposed(e.err):
		p.answerPackets(e, intake.NotProposed, nil)
	case e.err != nil || e.applied == nil:
		p.answerPackets(e, intake.Unknown, nil)
	case e.applied.Effects.Results.Void:
		p.answerPackets(e, intake.NotProposed, nil)
	default:
		p.answerPackets(e, intake.Decided, e.applied.Effects.Results.Publish)
	}
	p.relay.intake.drainedBytes.Add(int64(e.bytes))
	p.loop.pipeline.recycle(e)
}

// NodePublishedBytes returns the total size of the packets that all partitions of this node have proposed and answered.
func (p *Partition) NodePublishedBytes() int64 { return p.relay.intake.drainedBytes.Load() }

// reposPrefetchDistance is how many repositories ahead answerPackets prefetches.
const reposPrefetchDistance = 6

// countRecent counts an entry's accepted packets by repository. It must run before answerPackets
// hands the repositories back to their actors.
func (p *Partition) countRecent(e *entry, decided []repository.PublishResult, now time.Duration) {
	list := p.loop.accepted[:0]
	for i := range e.repos {
		if next := i + reposPrefetchDistance; next < len(e.repos) {
			prefetch.Object(e.repos[next].repo)
		}
		g, packets := &e.repos[i], 0
		for at := g.from; at < g.to; at++ {
			if decided[at].Code == repository.OK {
				packets++
			}
		}
		if packets > 0 {
			list = append(list, census.Accepted{Hash: g.repo.hash, Repo: g.repo.name, Packets: packets})
		}
	}
	p.recent.AddAll(now, list)
	clear(list)
	p.loop.accepted = list
}

// CountPacket counts a packet that was published through Command, by its repository's stored name and
// its kind. The partition loop counts only the packets that were offered.
func (p *Partition) CountPacket(repo, kind []byte) {
	p.recent.Add(p.relay.now(), hashRepo(p.relay.cfg.HashSeed, repo), repo, 1)
	if len(kind) > 0 {
		p.relay.metrics.kinds.count(kind)
	}
}

// answerPackets sends the outcomes of an entry's packets to their sinks: decided, or the same
// failure for all. It then passes the outcomes to the actors for their filters. An actor is woken
// for that only if resends wait in its filter.
func (p *Partition) answerPackets(e *entry, failure intake.Failure, decided []repository.PublishResult) {
	out, t := &p.loop.results, metric.Tally{}
	now, full := p.relay.now(), p.relay.nearActorLimit()
	refused := refusalCounter{metrics: p.relay.metrics}
	if failure == intake.Decided {
		p.countRecent(e, decided, now)
	}
	for i := range e.repos {
		g := &e.repos[i]
		if next := i + reposPrefetchDistance; next < len(e.repos) {
			prefetch.Object(e.repos[next].repo)
			prefetch.Object(e.packets[e.repos[next].from].flight)
		}
		var first, last *packetFlight
		var backlog, diskLimit *refuse.Refusal // shared by the repository's refused packets
		accepted := 0
		for at := g.from; at < g.to; at++ {
			s, o := &e.packets[at], intake.Outcome{Failure: failure}
			if failure == intake.Decided {
				o.Result = decided[at]
			}
			res := out.Next(s.sink)
			repo := receiptRepo(g.repo.name, &o)
			fillResult(res, repo, e.ids[s.idStart:s.idEnd:s.idEnd], s.index, &o)
			if res.Duplicate {
				p.explainDuplicate(repo, res)
			}
			if res.Refusal == refusedBacklogFull {
				if backlog == nil {
					g.repo.backlogDrain.accepted += accepted
					accepted = 0
					backlog = p.backlogRefusal(g.repo.name, now, &g.repo.backlogDrain, g.to-at)
				}
				res.Refusal = backlog
			}
			if res.Refusal == refusedNamespaceFull {
				if diskLimit == nil {
					diskLimit = p.namespaceFullRefusal(g.repo.name)
				}
				res.Refusal = diskLimit
			}
			if failure == intake.Decided && o.Result.Code == repository.OK {
				accepted++
			}
			if res.Refusal == nil {
				t.Add(now - s.arrived)
				p.relay.metrics.countContentID(s.idByContent, res.Duplicate)
			} else {
				refused.add(res.Refusal)
			}
			if s.flight == nil {
				continue
			}
			s.flight.Outcome, s.flight.Next = o, nil
			if first == nil {
				first = s.flight
			} else {
				last.Next = s.flight
			}
			last = s.flight
		}
		g.repo.backlogDrain.accepted += accepted
		if (full || wire.IsUnorderedRepo(g.repo.name)) && backlog == nil && p.registry.recycleAfterEntry(g.repo, int32(g.to-g.from), first) {
			continue
		}
		g.repo.packetsInFlight.Add(int32(g.from - g.to)) // from here on, only the actor may use g.repo and the flights
		if first != nil {
			g.repo.mailbox.PostLazy(first, &g.repo.waitingResends)
		}
	}
	out.Flush()
	refused.flush()
	p.relay.metrics.publishDuration.Add(&t)
	p.relay.metrics.stages.add(&e.times, now, &t)
	if failure == intake.Decided {
		p.rememberCommit(e, now, &t)
	}
	e.tracePackets(failure, decided)
}

// receiptRepo returns the repository to which an outcome's sequence belongs.
func receiptRepo(own []byte, o *intake.Outcome) []byte {
	if o.Result.Repo != "" {
		return []byte(o.Result.Repo)
	}
	return own
}

func fillResult(res *PublishResult, repo, id []byte, index uint64, o *intake.Outcome) {
	*res = PublishResult{
		Index: index, Repo: namespace.Plain(repo), ID: id, Seq: o.Result.Seq, ContentDiffers: o.Result.ContentDiffers,
		Duplicate: o.Result.Code == repository.Duplicate, Refusal: outcomeRefusal(o, id),
	}
}

// explainDuplicate records in res whether the original packet is a dead letter or was withdrawn. Without this
// hint, a user who publishes the id again may wrongly expect the packet to run again.
func (p *Partition) explainDuplicate(repo []byte, res *PublishResult) {
	if !res.Duplicate || len(res.ID) == 0 {
		return // without an id, a duplicate is the client's automatic resend
	}
	err := p.View(func(m *repository.View) (err error) {
		if res.Seq == 0 { // a timer
			if cancelled, err := m.TimerWasCancelled(string(repo), res.ID); !cancelled {
				return err
			}
			res.Withdrawn = "cancelled: the timer with this id was cancelled, and a resend does not bring it back. To set it again, give it another id, or a name instead"
			return nil
		}
		if res.DeadGroup, res.DeadSeq, err = m.FindDeadLetter(repo, res.Seq); err != nil {
			return err
		}
		res.DeadGroup = namespace.Plain(res.DeadGroup)
		now := m.LogTime()
		if clock := p.relay.cfg.NowMs; clock != nil {
			now = clock()
		}
		how, group, err := m.Withdrawn(repo, res.Seq, now)
		if group != "" {
			group = " from the group " + namespace.Plain(group)
		}
		if how != "" {
			res.Withdrawn = how + ": the first packet with this id was withdrawn" + group + ", and a resend does not bring it back. To send it as a new packet, give it another id"
		}
		return err
	})
	if err != nil {
		p.relay.logger.Error("the state of a duplicate could not be read", "partition", p.id, "error", err)
	}
}
