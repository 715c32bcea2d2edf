package repository

import (
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
)

const oddName = "acme/api\n"

func existing(it *PublishPacket) *PublishPacket {
	it.RequireRepo = true
	return it
}

func (c *testCluster) spelling(want Spelling) {
	c.t.Helper()
	for _, r := range c.replicas {
		if got, err := r.m.Spelling([]byte(oddName)); got != want || err != nil {
			c.t.Errorf("spelling is %d, %v, want %d", got, err, want)
		}
	}
}

// Once the level is applied, only existing repositories can have a name that is not allowed for new
// ones.
func TestSpellingsAreClosedWithTheLevel(t *testing.T) {
	for _, taken := range []bool{false, true} {
		c := newCluster(t)
		c.spelling(SpellingOpen) // there are no settings yet
		c.do(settings(func(cfg *Config) { cfg.FeatureLevel = under(legacy.AnyName) }))
		c.spelling(SpellingOpen)
		want, code := SpellingClosed, NameNotAllowed
		if taken {
			c.publish(oddName, 1)
			c.spelling(SpellingTaken)
			want, code = SpellingTaken, OK
		}
		c.do(settings(func(cfg *Config) { cfg.Version = 2 }))
		c.spelling(want)
		if res := c.publishOne(oddName, existing(packet("x"))); res.Code != code {
			t.Errorf("taken %v: %+v, want code %d", taken, res, code)
		}
		c.replicas[0].restart()
		c.spelling(want)
		c.compare()
	}
}

// A producer has separate positions for each spelling, and one fence for all.
func TestProducerCountsEachSpellingApart(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	again := string(ProducerForSpelling([]byte("p"), []byte("other")))
	for i, x := range []struct {
		producer string
		position uint64
		want     PublishResult
	}{
		{"p", 1, PublishResult{Seq: 1}},
		{"p", 2, PublishResult{Seq: 2}},
		{again, 1, PublishResult{Seq: 3}},
		{again, 1, PublishResult{Seq: 3, Code: Duplicate}},
		{"p", 1, PublishResult{Seq: 1, Code: Duplicate}},
		{again, 2, PublishResult{Seq: 4}},
		{"p", 3, PublishResult{Seq: 5}},
	} {
		if res := c.publishOne("a", positioned(x.producer, 1, x.position)); res != x.want {
			t.Errorf("packet %d: %+v, want %+v", i, res, x.want)
		}
		c.replicas[i%2].restart()
	}
	c.do(func(e *EntryBuilder) { e.AddFence([]byte("p"), 2) })
	for _, producer := range []string{"p", again} {
		if res := c.publishOne("a", positioned(producer, 1, 9)); res.Code != Fenced {
			t.Errorf("%q: %+v behind a fence", producer, res)
		}
		if epoch, _, _, err := c.first().Position([]byte("a"), []byte(producer)); epoch != 2 || err != nil {
			t.Errorf("%q is at epoch %d, %v", producer, epoch, err)
		}
		if res := c.publishOne("a", positioned(producer, 2, 1)); res.Code != OK {
			t.Errorf("%q: %+v in the next epoch", producer, res)
		}
	}
	c.compare()
}
