package sim

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// A costly run is a simulation that also uses the features for expensive work: group limits (loan_test.go), live output
// (output_test.go), superseding (oraclenewest_test.go) and unordered packets (oracleunordered_test.go). This file has its settings.

// costlyState holds the simulation's state for group limits, unordered packets and the other features for costly work.
type costlyState struct {
	plans     map[leaseID]*workPlan
	unordered map[string]*sentPacket // by repository
	loans     []loanMessage
	readers   []*outputReader
	charges   []*chargeModel
	left      map[poolMember]int64 // the log time at which the home has ended a membership
	dueEarly  map[packetKey]bool   // the packets whose wait an operator may have ended
	aging     bool                 // true in the final phase, in which the clocks jump forward until all records have expired
}

type leaseID struct {
	laneKey
	token repository.Token
}

// workPlan lists the extras for every settlement of one lease, even a stale or repeated settlement: follow-up packets, a cost, a pause.
type workPlan struct {
	next   []nextPacket
	cost   *uint32
	holdMs uint64 // how long a retry holds the group; 0 means no hold
}

type nextPacket struct {
	after repository.Seq
	p     *sentPacket
}

const (
	costlyResultTTLMs = 2000
	plenty            = 100_000
	dayMs             = 86_400_000
	nextProducer      = "a worker"
)

// The costly method turns on group limits and the like. It usually chooses two partitions, which must share each limit.
func (s settings) costly() settings {
	r := rand.New(rand.NewPCG(s.Seed, 17))
	s.Costly, s.Groups, s.WindowMs = 1, oneOf(r, 1, 2, 2, 2), oneOf(r, 1000, 10_000)
	s.Consumers = max(s.Consumers, 3) // so that two groups of one namespace can share a limit
	s.Workers, s.Producers = s.Consumers*s.Groups, max(s.Producers, s.Groups)
	s.LeaseMs = max(s.LeaseMs, 500)
	if r.IntN(4) == 0 {
		s.Nodes, s.Members, s.Replication = 1, 1, 1
	}
	s.Growing = r.IntN(2)
	return s
}

// isCostly reports whether this run is costly, and the partition has its settings.
func (d *partitionLeader) isCostly() bool {
	return d.g.w.settings.Costly > 0 && d.isConfigured()
}

// completeCostly gives a group random settings for superseding and limits. The limits are low, so that a run of a few seconds reaches them.
func (w *world) completeCostly(c *repository.GroupConfig) {
	r := newRand(w.settings.Seed ^ uint64(c.ID)<<48)
	c.FairBy = []string{"", "owner", "meta:branch"}[(w.settings.Seed/3+uint64(c.ID))%3]
	defer w.completeLimits(c)
	if w.settings.Growing > 0 && (w.settings.Seed+uint64(c.ID))%3 > 0 {
		return // skip the settings below, because they would prevent leases from growing
	}
	if c.NewestBy = oneOf(r, "", "", "", "repo", "kind", "meta:branch", "meta:branch"); c.NewestBy != "" {
		c.StopSuperseded = r.IntN(2) == 0
		c.DebounceMs = oneOf[uint64](r, 0, 0, 100, 500, 3000)
		c.DebounceMaxMs = c.DebounceMs * r.Uint64N(3)
	}
	if r.IntN(3) > 0 {
		c.RateLimit, c.RatePeriodMs = oneOf[uint64](r, 0, 0, 2, 5), oneOf[uint64](r, 1000, 2000)
		c.Budget, c.BudgetPeriodMs = oneOf[uint64](r, 0, 0, 8, 20), oneOf[uint64](r, 1000, 2000)
		c.MaxInFlight = oneOf[uint64](r, 0, 0, 1, 2)
		if r.IntN(3) == 0 { // never reached, but no charge lapses before a split has moved it
			c.RateLimit, c.RatePeriodMs, c.Budget, c.BudgetPeriodMs = plenty, dayMs, plenty, dayMs
		}
	}
}

// addCostlyFields gives a packet a cost and metadata. The metadata contains the packet's unique text, to test that an erase removes it too.
func (p *sentPacket) addCostlyFields(r *rand.Rand) {
	const metadataField, costField = 3, 16
	p.branch, p.cost = oneOf(r, "", "a", "a", "b"), oneOf[uint32](r, 1, 1, 1, 2, 2, 3, 3, 5, 8, 12)
	p.content = protowire.AppendVarint(protowire.AppendTag(p.content, costField, protowire.VarintType), uint64(p.cost))
	for _, pair := range [][]string{{"branch", p.branch}, {"label", string(p.label())}} {
		var b []byte
		for i, text := range pair {
			b = protowire.AppendString(protowire.AppendTag(b, protowire.Number(i+1), protowire.BytesType), text)
		}
		p.content = protowire.AppendBytes(protowire.AppendTag(p.content, metadataField, protowire.BytesType), b)
	}
}

// newCostlyPacket returns a packet with a cost and metadata, but without a producer's sequence number.
func (w *world) newCostlyPacket(g storage.RaftGroupID, repo, sender string, r *rand.Rand) *sentPacket {
	w.serial++
	p := &sentPacket{serial: w.serial, repo: repo, group: g, priority: repository.PriorityNormal, kind: oneOf(r, packetKinds...), producer: sender}
	p.content = withKind(p.kind, p.label())
	p.addCostlyFields(r)
	p.crc = crc32.Checksum(p.content, castagnoli)
	return p
}

// planWork chooses at random what the settlements of a new lease will add, such as follow-up packets to publish. A follow-up packet
// gets no follow-ups itself. Otherwise every group would add some, and the number of packets would grow without limit.
func (w *world) planWork(h *heldLease) {
	id := leaseID{laneKey{h.group, h.repo}, h.token}
	t := w.oracle.groups[h.partition]
	if w.settings.Costly == 0 || w.plans[id] != nil {
		return
	}
	r, plan := newRand(w.hash), &workPlan{}
	for _, seq := range h.items {
		if t.repos[h.repo].bySeq[seq].producer != nextProducer && r.IntN(3) == 0 {
			plan.next = append(plan.next, nextPacket{seq, w.newCostlyPacket(h.partition, h.repo, nextProducer, r)})
		}
	}
	if r.IntN(2) == 0 {
		plan.cost = new(r.Uint32N(7))
	}
	plan.holdMs = oneOf[uint64](r, 0, 100, 700, 5000)
	w.plans[id] = plan
}

func (w *world) planOf(s *repository.Settle) *workPlan {
	return w.plans[leaseID{laneKey{s.Group, string(s.Repo)}, s.Token}]
}

// addPlan adds the lease's workPlan to a settlement. It deliberately includes follow-ups of packets that the settlement does not cover.
func (w *world) addPlan(s *repository.Settle) {
	plan := w.planOf(s)
	if plan == nil || s.Kind == repository.SettleExpire {
		return
	}
	for _, x := range plan.next {
		s.Results = append(s.Results, repository.SettleResult{Seq: x.after, Next: []repository.PublishPacket{x.p.command()}})
	}
	if s.Kind != repository.SettleDone {
		s.Unstarted = max(s.Unstarted, uint32(s.Token%2))
	}
	if s.Cost = plan.cost; s.Kind == repository.SettleRetry && plan.holdMs > 0 {
		s.HoldGroup, s.RetryAfterMs = true, plan.holdMs
	}
}

// publishNext adds a settlement's follow-up packets to the model, but only if their parent packet was really settled. A later
// comparison with the stored state detects whether the real code has published too few or too many.
func (e *entryCheck) publishNext(s *repository.Settle, settled []repository.Seq) {
	for i := range s.Results {
		x := e.w.planOf(s).next[i]
		if !slices.Contains(settled, x.after) {
			e.w.acted[nextRefused]++
			continue
		}
		e.publish(x.p, &repository.PublishResult{Seq: e.repos[x.p.repo].head + 1})
		e.reordered = true
		e.w.acted[nextPublished]++
	}
}

// unorderedID is the id of every unordered packet. The packets are still distinct, because they are sent to different repository names.
const unorderedID = "question"

// unorderedNames returns the repository names of a partition's unordered packets. The names have no namespace prefix.
func unorderedNames(g int) []string {
	return []string{wire.UnorderedRepo(fmt.Sprintf("g%d/r0", g), unorderedID), wire.UnorderedRepo(fmt.Sprintf("g%d/r1", g), unorderedID)}
}

func isUnordered(repo string) bool { return strings.Contains(repo, wire.UnorderedMarker) }

// orderedRepos returns a partition's repositories, without those of deleted namespaces and those that hold an unordered packet.
func (w *world) orderedRepos(g int) []string { return slices.DeleteFunc(w.liveRepos(g), isUnordered) }

// sendUnordered sends the unordered packet that n selects. There are only a few such packets, so each is sent
// many times: both while the cluster still remembers its id, and after the id has expired.
func (d *partitionLeader) sendUnordered(n uint64) bool {
	if !d.isCostly() {
		return false
	}
	w := d.g.w
	names := slices.DeleteFunc(w.liveRepos(int(d.g.id)), func(repo string) bool { return !isUnordered(repo) })
	if len(names) == 0 {
		return false
	}
	repo := names[n%uint64(len(names))]
	if w.unordered[repo] == nil {
		w.unordered[repo] = w.newCostlyPacket(d.g.id, repo, "an unordered sender", newRand(n))
		w.unordered[repo].id = []byte(unorderedID)
	}
	return d.resend(w.unordered[repo])
}

func (w *world) advanceClocks(by time.Duration) {
	for _, n := range w.nodes[1:] {
		if n.clockOffset += by; n.proc != nil {
			n.proc.clock.Raise(n.proc.wallNow()) // raise the log clock directly, because a sole voter follows a clock jump only slowly
		}
	}
}

// finishCostly ends a costly run. It lets all records expire, resends the unordered
// packets, and lets all records expire again.
func (w *world) finishCostly(do func(op) error) error {
	if err := w.expireAll(do); err != nil {
		return err
	}
	for i := 1; i < len(w.nodes); i++ {
		for n := range 4 * len(w.partitions()) {
			if err := do(op{kind: opSendUnordered, a: i, b: int(w.partitions()[n/4]), n: uint64(n)}); err != nil {
				return err
			}
		}
	}
	if err := w.finish(do); err != nil {
		return err
	}
	return w.expireAll(do)
}

// expireAll advances the clocks in jumps of several days until all expiring records are gone. A jump that deletes
// records does not count towards the limit on jumps, because maintenance deletes only a few records per jump.
func (w *world) expireAll(do func(op) error) error {
	const jumps, jump = 12, (repository.WebhookIDMs + 1) * time.Millisecond // each jump exceeds the longest time that an id is kept
	w.aging = true
	defer func() { w.aging = false }()
	why, fewest := "", math.MaxInt
	for left := jumps; left > 0; left-- {
		w.advanceClocks(jump)
		if err := w.finish(do); err != nil {
			return err
		}
		why = ""
		for _, g := range w.partitions() {
			why = cmp.Or(why, w.oracle.groups[g].leftoverCostly(w, g))
		}
		if why == "" {
			return nil
		}
		records := 0
		for _, g := range w.partitions() {
			records += len(w.oracle.groups[g].kv)
		}
		if records < fewest {
			fewest, left = records, left+1
		}
	}
	return fmt.Errorf("after %v without work: %s", jumps*jump, why)
}
