package record

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/decode"
)

// Lane is one group's delivery state for one repository.
type Lane struct {
	Cursors [Priorities]Seq // settled up to here; at or above the priority's last sequence if nothing waits
	// The lease, if Token is not 0. It covers every retained packet of LeasePriority in
	// (Cursors[LeasePriority], LeaseLast].
	Token           Token
	LeasePriority   Priority
	LeaseLast       Seq
	LeaseMs         uint32
	Session         string
	Ended           EndedLeases        // to recognise repeated settlements
	Redriven        [Priorities]uint64 // counts of waiting redriven packets
	BlockedSeq      Seq                // the dead letter that blocks the lane, or 0; BlockedPriority is its priority
	ParkThrough     Seq                // waiting packets up to this sequence become dead letters; 0: none
	MatchedEpoch    uint64             // the variant epoch that a packet matched; 0: none
	DelayedRedriven uint64             // count of waiting redriven packets with a delivery time
	InPlace         [Priorities]InPlaceRedrive
	Taken           [Priorities]uint64 // counts of its records in the taken table
	Done            SeqRanges          // the packets that its workers have finished, except those in TableDone; requires feature.KnownOutcomes

	Worker   *Worker // the holder of the lease; nil if there is no lease, or release 0.1.0 has granted it
	LeasedMs int64   // log time of the grant, if Worker is set

	PriorityTurn byte // the position in the cycle that decides which priority is served first

	BlockedPriority Priority
	Heads           [Priorities]HeadAttempts
	ReadyIndexMs    [Priorities]int64 // the times of its records in the ready index; 0: no record

	LaneExtras
}

// Flags of a lane's record. laneHead and laneReady each start a group of three bits, one for each priority.
const (
	laneHead   = 1 << 0
	laneReady  = 1 << 3
	laneLeased = 1 << 6
	laneRare   = 1 << 7 // rarely used fields follow
)

// Flags of the rarely used fields.
const (
	rareRedriven = 1 << 0
	rareBlocked  = 1 << 1
	rareParking  = 1 << 2
	rareTurn     = 1 << 3
	rareMatched  = 1 << 4
	rareDone     = 1 << 5
)

// Flags of the trailer of a lane's record. Older builds ignore the trailer.
const (
	trailerDelayed = 1 << 0
	trailerInPlace = 1 << 1 // the first of three bits, one for each priority
	trailerWorker  = 1 << 4
	trailerTaken   = 1 << 5
	trailerBehind  = 1 << 6 // set if InPlaceRedrive.Behind is not nil for some priority
	trailerExtras  = 1 << 7
)

// Append appends the encoding to b.
func (l *Lane) Append(b []byte) []byte {
	flags := l.flags()
	b = append(b, Version1, flags)
	b = AppendUvarints(b, l.Cursors[:]...)
	if l.Token != 0 {
		b = binary.AppendUvarint(b, uint64(l.Token))
		b = append(b, byte(l.LeasePriority))
		b = binary.AppendUvarint(b, uint64(l.LeaseLast))
		b = binary.AppendUvarint(b, uint64(l.LeaseMs))
		b = AppendBytes(b, l.Session)
	}
	b = l.Ended.append(b)
	for k := range Priorities {
		if h := &l.Heads[k]; flags&(laneHead<<k) != 0 {
			b = binary.AppendUvarint(b, uint64(h.Seq))
			b = binary.AppendUvarint(b, uint64(h.Attempts))
			b = binary.AppendUvarint(b, uint64(h.NotBeforeMs))
			b = h.Failures.append(b)
		}
		if flags&(laneReady<<k) != 0 {
			b = binary.AppendUvarint(b, uint64(l.ReadyIndexMs[k]))
		}
	}
	if flags&laneRare != 0 {
		b = l.appendRare(b)
	}
	return l.appendTrailer(b)
}

func (l *Lane) flags() (flags byte) {
	for k := range Priorities {
		if l.Heads[k].Seq != 0 {
			flags |= laneHead << k
		}
		if l.ReadyIndexMs[k] != 0 {
			flags |= laneReady << k
		}
	}
	if l.Token != 0 {
		flags |= laneLeased
	}
	if l.rareFlags() != 0 {
		flags |= laneRare
	}
	return flags
}

func (l *Lane) rareFlags() (flags byte) {
	if l.Redriven != [Priorities]uint64{} {
		flags |= rareRedriven
	}
	if l.BlockedSeq != 0 {
		flags |= rareBlocked
	}
	if l.ParkThrough != 0 {
		flags |= rareParking
	}
	if l.PriorityTurn != 0 {
		flags |= rareTurn
	}
	if l.MatchedEpoch != 0 {
		flags |= rareMatched
	}
	if len(l.Done) > 0 {
		flags |= rareDone
	}
	return flags
}

func (l *Lane) appendRare(b []byte) []byte {
	flags := l.rareFlags()
	b = append(b, flags)
	if flags&rareRedriven != 0 {
		b = AppendUvarints(b, l.Redriven[:]...)
	}
	if flags&rareBlocked != 0 {
		b = append(binary.AppendUvarint(b, uint64(l.BlockedSeq)), byte(l.BlockedPriority))
	}
	if flags&rareParking != 0 {
		b = binary.AppendUvarint(b, uint64(l.ParkThrough))
	}
	if flags&rareTurn != 0 {
		b = append(b, l.PriorityTurn)
	}
	if flags&rareMatched != 0 {
		b = binary.AppendUvarint(b, l.MatchedEpoch)
	}
	if flags&rareDone != 0 {
		b = l.Done.append(b)
	}
	return b
}

// appendTrailer appends the optional fields at the end of a lane's record.
func (l *Lane) appendTrailer(b []byte) []byte {
	flags := byte(0)
	if l.DelayedRedriven != 0 {
		flags |= trailerDelayed
	}
	for k := range l.InPlace {
		if l.InPlace[k].Seq != 0 {
			flags |= trailerInPlace << k
		}
		if l.InPlace[k].Behind != nil {
			flags |= trailerBehind
		}
	}
	if l.Worker != nil {
		flags |= trailerWorker
	}
	if l.Taken != [Priorities]uint64{} {
		flags |= trailerTaken
	}
	if l.LaneExtras != (LaneExtras{}) {
		flags |= trailerExtras
	}
	if flags == 0 {
		return b
	}
	b = append(b, flags)
	if l.DelayedRedriven != 0 {
		b = binary.AppendUvarint(b, l.DelayedRedriven)
	}
	for k := range l.InPlace {
		if x := &l.InPlace[k]; x.Seq != 0 {
			b = x.append(b)
		}
	}
	if l.Worker != nil {
		b = binary.AppendUvarint(l.Worker.Append(b), uint64(l.LeasedMs))
	}
	if flags&trailerTaken != 0 {
		b = AppendUvarints(b, l.Taken[:]...)
	}
	if flags&trailerBehind != 0 {
		for k := range l.InPlace {
			b = l.InPlace[k].appendBehind(b)
		}
	}
	if flags&trailerExtras != 0 {
		b = l.appendExtras(b)
	}
	return b
}

// Decode reads what Append wrote.
func (l *Lane) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	flags := d.Byte()
	readUvarints(&d, l.Cursors[:])
	if flags&laneLeased != 0 {
		l.Token, l.LeasePriority, l.LeaseLast = Token(d.Uvarint()), Priority(d.Byte()), Seq(d.Uvarint())
		l.LeaseMs, l.Session = uint32(d.Uvarint()), string(d.Bytes())
	}
	if err := l.Ended.decode(&d); err != nil {
		return err
	}
	for k := range Priorities {
		if flags&(laneHead<<k) != 0 {
			h := &l.Heads[k]
			h.Seq, h.Attempts, h.NotBeforeMs = Seq(d.Uvarint()), uint32(d.Uvarint()), int64(d.Uvarint())
			h.Failures.decode(&d)
		}
		if flags&(laneReady<<k) != 0 {
			l.ReadyIndexMs[k] = int64(d.Uvarint())
		}
	}
	if flags&laneRare != 0 {
		if err := l.decodeRare(&d); err != nil {
			return err
		}
	}
	l.decodeTrailer(&d)
	if d.Err() == nil && l.LeasePriority >= Priorities {
		return fmt.Errorf("invalid priority %d", l.LeasePriority)
	}
	return d.Err()
}

func (l *Lane) decodeRare(d *decode.Decoder) error {
	flags := d.Byte()
	if flags&rareRedriven != 0 {
		readUvarints(d, l.Redriven[:])
	}
	if flags&rareBlocked != 0 {
		l.BlockedSeq, l.BlockedPriority = Seq(d.Uvarint()), Priority(d.Byte())
	}
	if flags&rareParking != 0 {
		l.ParkThrough = Seq(d.Uvarint())
	}
	if flags&rareTurn != 0 {
		l.PriorityTurn = d.Byte()
	}
	if flags&rareMatched != 0 {
		l.MatchedEpoch = d.Uvarint()
	}
	if flags&rareDone != 0 {
		l.Done = readSeqRanges(d)
	}
	if d.Err() == nil && (flags == 0 || flags&^(rareRedriven|rareBlocked|rareParking|rareTurn|rareMatched|rareDone) != 0 || l.BlockedPriority >= Priorities) {
		return fmt.Errorf("invalid flags %x or priority %d", flags, l.BlockedPriority)
	}
	return nil
}

func (l *Lane) decodeTrailer(d *decode.Decoder) {
	if !d.More() {
		return
	}
	flags := d.Byte()
	if flags&trailerDelayed != 0 {
		l.DelayedRedriven = d.Uvarint()
	}
	for k := range l.InPlace {
		if flags&(trailerInPlace<<k) != 0 {
			l.InPlace[k] = InPlaceRedrive{Seq: Seq(d.Uvarint()), AtMs: int64(d.Uvarint())}
		}
	}
	if flags&trailerWorker != 0 {
		w := readWorker(d)
		l.Worker, l.LeasedMs = &w, int64(d.Uvarint())
	}
	if flags&trailerTaken != 0 {
		readUvarints(d, l.Taken[:])
	}
	if flags&trailerBehind != 0 {
		for k := range l.InPlace {
			l.InPlace[k].decodeBehind(d)
		}
	}
	if flags&trailerExtras != 0 {
		l.decodeExtras(d)
	}
}

// AppendLease encodes the lane's record in the table of open leases.
func (l *Lane) AppendLease(b []byte) []byte {
	b = append(b, Version1)
	b = binary.AppendUvarint(b, uint64(l.Token))
	b = binary.AppendUvarint(b, uint64(l.LeaseMs))
	return AppendBytes(b, l.Session)
}

// DecodeLease decodes a record written by AppendLease.
func (l *Lane) DecodeLease(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	l.Token, l.LeaseMs, l.Session = Token(d.Uvarint()), uint32(d.Uvarint()), string(d.Bytes())
	return d.Err()
}

// CursorsOf reads only the cursors of an encoded lane. They are 0 if b is empty.
func CursorsOf(b []byte) (cursors [Priorities]Seq) {
	d := decode.New(b)
	d.Take(2) // skip the version and the flags
	readUvarints(&d, cursors[:])
	return cursors
}
