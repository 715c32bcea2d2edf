package record

import (
	"encoding/binary"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
)

// PriorityState summarises a repository's retained packets of one priority.
type PriorityState struct {
	Count   uint64 // retained packets
	First   Seq    // at or below the first retained sequence; a run's packets below it count as deleted
	Last    Seq    // the last sequence ever assigned at this priority
	Delayed uint64 // retained packets with deliver_after
}

// AllInline reports whether all retained packets of the repository are described in its own record, rather than in separate records.
func (r *Repo) AllInline() bool { return uint64(r.Inline.N) == r.RetainedPackets() }

// Repo is a repository's record.
type Repo struct {
	LastSeq    Seq
	Bytes      uint64
	AgeIndexMs int64 // its time in the age index; 0: not in the index
	Priorities [Priorities]PriorityState
	Inline     InlineRuns
	Takers     *Takers // nil: no group with a filter by kind has unsettled packets
	// PastUntaken is Takers.Searched for a search that has passed untaken packets: each stored packet up to this sequence is
	// untaken, or waits in a lane. It may be nil, and requires feature.UntakenStays.
	PastUntaken   *[Priorities]Seq
	HasWaitingIDs bool // the repository has records in the table of waiting ids
	// Unchecked marks an unordered or ForgetIdle repository that has no record in the expiry index, and so can become Finished.
	Unchecked bool
	// ForgetIdle is true if the first packet had forget_idle. Timed is true if ResultsUntilMs covers the ids too. That holds with
	// ForgetIdle, and for an Unchecked repository that has had an id with its own window.
	ForgetIdle, Timed bool
	ResultsUntilMs    int64 // when its last result expires; set only if Unchecked or ForgetIdle is true
	BaseSeq           Seq   // the sequences started above it, because a forgotten repository may have had this name; 0 if unordered
	Producers         ProducerSet
}

// These replace Version1 in a repository's record, because no flag is free.
const (
	uncheckedVersion = 2
	timedVersion     = 3
)

// Marks in a repository's record of timedVersion.
const (
	repoIsUnchecked   = 1 << 0
	repoForgetsIdle   = 1 << 1
	repoIsTimed       = 1 << 2
	repoIsPastUntaken = 1 << 3
)

// RetainedPackets returns the number of packets of all priorities.
func (r *Repo) RetainedPackets() (n uint64) {
	for i := range r.Priorities {
		n += r.Priorities[i].Count
	}
	return n
}

// Emptied returns an empty record that reuses r's memory.
func (r *Repo) Emptied() Repo {
	return Repo{Inline: InlineRuns{Encoded: r.Inline.Encoded[:0]}}
}

func (r *Repo) flags() (f byte) {
	if r.Producers.HasOthers {
		f |= repoHasOtherProducers
	}
	if r.Producers.Inline != nil {
		f |= repoHasInlineProducer
	}
	if r.HasTakers() {
		f |= repoHasTakers
	}
	if r.HasWaitingIDs {
		f |= repoHasWaitingIDs
	}
	if r.Inline.N > 0 {
		f |= repoHasInlineRuns
	}
	for i := range r.Priorities {
		if r.Priorities[i] != (PriorityState{}) {
			f |= repoHasPriority << i
		}
	}
	return f
}

// Append encodes the repository compactly, because there may be millions. It omits empty parts and
// stores times as deltas.
func (r *Repo) Append(b []byte) []byte {
	flags := r.flags()
	switch {
	case r.Timed || r.BaseSeq != 0 || r.PastUntaken != nil:
		marks := repoIsUnchecked*enum.Bit[byte](r.Unchecked) | repoForgetsIdle*enum.Bit[byte](r.ForgetIdle) | repoIsTimed*enum.Bit[byte](r.Timed)
		marks |= repoIsPastUntaken * enum.Bit[byte](r.PastUntaken != nil)
		b = AppendUvarints(append(b, timedVersion, flags, marks), uint64(r.ResultsUntilMs), uint64(r.BaseSeq))
		if r.PastUntaken != nil {
			b = AppendUvarints(b, r.PastUntaken[:]...)
		}
	case r.Unchecked:
		b = binary.AppendUvarint(append(b, uncheckedVersion, flags), uint64(r.ResultsUntilMs))
	default:
		b = append(b, Version1, flags)
	}
	b = binary.AppendUvarint(b, uint64(r.LastSeq))
	b = binary.AppendUvarint(b, r.Bytes)
	b = binary.AppendUvarint(b, uint64(r.AgeIndexMs))
	for i := range r.Priorities {
		if s := &r.Priorities[i]; flags&(repoHasPriority<<i) != 0 {
			b = binary.AppendUvarint(b, s.Count)
			b = binary.AppendUvarint(b, uint64(s.First))
			b = binary.AppendUvarint(b, uint64(s.Last))
			b = binary.AppendUvarint(b, s.Delayed)
		}
	}
	if flags&repoHasTakers != 0 {
		b = r.Takers.append(b)
	}
	if flags&repoHasInlineRuns != 0 {
		b = r.Inline.append(b, r.AgeIndexMs)
	}
	if flags&repoHasInlineProducer != 0 {
		b = r.Producers.Inline.appendFields(AppendBytes(b, r.Producers.InlineName), r.AgeIndexMs)
	}
	return b
}

// Decode reads a record into an empty repo. If r.Producers.InlineName already holds the inline
// producer's name, the string is reused: many repositories have the same producer.
func (r *Repo) Decode(b []byte) error {
	d := decode.New(b)
	var flags byte
	switch {
	case d.Tag(uncheckedVersion):
		r.Unchecked, flags, r.ResultsUntilMs = true, d.Byte(), int64(d.Uvarint())
	case d.Tag(timedVersion):
		flags = d.Byte()
		marks := d.Byte()
		r.Unchecked, r.ForgetIdle, r.Timed = marks&repoIsUnchecked != 0, marks&repoForgetsIdle != 0, marks&repoIsTimed != 0
		r.ResultsUntilMs, r.BaseSeq = int64(d.Uvarint()), Seq(d.Uvarint())
		if marks&repoIsPastUntaken != 0 {
			r.PastUntaken = new([Priorities]Seq)
			readUvarints(&d, r.PastUntaken[:])
		}
	default:
		d.Version(Version1)
		flags = d.Byte()
	}
	r.HasWaitingIDs = flags&repoHasWaitingIDs != 0
	r.Producers.HasOthers = flags&repoHasOtherProducers != 0
	r.LastSeq, r.Bytes, r.AgeIndexMs = Seq(d.Uvarint()), d.Uvarint(), int64(d.Uvarint())
	for i := range r.Priorities {
		if flags&(repoHasPriority<<i) != 0 {
			r.Priorities[i] = PriorityState{Count: d.Uvarint(), First: Seq(d.Uvarint()), Last: Seq(d.Uvarint()), Delayed: d.Uvarint()}
		}
	}
	if flags&repoHasTakers != 0 {
		r.Takers = readTakers(&d)
	}
	if flags&repoHasInlineRuns != 0 {
		r.Inline.decode(&d, r.AgeIndexMs)
	}
	if flags&repoHasInlineProducer == 0 || d.Err() != nil {
		return d.Err()
	}
	if name := d.Bytes(); r.Producers.InlineName != string(name) {
		r.Producers.InlineName = string(name)
	}
	r.Producers.Inline = &r.Producers.InlineStorage
	return r.Producers.Inline.decodeFields(&d, r.AgeIndexMs)
}

// HasTakers reports whether any lane needs only some of the packets above its cursor, because it filters by kind or skips some sequences.
func (r *Repo) HasTakers() bool { return r.Takers != nil }

// Flags of a repository's record.
const (
	repoHasOtherProducers = 1 << 0 // some producer has, or had, its own record
	repoHasInlineProducer = 1 << 1 // the inline producer ends the record
	repoHasInlineRuns     = 1 << 2 // inline runs precede the inline producer
	repoHasPriority       = 1 << 3 // one bit for each priority, set if the record includes that PriorityState
	repoHasTakers         = 1 << 6 // the record includes Takers, after the PriorityStates
	repoHasWaitingIDs     = 1 << 7
)

// HasInline reports whether a repository's encoded record itself lists packets. It also returns true if the record is too short to tell.
func HasInline(record []byte) bool { return len(record) < 2 || record[1]&repoHasInlineRuns != 0 }

// Takers is the part of a repository's record for lanes whose cursors do not show which packets they need.
// These are lanes with gaps, and lanes of groups that filter by kind.
type Takers struct {
	Groups []GroupID // those whose lanes have unsettled packets, sorted; it may include deleted groups
	// Searched is the sequence after which the search for evictable packets continues. One of the groups still needs
	// each stored packet up to this sequence.
	Searched [Priorities]Seq
}

func (t *Takers) append(b []byte) []byte {
	return AppendUvarints(appendGroups(b, t.Groups), t.Searched[:]...)
}

func readTakers(d *decode.Decoder) *Takers {
	t := &Takers{Groups: readList[GroupID](d, d.Uvarint())}
	readUvarints(d, t.Searched[:])
	if len(t.Groups) == 0 {
		d.Fail()
	}
	return t
}
