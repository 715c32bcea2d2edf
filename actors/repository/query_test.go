package repository

import (
	"errors"
	"fmt"
	"testing"
)

func TestBehindComparesTheEightBusiestGroups(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, make([]func(*GroupConfig), 9)...))
	equal(t, "without packets", c.first().MostBackloggedGroup()+must(c.first().SlowestGroup([]byte("a"))), "")
	c.publishRun("a", 9)
	c.publishRun("b", 9)
	for i, settled := range [][2]int{{0, 9}, {3, 0}, {3, 0}, {2, 0}, {3, 0}, {1, 4}, {3, 0}, {3, 0}, {3, 0}} {
		for k, repo := range []string{"a", "b"} {
			for range settled[k] {
				c.fail(GroupID(i+1), repo)
			}
		}
	}
	equal(t, "busiest", c.first().MostBackloggedGroup(), "g4")
	equal(t, "behind", must(c.first().SlowestGroup([]byte("a"))), "g6")
}

func TestNumericID(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.do(publishOf("a", withID("0"), withID("1x1"), withID("99"), withID("x")))
	for i, want := range []string{"0", "", "99", ""} {
		equal(t, "id", must(c.first().NumericID([]byte("a"), Seq(i+1))), want)
	}
	var items []*PublishPacket
	for i := range 1021 {
		items = append(items, withID(fmt.Sprint(1000+i)))
	}
	c.do(publishOf("a", items...))
	equal(t, "among 1,023 numbers", must(c.first().NumericID([]byte("a"), 4)), "")
	c.do(publishOf("a", withID("5")))
	equal(t, "among 1,024 numbers", must(c.first().NumericID([]byte("a"), 4)), "99")
}

func TestReferencesCoverEveryKindOfRecord(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(publishOf("a", packet("done"), packet("redriven"), packet("dead"), packet("in a run")))
	c.do(publishOf("b", packet("alone")))
	c.finish(1, "", "")
	c.fail(1, "a")
	c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
	c.fail(1, "a")
	want, stop := []string{"alone", "in a run", "dead", "redriven"}, errors.New("stop")
	for n := 1; n <= 5; n++ {
		var got []string
		err := c.first().References(func(ref Ref) error {
			if got = append(got, c.payload(c.replicas[0], ref)); len(got) == n {
				return stop
			}
			return nil
		})
		equal(t, "payloads", got, want[:min(n, 4)])
		equal(t, "stopped", errors.Is(err, stop), n <= 4)
	}
}

func TestQueriesAboutAnUnknownGroup(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 1)
	for name, query := range everyQuery([]byte("a"), 7, 1) {
		equal(t, name, query(c.first()), nil)
	}
}
