package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

// publishSettled publishes a packet with an id to a namespace with a group of the same number, and
// settles it. The id is then known only through its dedup window.
func (c *testCluster) publishSettled(id namespace.ID, packetID string) Code {
	c.t.Helper()
	code := c.publishOne(id.Qualify("r"), withID(packetID)).Code
	if code == OK {
		c.complete(GroupID(id), id.Qualify("r"), 1)
	}
	return code
}

// clusterWithWindows returns a cluster with a namespace and a group for each dedup window.
func clusterWithWindows(t *testing.T, windowsMs ...uint64) *testCluster {
	c := namespacedCluster(t)
	for i, ms := range windowsMs {
		id := namespace.ID(i + 1)
		c.do(together(setNamespaceOf(id, 1, Limits{DedupWindowMs: ms}), setGroupIn(id, GroupID(id), nil)))
	}
	return c
}

func TestDistinctWindowsDoNotKeepEachOthersIDs(t *testing.T) {
	var windows []uint64
	for ms := uint64(61 * second); len(windows) < maxExactClasses; ms += ms / 4 { // several within a factor of two
		windows = append(windows, ms)
	}
	c := clusterWithWindows(t, windows...)
	start := c.now
	for i := range windows {
		c.publishSettled(namespace.ID(i+1), "x")
	}
	for i, ms := range windows {
		id := namespace.ID(i + 1)
		c.now = start + int64(ms) - 1
		c.sweepWhileDue(99)
		testkit.Equal(t, "at the window's end", c.publishSettled(id, "x"), Duplicate)
		testkit.Equal(t, "after it", idAnswer(c.first().FindID([]byte(id.Qualify("r")), []byte("x"), c.now+1)), answer(Seq(0), uint32(0), false, nil))
		c.now = start + int64(ms+ms/6+1)
		c.sweepWhileDue(99)
		testkit.Equal(t, "stored ids and buckets", c.records(record.TableID, record.TableSharedBucket), []int{len(windows) - i - 1, len(windows) - i - 1})
		c.checkReplicas(t)
	}
}

func TestManyWindowsShareFewBuckets(t *testing.T) {
	var windows []uint64
	for i := range uint64(100) {
		windows = append(windows, 33*minute+i*second)
	}
	c := clusterWithWindows(t, windows...)
	for i := range windows {
		c.publishSettled(namespace.ID(i+1), "x")
	}
	testkit.Equal(t, "buckets", len(c.first().state.SharedBuckets), maxExactClasses+1)
	c.now += int64(windows[99]) - 1
	c.sweepWhileDue(999)
	testkit.Equal(t, "the last two", []Code{c.publishSettled(99, "x"), c.publishSettled(100, "x")}, []Code{OK, Duplicate})
}

func TestLongerWindowKeepsKnownIDs(t *testing.T) {
	for name, lengthen := range map[string]func(*EntryBuilder){
		"its own":       setNamespaceOf(nsA, 2, Limits{DedupWindowMs: day}),
		"the cluster's": clusterSettings(2, func(c *Config) { c.DedupWindowMs = day }),
	} {
		c := clusterWithWindows(t, 0, hour, hour)
		start := c.now
		for id := namespace.ID(1); id <= 3; id++ { // packs the first in the second replica
			c.publishSettled(id, "x")
		}
		c.do(lengthen)
		for i := range 20 { // a neighbour in the old class goes on
			c.now += 20 * minute
			c.publishSettled(nsB, fmt.Sprint(i))
			c.sweepWhileDue(99)
		}
		if n := c.records(record.TableID)[0]; n > 3+4 {
			t.Errorf("%s: the held bucket keeps later ids: %d are stored", name, n)
		}
		c.now = start + day - 1
		c.sweepWhileDue(99)
		testkit.Equal(t, name, []Code{c.publishSettled(nsA, "x"), c.publishSettled(nsB, "x")}, []Code{Duplicate, OK})
		c.checkReplicas(t)
	}
}

func TestNewestIDWinsAcrossClasses(t *testing.T) {
	c, repo := clusterWithWindows(t, minute, 64*minute), nsA.Qualify("r")
	c.publishSettled(nsB, "x") // opens the class that results of an hour use too
	c.publishOne(repo, withID("x"))
	result := (&WorkerResult{ID: []byte("x"), ContentCRC: withID("x").ContentCRC, Data: []byte("done")}).Append(nil)
	c.settle(Settle{Group: 1, Repo: []byte(repo), Token: c.mustGrant(1, repo, 1).Token, Through: 1, Results: []SettleResult{{Seq: 1, Result: result}}})
	c.now += minute // the first record has expired, and its bucket has not
	testkit.Equal(t, "the extended id in the older bucket", c.publishSettled(nsA, "x"), Duplicate)
}

func TestShorterWindowAppliesAtOnce(t *testing.T) {
	c := clusterWithWindows(t, day)
	c.publishSettled(nsA, "x")
	c.do(setNamespaceOf(nsA, 2, Limits{DedupWindowMs: minute}))
	c.now += minute - 1
	testkit.Equal(t, "within the window", c.publishSettled(nsA, "x"), Duplicate)
	c.now++
	testkit.Equal(t, "after it", c.publishSettled(nsA, "x"), OK)
	testkit.Equal(t, "a resend", c.publishOne(nsA.Qualify("r"), withID("x")), PublishResult{Seq: 2, Code: Duplicate})
}

// A result is in a class of its own, so it keeps neither the namespace's other ids nor is lost with them.
func TestResultOutlivesShortWindow(t *testing.T) {
	c, repo := clusterWithWindows(t, minute), nsA.Qualify("r")
	c.publishSettled(nsA, "plain")
	c.publishOne(repo, withID("x"))
	result := (&WorkerResult{ID: []byte("x"), ContentCRC: withID("x").ContentCRC, Data: []byte("done")}).Append(nil)
	c.settle(Settle{Group: 1, Repo: []byte(repo), Token: c.mustGrant(1, repo, 1).Token, Through: 2, Results: []SettleResult{{Seq: 2, Result: result}}})
	c.now += hour - 1
	c.sweepWhileDue(99)
	x, ok, err := c.first().ResultOf(1, []byte(repo), 2, c.now)
	testkit.Equal(t, "result", answer(string(x.Data), ok, err), answer("done", true, nil))
	testkit.Equal(t, "resend, and records", answer(c.publishSettled(nsA, "x"), c.records(record.TableID, record.TableResult)), answer(Duplicate, []int{1, 1}))
	c.now += 12 * minute
	c.sweepWhileDue(99)
	testkit.Equal(t, "records afterwards", c.records(record.TableID, record.TableResult, record.TableSharedBucket), []int{0, 0, 0})
}
