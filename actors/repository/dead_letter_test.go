package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// However a packet ends, its dead letter has its failed attempts, and a redrive its priority.
func TestDeadLetterKeepsAttemptsAndPriority(t *testing.T) {
	groupTTL := func(g *GroupConfig) { g.TimeToLiveMs = hour }
	behind := publishOf("a", prioritized(PriorityLow))
	for name, x := range map[string]struct {
		group    func(*GroupConfig)
		ttlMs    uint64
		redriven bool
		end      func(*EntryBuilder)
		want     Reason
	}{
		"its time to live":                 {nil, hour, false, expireOf(9), ReasonExpired},
		"its time to live, at a grant":     {nil, hour, false, grantOf(2, "a", 1), ReasonExpired},
		"group's time to live":             {groupTTL, 0, false, expireOf(9), ReasonExpired},
		"group's time to live, at a grant": {groupTTL, 0, false, grantOf(2, "a", 1), ReasonExpired},
		"retention":                        {nil, 0, false, sweepOf(9), ReasonRetention},
		"retention after a redrive":        {nil, 0, true, expireOf(9), ReasonRetention},
		"redriven before a swept packet":   {nil, 0, true, sweepOf(9), ReasonRetention},
	} {
		c, seq := newCluster(t), Seq(1)
		c.do(together(settings(nil, nil, x.group), backfillOf(2, 1)))
		c.publishOne("a", expiringIn(PriorityLow, x.ttlMs))
		if x.redriven {
			c.fail(2, "a")
			c.redriveAll(2)
			seq++
		}
		c.do(behind)
		c.retry(2, "a")
		c.now += 7 * day
		c.do(x.end)
		d, _, err := c.first().DeadLetter(2, []byte("a"), seq)
		testkit.Equal(t, name, answer(d.Reason, d.Attempts, d.Error(), err), answer(x.want, uint32(1), "no", nil))
		if x.group != nil {
			testkit.Equal(t, name+": dead letters of the other group", c.deadSeqs(1), nil)
		}
		testkit.Equal(t, name+": the cursor has passed it", c.lane(2, "a").Cursors[PriorityLow] >= seq, true)
		c.redriveAll(2)
		waiting, _ := c.depth(2)
		testkit.Equal(t, name+": waiting after a redrive", waiting, [Priorities]uint64{PriorityLow: 2})
		checkState(t, c.replicas[0])
	}
}

func TestTimeRangeOfDeadLettersIncludesBothEnds(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publishRun("a", 4)
	for range 4 {
		c.now++
		c.fail(1, "a")
	}
	c.endDead(DeadDiscard, DeadFilter{Group: 1, SinceMs: c.now - 2, UntilMs: c.now - 1}, 9)
	testkit.Equal(t, "left", c.deadSeqs(1), []Seq{1, 4})
}

func TestDeadLettersAreListedInPages(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, parks))
	for _, repo := range []string{"a", "b", "c"} {
		c.publishRun(repo, 2)
		c.fail(1, repo)
	}
	for repo, want := range map[string]string{"": "a1a2b1|b2c1c2||", "b": "b1b2|"} {
		got := ""
		for cursor, more := []byte(nil), true; more && len(got) < 99; more = cursor != nil {
			page, next, err := c.first().DeadLetters(1, []byte(repo), cursor, 3)
			testkit.Equal(t, "error", err, nil)
			for _, x := range page {
				got += fmt.Sprint(x.Repo, x.Seq)
			}
			if got, cursor = got+"|", next; len(page) == 3 {
				testkit.Equal(t, "cursor", page[2].Cursor(), next)
			}
		}
		testkit.Equal(t, "pages", got, want)
	}
	page, _, err := c.first().DeadLetters(1, []byte("c"), (&DeadLetter{Repo: "a", Seq: 1}).Cursor(), 3)
	testkit.Equal(t, "after a cursor of an earlier repository", answer(len(page), page[0].Repo, err), answer(2, "c", nil))
}
