package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

func TestLateMessageDoesNotBringBackAHold(t *testing.T) {
	c := limitedCluster(t, nil)
	c.mustGrant(1, "a", 1)
	hold := Settle{Group: 1, Repo: []byte("a"), Token: c.lane(1, "a").Token, Kind: SettleRetry, Failed: 1, HoldGroup: true, RetryAfterMs: day}
	c.do(settleOf(hold))
	unseen := Loan{Hold: Hold{Epoch: uint64(c.now + hour), UntilMs: c.now + day}} // a hold from a partition whose clock is ahead
	c.changeGroup(1, func(g *GroupConfig) { g.Resumes++ })
	for range 2 { // check first after the resume, and then after a new short hold
		c.do(settleOf(hold))
		c.do(borrowOf(Borrow{1, unseen, KeepAll}))
		c.do(lendOf(Lend{Group: 1, Partition: 1, Loan: unseen}))
		c.now += minute
		c.borrowAll(1)
		c.mustGrant(1, "a", 1)
		c.settleLease("a", Settle{Kind: SettleRetry, HoldGroup: true, RetryAfterMs: second})
		testkit.Equal(t, "during a new hold", c.grant(1, "b", 1).Code, Limited)
	}
}

func TestOnlyARecentHoldIsLengthened(t *testing.T) {
	for idle, want := range map[int64]int64{10 * second: 25 * second, hour: second} {
		c := newClusterAt(t, feature.Newest, func(g *GroupConfig) { g.BackoffMaxMs = hour })
		c.finishWalks()
		c.publishRun("a", 1)
		c.do(borrowOf(Borrow{1, Loan{Hold: Hold{Epoch: uint64(c.now), UntilMs: c.now + 20*second}}, KeepAll}))
		c.now += 20*second + idle
		c.borrowAll(1)
		c.mustGrant(1, "a", 1)
		c.settleLease("a", Settle{Kind: SettleRetry, HoldGroup: true, RetryAfterMs: second})
		a, _ := c.first().Allowance(1, c.now)
		testkit.Equal(t, fmt.Sprint("the next hold after ", idle), a.Loan.Hold.UntilMs-int64(a.Loan.Hold.Epoch), want)
	}
}

func TestBytesOfResumes(t *testing.T) {
	loan, cfg := Loan{Hold: Hold{Epoch: 5, UntilMs: 6, Answers: 7, Resumes: 2}}, GroupConfig{Quota: record.Quota{Resumes: 2}}
	testkit.Equal(t, "loan, and the settings' section", fmt.Sprintf("%x %x", loan.Append(nil), cfg.Append(nil)[len(new(GroupConfig).Append(nil)):]), "000000000000000005068780808020 1402")
}

func TestPacketsReturnSoonAfterALongOutage(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.JitterPercent = 0 }))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
	c.do(publishOf("a", prioritized(PriorityNormal)))
	for range 12 {
		c.mustGrant(1, "a", 1)
		c.settleLease("a", Settle{Kind: SettleRetry, Uncharged: true})
		c.now += 32 * second
	}
}
