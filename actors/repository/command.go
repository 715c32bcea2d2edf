package repository

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/messages/envelope"
)

// An entry's body is a sequence of commands. Each has a header (kind u8, version u8, length u32
// little endian) and a body. The numbers are stored in the log: never reuse one.
const (
	cmdPublish     = 1
	cmdGrant       = 2
	cmdSettle      = 3
	cmdExpire      = 4
	cmdSweep       = 5
	cmdConfigure   = 6
	cmdSetGroup    = 7
	cmdBackfill    = 8
	cmdFence       = 9
	cmdHousekeep   = 10
	cmdDeadLetters = 11
	cmdPark        = 12
	cmdDropGroup   = 13
	cmdRemove      = 14
	cmdGrantInTurn = 15 // a separate kind, so that a node without Grant.InTurn stops instead of diverging
	cmdDormant     = 16
	commandHeader  = 6
	version1       = 1
)

// Flags of a published packet, in entries and in runs. The low two bits are the rank.
const (
	packetRankMask     = 3
	packetHasPosition  = 1 << 2
	packetHasID        = 1 << 3
	packetHasTTL       = 1 << 4
	packetHasDelay     = 1 << 5
	packetSameProducer = 1 << 6 // producer and epoch are those of the previous packet
	packetNeedsRepo    = 1 << 7 // only in entries: see PublishItem.Existing
)

// PublishItem is one packet of a publish command. AddPacket copies its slices.
type PublishItem struct {
	Raw            []byte // the packet's protobuf bytes, as sent
	Tail           []byte // appended to Raw, so that adding a missing checksum needs no copy
	RawCRC         uint32 // CRC-32C of Raw and Tail
	ContentCRC     uint32
	Rank           Rank
	ID             []byte
	Producer       []byte // empty: no position
	Epoch          uint64
	Sequence       uint64
	TTLMs          uint64 // 0: none
	DeliverAfterMs uint64
	// Existing makes Apply refuse the packet if its repository does not exist yet. Set it only if
	// [Machine.JudgesNames] returns true.
	Existing bool
}

// Grant requests a lease on one lane.
type Grant struct {
	Group    GroupID
	Repo     []byte
	Session  []byte // the worker's session name
	MaxItems uint32
	MaxBytes uint32
	LeaseMs  uint32
	// InTurn occasionally serves the repository's lower priorities first, so that they do not
	// starve. It has no effect if only one priority has packets.
	InTurn bool
	// Worker is recorded with the lease from Level7 on. If it is nil, only Session identifies the
	// worker.
	Worker *Worker
}

// SettleKind says what happens to the leased packets after a settlement's done prefix.
type SettleKind uint8

// The kinds. They are stored in the log: never renumber.
const (
	SettleDone    SettleKind = 0 // the lease continues with the remaining packets
	SettleRetry   SettleKind = 1 // the packet Settle.Failed failed; the lease ends
	SettleDead    SettleKind = 2 // the packet Settle.Failed can never succeed; the lease ends
	SettleRelease SettleKind = 3 // the remaining packets are returned without counting an attempt
	SettleExpire  SettleKind = 4 // the lease expired, which counts as a failure of its first packet
	// settleRetryAfter encodes SettleRetry with a delay in the log. It is a separate kind so that a
	// node without delays stops, instead of computing a different ready time than the other
	// replicas.
	settleRetryAfter SettleKind = 5
	// settleUncharged encodes an uncharged SettleRetry with its delay. It is a separate kind for
	// the same reason.
	settleUncharged SettleKind = 6
)

// Settle settles all or part of a lease. The packets up to Through are done, and Kind says what
// happens to the others.
type Settle struct {
	Group   GroupID
	Repo    []byte
	Token   Token
	Through Seq // 0: nothing is done
	Kind    SettleKind
	Failed  Seq
	Error   []byte
	Results []SettleResult // of the packets that are done
	// RetryAfterMs is the minimum delay of a SettleRetry, capped at one day. The group's back-off
	// applies if it is longer.
	RetryAfterMs uint64
	// Uncharged makes a SettleRetry not count as an attempt. It requires Level6: see
	// [Machine.KnowsUncharged].
	Uncharged bool
}

// SettleResult is a worker's result for one packet. Result is an encoded [Left].
type SettleResult struct {
	Seq    Seq
	Result []byte
}

// EntryBuilder builds one raft entry: space for the envelope, followed by commands. Call Reset
// before each entry.
type EntryBuilder struct {
	b            []byte
	commandAt    int // offset of the open command's header
	countAt      int // offset of the open repository's packet count
	packets      uint32
	prevProducer []byte
	prevEpoch    uint64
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

// Bytes returns the entry and hands its buffer over to the caller.
func (e *EntryBuilder) Bytes() []byte {
	b := e.b
	e.b = nil
	return b
}

func (e *EntryBuilder) beginCommand(kind byte) {
	e.commandAt = len(e.b)
	e.b = append(e.b, kind, version1, 0, 0, 0, 0)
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
	e.b = appendBytes(e.b, repo)
	e.countAt = len(e.b)
	e.b = append(e.b, 0, 0, 0, 0)
	e.packets, e.prevProducer, e.prevEpoch = 0, nil, 0
}

// AddPacket adds a packet to the open repository. Its slices are copied, but
// the producer must stay valid until EndRepo.
func (e *EntryBuilder) AddPacket(p *PublishItem) {
	flags := byte(p.Rank) & packetRankMask
	same := false
	if len(p.Producer) > 0 {
		flags |= packetHasPosition
		same = e.prevEpoch == p.Epoch && string(e.prevProducer) == string(p.Producer)
		if same {
			flags |= packetSameProducer
		}
	}
	if len(p.ID) > 0 {
		flags |= packetHasID
	}
	if p.TTLMs > 0 {
		flags |= packetHasTTL
	}
	if p.DeliverAfterMs > 0 {
		flags |= packetHasDelay
	}
	if p.Existing {
		flags |= packetNeedsRepo
	}
	b := append(e.b, flags)
	b = binary.LittleEndian.AppendUint32(b, p.RawCRC)
	b = binary.LittleEndian.AppendUint32(b, p.ContentCRC)
	if flags&packetHasPosition != 0 {
		if !same {
			b = appendBytes(b, p.Producer)
			b = binary.AppendUvarint(b, p.Epoch)
			e.prevProducer, e.prevEpoch = p.Producer, p.Epoch
		}
		b = binary.AppendUvarint(b, p.Sequence)
	}
	if flags&packetHasID != 0 {
		b = appendBytes(b, p.ID)
	}
	if flags&packetHasTTL != 0 {
		b = binary.AppendUvarint(b, p.TTLMs)
	}
	if flags&packetHasDelay != 0 {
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
	e.beginCommand(kind)
	b := binary.AppendUvarint(e.b, uint64(g.Group))
	b = appendBytes(b, g.Repo)
	b = appendBytes(b, g.Session)
	b = binary.AppendUvarint(b, uint64(g.MaxItems))
	b = binary.AppendUvarint(b, uint64(g.MaxBytes))
	e.b = binary.AppendUvarint(b, uint64(g.LeaseMs))
	if g.Worker != nil {
		e.b = g.Worker.append(e.b)
	}
	e.endCommand()
}

// AddSettle adds a settlement.
func (e *EntryBuilder) AddSettle(s *Settle) {
	e.beginCommand(cmdSettle)
	b := binary.AppendUvarint(e.b, uint64(s.Group))
	b = appendBytes(b, s.Repo)
	b = binary.AppendUvarint(b, uint64(s.Token))
	b = binary.AppendUvarint(b, uint64(s.Through))
	switch {
	case s.Kind == SettleRetry && s.Uncharged:
		b = binary.AppendUvarint(append(b, byte(settleUncharged)), s.RetryAfterMs)
	case s.Kind == SettleRetry && s.RetryAfterMs > 0:
		b = binary.AppendUvarint(append(b, byte(settleRetryAfter)), s.RetryAfterMs)
	default:
		b = append(b, byte(s.Kind))
	}
	b = binary.AppendUvarint(b, uint64(s.Failed))
	b = appendBytes(b, s.Error)
	b = binary.AppendUvarint(b, uint64(len(s.Results)))
	for i := range s.Results {
		b = binary.AppendUvarint(b, uint64(s.Results[i].Seq))
		b = appendBytes(b, s.Results[i].Result)
	}
	e.b = b
	e.endCommand()
}

// AddExpire adds a command that turns at most limit packets whose time to live has passed into dead
// letters.
func (e *EntryBuilder) AddExpire(limit uint32) { e.addMaintenance(cmdExpire, limit) }

// AddSweep adds a command that ends at most limit packets and limit dead letters that are past
// their retention.
func (e *EntryBuilder) AddSweep(limit uint32) { e.addMaintenance(cmdSweep, limit) }

// AddPark adds a command that turns at most limit packets of parked lanes into dead letters.
func (e *EntryBuilder) AddPark(limit uint32) { e.addMaintenance(cmdPark, limit) }

// AddHousekeep adds a command that drops expired dedup buckets and at most limit idle producers.
func (e *EntryBuilder) AddHousekeep(limit uint32) { e.addMaintenance(cmdHousekeep, limit) }

func (e *EntryBuilder) addMaintenance(kind byte, limit uint32) {
	e.beginCommand(kind)
	e.b = binary.AppendUvarint(e.b, uint64(limit))
	e.endCommand()
}

// AddBackfill adds a command that indexes a group's lanes in at most limit repositories that the
// group's ready index does not cover yet.
func (e *EntryBuilder) AddBackfill(group GroupID, limit uint32) {
	e.beginCommand(cmdBackfill)
	e.b = binary.AppendUvarint(e.b, uint64(group))
	e.b = binary.AppendUvarint(e.b, uint64(limit))
	e.endCommand()
}

// AddRest adds a command that makes a group without workers dormant: see Machine.applyDormant.
func (e *EntryBuilder) AddRest(group GroupID) {
	e.beginCommand(cmdDormant)
	e.b = binary.AppendUvarint(e.b, uint64(group))
	e.endCommand()
}

// AddConfigure adds a command that sets the partition's settings. Apply ignores an older or equal
// version.
func (e *EntryBuilder) AddConfigure(c *Config) {
	e.beginCommand(cmdConfigure)
	e.b = c.Append(e.b)
	e.endCommand()
}

// AddSetGroup adds a command that creates or updates a group in the partition. Apply ignores an
// older or equal version.
func (e *EntryBuilder) AddSetGroup(c *GroupConfig) {
	e.beginCommand(cmdSetGroup)
	e.b = c.Append(e.b)
	e.endCommand()
}

// AddFence adds a command after which all lower epochs of a producer are refused.
func (e *EntryBuilder) AddFence(producer []byte, epoch uint64) {
	e.beginCommand(cmdFence)
	e.b = appendBytes(e.b, producer)
	e.b = binary.AppendUvarint(e.b, epoch)
	e.endCommand()
}

// eachCommand visits an entry's commands in order. off is the offset of the command's body in the
// entry.
func eachCommand(data []byte, visit func(kind byte, body []byte, off int) error) error {
	for off := envelope.Size; off < len(data); {
		if len(data)-off < commandHeader {
			return fmt.Errorf("command at offset %d: %w", off, errShort)
		}
		kind, version := data[off], data[off+1]
		n := int(binary.LittleEndian.Uint32(data[off+2:]))
		body := off + commandHeader
		if n < 0 || len(data)-body < n {
			return fmt.Errorf("command %d at offset %d: %w", kind, off, errShort)
		}
		if version != version1 {
			return fmt.Errorf("command %d at offset %d: version %d is newer than this node knows: upgrade it", kind, off, version)
		}
		if err := visit(kind, data[body:body+n], body); err != nil {
			return err
		}
		off = body + n
	}
	return nil
}
