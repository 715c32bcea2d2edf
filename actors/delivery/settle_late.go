package delivery

import (
	"slices"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// settleLate handles a token that belongs to no open lease. Only Apply knows whether the settlement
// repeats the one that ended the lease, or the group accepts it late, or it is stale.
func (g *consumerGroup) settleLate(cb *commandBatch, s *session, pl *partitionLeader, x *Settlement, t settleTicket) {
	var live, buried, late bool
	var packet repository.GrantedPacket // set only if the settlement needs it
	err := pl.partition.View(func(m *repository.View) error {
		info, err := m.Lane(g.id, nocopy.Bytes(x.Repo))
		live = info.Token == x.Token
		if x.Outcome == OutcomeDone {
			cfg, _ := m.GroupByID(g.id)
			late = cfg.LateDone || isInFIFOQueue(x.Repo) // the packet may be hidden
		}
		if err == nil && late && (len(x.Result) > 0 || x.HasEffects()) {
			packet, err = m.WaitingPacket(g.id, nocopy.Bytes(x.Repo), x.Seq)
		}
		switch {
		case err != nil:
		case len(x.Next) > 0:
			buried, err = m.LeaseEndedDead(g.id, nocopy.Bytes(x.Repo), x.Token, x.Seq)
		case x.Outcome == OutcomeRetry || x.Outcome == OutcomeDead:
			_, buried, err = m.DeadLetter(g.id, nocopy.Bytes(x.Repo), x.Seq)
			if buried && x.Outcome == OutcomeRetry && info.Blocked != x.Seq { // a seek may have replayed an earlier dead letter
				var replay repository.GrantedPacket
				replay, err = m.WaitingPacket(g.id, nocopy.Bytes(x.Repo), x.Seq)
				buried = replay.Seq == 0
			}
		}
		return err
	})
	switch {
	case err != nil:
		pl.service.log.Error("look up lease", "partition", pl.partition.ID(), "repository", x.Repo, "error", err)
		cb.addReply(t, x.Repo, x.Seq, refuse.StateUnreadable)
		return
	case live: // not registered yet, or not ended yet; proposing now would bypass the lease's batch
		cb.addReply(t, x.Repo, x.Seq, refuse.Loading)
		return
	}
	if buried && len(x.Next) > 0 { // Apply checks whether x repeats a settlement that exceeded the depth limit
		x, packet = asDead(x, ""), repository.GrantedPacket{} // the error text of a repetition is not stored
	}
	cmd := lateCommand(g.id, x)
	if cmd.Late = late && x.Outcome == OutcomeDone; packet.Seq != 0 {
		if refusal := pl.addLateResult(g.cfg.Load(), &cmd, x, packet); refusal != nil {
			cb.addReply(t, x.Repo, x.Seq, refusal)
			return
		}
	}
	op := g.service.newSettleOp()
	op.s, op.leader, op.lateTicket, op.repo, op.seq, op.alreadyDead = s, pl, t, x.Repo, x.Seq, buried
	op.cmd = cmd
	if s != nil {
		s.refs.Add(1)
	}
	cb.settles = append(cb.settles, op)
}

// lateCommand returns the command for a settlement whose lease has ended.
func lateCommand(g repository.GroupID, x *Settlement) repository.Settle {
	cmd := repository.Settle{Group: g, Repo: nocopy.Bytes(x.Repo), Token: x.Token}
	switch x.Outcome {
	case OutcomeDone: // Through would claim that the earlier packets are done too
		cmd.Ahead = []repository.Seq{x.Seq}
	case OutcomeRetry:
		cmd.Kind, cmd.Failed = repository.SettleRetry, x.Seq
	case OutcomeDead:
		cmd.Kind, cmd.Failed = repository.SettleDead, x.Seq
	default:
		cmd.Kind = repository.SettleRelease
	}
	return cmd
}

// addLateResult adds the result and the effects of a late settlement to its command. The packet must still wait.
func (pl *partitionLeader) addLateResult(cfg *repository.GroupConfig, cmd *repository.Settle, x *Settlement, packet repository.GrantedPacket) *refuse.Refusal {
	resolved, extras, refusal := pl.resolveExtras(cfg, x, packet, nil, false)
	switch {
	case refusal != nil:
		return refusal
	case resolved.Outcome != OutcomeDone: // the chain is too deep, and only a lease can make a dead letter
		return refusedStale
	}
	cmd.Results = []repository.SettleResult{extras.Effects}
	if cmd.Results[0].Seq = x.Seq; len(x.Result) > 0 {
		cmd.Results[0].Result = pl.encodeResult(packet.Ref, x.Result)
	}
	return nil
}

// retryingLate wraps the callback of a call in a group with LateDone, or in a FIFO queue. A lease may end while it holds
// a settlement. The wrapper then submits the settlement again as a late one, instead of reporting the stale lease.
func (g *consumerGroup) retryingLate(list []Settlement, done func([]SettleReply)) func([]SettleReply) {
	kept, call := slices.Clone(list), &settleCall{done: done}
	return func(replies []SettleReply) {
		cb := g.service.newBatch()
		defer cb.submit()
		replies = slices.DeleteFunc(replies, func(r SettleReply) bool {
			x := &kept[r.Index]
			again := x.Outcome == OutcomeDone && r.Refusal != nil && r.Refusal.Code == refuse.CodeStaleLease
			if again {
				g.settleLate(cb, nil, g.service.leaderOf(x.Repo), x, settleTicket{call, int32(r.Index)})
			}
			return again
		})
		if len(replies) > 0 {
			done(replies)
		}
	}
}
