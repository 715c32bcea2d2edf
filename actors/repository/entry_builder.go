package repository

import (
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/envelope"
)

// EntryBuilder builds one raft entry: space for the envelope, followed by commands. Call Reset
// before each entry.
type EntryBuilder struct {
	b            []byte
	commandAt    int // offset of the open command's header
	countAt      int // offset of the open repository's packet count
	packets      uint32
	prevProducer []byte
	prevEpoch    uint64
	erases       bool
}

// Reset begins a new entry in buf, which the builder owns until Bytes.
func (e *EntryBuilder) Reset(buf []byte) {
	if cap(buf) < envelope.Size {
		buf = make([]byte, 0, 4096)
	}
	*e = EntryBuilder{b: buf[:envelope.Size], commandAt: -1}
	clear(e.b)
}

// Len returns the entry's current length in bytes.
func (e *EntryBuilder) Len() int { return len(e.b) }

// Erases reports whether the entry has a command that erases.
func (e *EntryBuilder) Erases() bool { return e.erases }

// Bytes returns the entry and hands its buffer over to the caller.
func (e *EntryBuilder) Bytes() []byte {
	b := e.b
	e.b = nil
	return b
}

func (e *EntryBuilder) beginCommand(kind byte) {
	e.commandAt, e.erases = len(e.b), e.erases || kind == cmdErase || kind == cmdEraseID
	e.b = append(e.b, kind, record.Version1, 0, 0, 0, 0)
}

func (e *EntryBuilder) endCommand() {
	binary.LittleEndian.PutUint32(e.b[e.commandAt+2:], uint32(len(e.b)-e.commandAt-commandHeader))
	e.commandAt = -1
}

// BeginPublish opens a publish command; BeginRepo and AddPacket follow, then
// EndPublish.
func (e *EntryBuilder) BeginPublish() { e.beginCommand(cmdPublish) }

// BeginRepo opens the packets of one repository.
func (e *EntryBuilder) BeginRepo(repo []byte) {
	e.b = record.AppendBytes(e.b, repo)
	e.countAt = len(e.b)
	e.b = append(e.b, 0, 0, 0, 0)
	e.packets, e.prevProducer, e.prevEpoch = 0, nil, 0
}

// AddPacket adds a packet to the open repository. Its slices are copied, but
// the producer must stay valid until EndRepo.
func (e *EntryBuilder) AddPacket(p *PublishPacket) {
	flags := byte(p.Priority) & record.PacketPriorityMask
	same := false
	if len(p.Producer) > 0 {
		flags |= record.PacketHasPosition
		same = e.prevEpoch == p.Epoch && string(e.prevProducer) == string(p.Producer)
		if same {
			flags |= record.PacketSameProducer
		}
	}
	if len(p.ID) > 0 {
		flags |= record.PacketHasID
	}
	if p.TTLMs > 0 {
		flags |= record.PacketHasTTL
	}
	if p.DeliverAfterMs > 0 {
		flags |= record.PacketHasDelay
	}
	if p.RequireRepo {
		flags |= record.PacketNeedsRepo
	}
	b := append(e.b, flags)
	if t := p.Timer; t != nil {
		b[len(b)-1] |= record.PacketIsTimer
		b = record.AppendUvarints(record.AppendBytes(append(b, byte(p.Priority)), t.Name), uint64(t.InMs), uint64(t.AtMs))
	}
	b = binary.LittleEndian.AppendUint32(b, p.RawCRC)
	b = binary.LittleEndian.AppendUint32(b, p.ContentCRC)
	if flags&record.PacketHasPosition != 0 {
		if !same {
			b = record.AppendBytes(b, p.Producer)
			b = binary.AppendUvarint(b, p.Epoch)
			e.prevProducer, e.prevEpoch = p.Producer, p.Epoch
		}
		b = binary.AppendUvarint(b, p.Sequence)
	}
	if flags&record.PacketHasID != 0 {
		b = record.AppendBytes(b, p.ID)
	}
	if flags&record.PacketHasTTL != 0 {
		b = binary.AppendUvarint(b, p.TTLMs)
	}
	if flags&record.PacketHasDelay != 0 {
		b = binary.AppendUvarint(b, p.DeliverAfterMs)
	}
	b = binary.AppendUvarint(b, uint64(len(p.Raw)+len(p.Tail)))
	b = append(b, p.Raw...)
	e.b = append(b, p.Tail...)
	e.packets++
}

// EndRepo closes the open repository.
func (e *EntryBuilder) EndRepo() {
	binary.LittleEndian.PutUint32(e.b[e.countAt:], e.packets)
}

// EndPublish closes the publish command.
func (e *EntryBuilder) EndPublish() { e.endCommand() }

// AddGrant adds a grant.
func (e *EntryBuilder) AddGrant(g *Grant) {
	kind := byte(cmdGrant)
	if g.InTurn {
		kind = cmdGrantInTurn
	}
	switch {
	case g.Grows != 0:
		e.beginCommand(cmdGrantAhead)
		e.b = record.AppendUvarints(e.b, uint64(g.Grows), uint64(g.After))
	case g.CostOf == 0:
		e.beginCommand(kind)
	default:
		e.beginCommand(cmdGrantCosted)
		e.b = record.AppendUvarints(e.b, uint64(kind), uint64(g.Cost), uint64(g.CostOf))
	}
	b := binary.AppendUvarint(e.b, uint64(g.Group))
	b = record.AppendBytes(b, g.Repo)
	b = record.AppendBytes(b, g.Session)
	b = binary.AppendUvarint(b, uint64(g.MaxPackets))
	b = binary.AppendUvarint(b, uint64(g.MaxBytes))
	e.b = binary.AppendUvarint(b, uint64(g.LeaseMs))
	if g.Worker != nil {
		e.b = g.Worker.Append(e.b)
	} else if g.Outlet != 0 {
		e.b = new(Worker).Append(e.b)
	}
	if g.Outlet != 0 { // older builds ignore these bytes
		e.b = binary.AppendUvarint(e.b, uint64(g.Outlet))
	}
	e.endCommand()
}

func (e *EntryBuilder) beginSettle(s *Settle) {
	if s.Cost == nil && !s.HoldGroup && !s.HoldTenant && !s.Paid && s.Unstarted == 0 && len(s.Ahead) == 0 {
		e.beginCommand(cmdSettle)
		return
	}
	var flags, cost uint64
	if s.Cost != nil {
		flags, cost = settleHasCost, uint64(*s.Cost)
	}
	if s.HoldGroup {
		flags |= settleHolds
	}
	if s.HoldTenant {
		flags |= settleHoldsTenant
	}
	if s.Paid {
		flags |= settleIsPaid
	}
	if s.Late {
		flags |= settleIsLate
	}
	if len(s.Ahead) == 0 {
		e.beginCommand(cmdSettleCosted)
	} else {
		e.beginCommand(cmdSettleAhead)
		e.b = record.AppendSeqs(e.b, s.Ahead)
	}
	e.b = record.AppendUvarints(e.b, flags|uint64(s.Unstarted)<<settleUnstartedShift, cost)
}

// AddSettle adds a settlement, and what its handlers have stored and published.
func (e *EntryBuilder) AddSettle(s *Settle) {
	e.beginSettle(s)
	b := binary.AppendUvarint(e.b, uint64(s.Group))
	b = record.AppendBytes(b, s.Repo)
	b = binary.AppendUvarint(b, uint64(s.Token))
	b = binary.AppendUvarint(b, uint64(s.Through))
	switch {
	case s.Kind == SettleRetry && s.Uncharged:
		b = binary.AppendUvarint(append(b, byte(record.SettleUncharged)), s.RetryAfterMs)
	case s.Kind == SettleRetry && s.RetryAfterMs > 0:
		b = binary.AppendUvarint(append(b, byte(record.SettleRetryAfter)), s.RetryAfterMs)
	default:
		b = append(b, byte(s.Kind))
	}
	b = binary.AppendUvarint(b, uint64(s.Failed))
	b = record.AppendBytes(b, s.Error)
	b = binary.AppendUvarint(b, uint64(len(s.Results)))
	for i := range s.Results {
		b = binary.AppendUvarint(b, uint64(s.Results[i].Seq))
		b = record.AppendBytes(b, s.Results[i].Result)
	}
	e.b = b
	e.endCommand()
	e.addEffects(s)
}

// AddDeadLetters adds a command that examines at most limit dead letters and applies action to those that
// match f.
func (e *EntryBuilder) AddDeadLetters(action DeadAction, f *DeadFilter, limit uint32) {
	e.beginCommand(cmdDeadLetters)
	b := binary.AppendUvarint(append(e.b, byte(action)), uint64(f.Group))
	b = record.AppendBytes(b, f.Repo)
	b = binary.AppendUvarint(b, uint64(f.Seq))
	b = append(b, byte(f.Reason))
	b = binary.AppendUvarint(b, uint64(f.SinceMs))
	b = binary.AppendUvarint(b, uint64(f.UntilMs))
	b = record.AppendBytes(b, f.After)
	b = binary.AppendUvarint(b, f.Tag)
	e.b = binary.AppendUvarint(b, uint64(limit))
	e.endCommand()
}

// AddExpire adds a command that turns at most limit packets whose time to live has passed into dead
// letters.
func (e *EntryBuilder) AddExpire(limit uint32) { e.addNumbers(cmdExpire, uint64(limit)) }

// AddSweep adds a command that ends at most limit packets and limit dead letters that are past
// their retention.
func (e *EntryBuilder) AddSweep(limit uint32) { e.addNumbers(cmdSweep, uint64(limit)) }

// AddPark adds a command that turns at most limit packets of parked lanes into dead letters.
func (e *EntryBuilder) AddPark(limit uint32) { e.addNumbers(cmdPark, uint64(limit)) }

// AddHousekeep adds a command that drops expired dedup buckets and at most limit idle producers.
func (e *EntryBuilder) AddHousekeep(limit uint32) { e.addNumbers(cmdHousekeep, uint64(limit)) }

// AddRemove adds a command that deletes about limit packets and records of deleted groups and
// namespaces.
func (e *EntryBuilder) AddRemove(limit uint32) { e.addNumbers(cmdRemove, uint64(limit)) }

func (e *EntryBuilder) add(kind byte, body []byte) {
	e.beginCommand(kind)
	e.b = append(e.b, body...)
	e.endCommand()
}

func (e *EntryBuilder) addNumbers(kind byte, numbers ...uint64) {
	e.beginCommand(kind)
	e.b = record.AppendUvarints(e.b, numbers...)
	e.endCommand()
}

// AddConfigure adds a command that sets the partition's settings. Apply ignores an older or equal
// version.
func (e *EntryBuilder) AddConfigure(c *Config) { e.add(cmdConfigure, c.Append(nil)) }

// AddSetGroup adds a command that creates or updates a group in the partition. Apply ignores an
// older or equal version.
func (e *EntryBuilder) AddSetGroup(c *GroupConfig) { e.add(cmdSetGroup, c.Append(nil)) }

// AddBackfill adds a command that indexes a group's lanes in at most limit repositories that the
// group's ready index does not cover yet.
func (e *EntryBuilder) AddBackfill(group GroupID, limit uint32) {
	e.addNumbers(cmdBackfill, uint64(group), uint64(limit))
}

// AddDormant adds a command that makes a group without workers dormant: see Machine.applyDormant.
func (e *EntryBuilder) AddDormant(group GroupID) {
	e.addNumbers(cmdDormant, uint64(group))
}

// AddDropGroup adds a command that deletes a group. Apply ignores an unknown group.
func (e *EntryBuilder) AddDropGroup(g GroupID) {
	e.addNumbers(cmdDropGroup, uint64(g))
}

// AddFence adds a command after which all lower epochs of a producer are refused. It takes the
// producer's stored name, although packets carry the plain one.
func (e *EntryBuilder) AddFence(producer []byte, epoch uint64) {
	e.add(cmdFence, binary.AppendUvarint(record.AppendBytes(nil, producer), epoch))
}
