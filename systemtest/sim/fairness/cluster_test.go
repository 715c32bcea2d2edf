package fairness

import (
	"container/heap"
	"math/rand/v2"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/systemtest/sim/shell"
)

// cluster runs a workload on the real scheduler.
type cluster struct {
	w          *workload
	rand       *rand.Rand
	now        time.Duration
	events     eventQueue
	serial     int
	nodes      []*node
	partitions []*partitionLog
	workers    []*worker
	lanes      map[laneKey][]*packet // the unfinished packets
	history    []delivery
	probes     []*probe
	lossyUntil time.Duration
}

// The times of a message between nodes and of a commit vary between these and twice as much.
const messageTime, commitTime = 200 * time.Microsecond, time.Millisecond

const startMs = 1_700_000_000_000

func timeOf(logMs int64) time.Duration { return time.Duration(logMs-startMs) * time.Millisecond }

func runCluster(w *workload) *cluster {
	c := &cluster{w: w, rand: rand.New(rand.NewPCG(w.seed, 2)), lanes: map[laneKey][]*packet{}}
	for i := range w.nodes {
		n := &node{c: c}
		n.Node, c.nodes = shell.NewNode(n, uint64(i)), append(c.nodes, n)
	}
	for id := range w.partitions {
		c.partitions = append(c.partitions, newPartitionLog(c, repository.PartitionID(id)))
	}
	c.startWorkers()
	c.scheduleInput()
	c.scheduleFaults()
	for at := compareFrom; at < w.end; at += (w.end - compareFrom) / 40 {
		c.at(at+c.upTo(time.Second), c.probe)
	}
	for len(c.events) > 0 && c.events[0].at < w.end {
		e := heap.Pop(&c.events).(event)
		c.now = e.at
		e.run()
	}
	return c
}

func (c *cluster) scheduleInput() {
	for packets := c.w.packets; len(packets) > 0; {
		n := 1
		for n < len(packets) && packets[n].at == packets[0].at {
			n++
		}
		some := packets[:n]
		c.at(some[0].at, func() {
			for _, p := range some {
				c.partitions[c.w.partitionOf[p.repo]].publish(p)
			}
		})
		packets = packets[n:]
	}
	if x := c.w.pause; x.tenant != "" {
		for _, p := range c.partitions {
			c.at(x.from, func() { p.operate(x.tenant, repository.PauseTenant) })
			c.at(x.to, func() { p.operate(x.tenant, repository.ResumeTenant) })
		}
	}
}

// scheduleFaults changes leaders, and makes the network lossy at times. In the end the leaders are spread evenly again.
func (c *cluster) scheduleFaults() {
	const longestElection = 2 * time.Second
	for _, p := range c.partitions {
		for range c.rand.IntN(3) {
			c.at(c.upTo(faultsEnd-2*longestElection), func() { p.elect(oneOf(c.rand, c.nodes...), c.upTo(longestElection)) })
		}
		c.at(faultsEnd-longestElection, func() {
			if p.leader == nil || p.leader.node != p.preferredNode() {
				p.elect(p.preferredNode(), c.upTo(longestElection))
			}
		})
	}
	for range c.rand.IntN(4) {
		c.at(c.upTo(faultsEnd-2*time.Second), func() { c.lossyUntil = c.now + c.upTo(2*time.Second) })
	}
}

func (c *cluster) upTo(d time.Duration) time.Duration { return time.Duration(c.rand.Int64N(int64(d))) }

// probe asks about ready packets of up to four tenants, for as long as they wait.
func (c *cluster) probe() {
	first := map[queueKey]bool{}
	var jobs []job
	for range 2000 {
		j := job{c.rand.IntN(len(c.w.groups)), oneOf(c.rand, c.w.packets...)}
		if key := (queueKey{j.group, j.priority, j.tenant}); !first[key] && !j.fails && c.isReady(j) {
			first[key], jobs = true, append(jobs, j)
		}
	}
	for _, j := range jobs[:min(len(jobs), 4)] {
		p := &probe{job: j}
		c.probes = append(c.probes, p)
		for i := range probeAsks {
			c.after(time.Duration(i)*outdatedFor/(probeAsks-1), func() {
				if c.isReady(j) {
					why := c.partitions[c.w.partitionOf[j.repo]].leader.Why(c.w.groups[j.group].ID, j.tenant)
					p.answers = append(p.answers, answer{why, c.now, c.idleHandlers(j.group)})
				}
			})
		}
	}
}

func (c *cluster) isReady(j job) bool {
	key := laneKey{j.group, j.repo}
	return len(c.lanes[key]) > 0 && c.lanes[key][0] == j.packet && !c.partitions[c.w.partitionOf[j.repo]].isLeased(key)
}

// node is the shell.World of one node.
type node struct {
	*shell.Node
	c       *cluster
	waiting [2][]*worker // by group: those that have found no lane here
}

func (n *node) Now() fair.Time {
	return fair.Time{Mono: n.c.now + time.Hour, Ms: startMs + n.c.now.Milliseconds()}
}

func (n *node) Layout() partition.Layout { return partition.Layout{Initial: n.c.w.partitions} }

func (n *node) After(d time.Duration, f func()) { n.c.after(d, f) }

func (n *node) Send(to repository.PartitionID, receive func(*shell.Leader)) {
	p := n.c.partitions[to]
	n.c.transmit(p.leader != nil && p.leader.node == n, func() {
		if p.leader == nil {
			receive(nil)
		} else {
			receive(p.leader.Leader)
		}
	})
}

func (n *node) Reply(from *shell.Leader, receive func()) {
	n.c.transmit(from.Node() == n.Node, receive)
}

// transmit delivers a message between leaders.
func (c *cluster) transmit(local bool, f func()) {
	switch {
	case local || c.now >= c.lossyUntil:
		c.after(c.delay(local), f)
	case c.rand.IntN(3) > 0:
		c.after(c.upTo(500*time.Millisecond), f)
	}
}

func (c *cluster) delay(local bool) time.Duration {
	if local {
		return 10*time.Microsecond + c.upTo(10*time.Microsecond)
	}
	return messageTime + c.upTo(messageTime)
}

type event struct {
	at     time.Duration
	serial int
	run    func()
}

func (c *cluster) after(d time.Duration, f func()) { c.at(c.now+d, f) }

func (c *cluster) at(t time.Duration, f func()) {
	c.serial++
	heap.Push(&c.events, event{t, c.serial, f})
}

// eventQueue implements heap.Interface.
type eventQueue []event

func (q *eventQueue) Len() int      { return len(*q) }
func (q *eventQueue) Swap(i, j int) { (*q)[i], (*q)[j] = (*q)[j], (*q)[i] }
func (q *eventQueue) Push(x any)    { *q = append(*q, x.(event)) }

func (q *eventQueue) Less(i, j int) bool {
	a, b := &(*q)[i], &(*q)[j]
	return a.at < b.at || a.at == b.at && a.serial < b.serial
}

func (q *eventQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
