package record

import "github.com/waystation/waystation/internal/decode"

// LaneExtras are the optional fields of Lane. They are zero for most lanes.
type LaneExtras struct {
	Gaps          [Priorities]uint32 // the number of the lane's records in TableGap
	GapFloors     [Priorities]Seq    // a lower bound on the gaps' last sequences; scans start here to avoid tombstones
	Valued        uint32             // the number of the lane's Valued records
	OutputThrough Seq                // an upper bound on the original sequences of the packets that have live output
	Charge        *Charge            // the open lease's charge to the group's limits, or nil
	LongestWait   [Priorities]Wait   // the successor that has waited longest
	Tenant        string             // the tenant that the last packet with the group's FairBy metadata named
	EndedWait     EndedWait
	DoneAhead     *DoneAhead
	HandedOut     [Priorities]Seq // all waiting packets up to here have been leased, and no later packet is done
	ReturnedFrom  Seq             // the worker has given up the open lease's packets from here on, or 0

	LeaseEndMs int64 // the log time at which the open lease ends; 0: a new leader restarts the lease
	Expired    *ExpiredLeases
	Times      *PacketTimes

	LeaseOutlet uint32 // the pull or stream that may take the open lease back, or 0
	RenewedMs   int64  // the log time at which a long lease was last granted, renewed or partly settled, or 0
	LeaseLeftMs uint32 // a new leader gives the open lease this time instead of its length, unless it is 0

	Naming *TenantNaming
	Missed Seq // no packet up to here has ever been leased; 0 if the first lease was granted before release 0.6.0

	Checkpoints *Checkpoints
	DoneMs      int64 // the log time at which a packet was last done; only in a stateful group

	UnblockedMs int64 // the log time at which a decision last restarted the waiting packets' retention, or 0; requires feature.NeededStays

	RebuiltThrough *[Priorities]Seq // the packets up to here run again only to rebuild the state; immutable; requires feature.Rebuilds
}

// Wait identifies a waiting packet. SinceMs is when that packet, or the oldest packet that it has superseded, began to wait.
type Wait struct {
	Seq     Seq
	SinceMs int64
}

// These numbers tag the optional fields of a lane's extras. They are stored on disk, so they must not change.
const longestWaitSection, tenantSection, endedWaitSection, chargedTenantSection, chargedWindowsSection = 0x40, 0x41, 0x42, 0x43, 0x44

const leaseEndSection, expiredLeasesSection, packetTimesSection = 0x49, 0x4a, 0x50

const leaseOutletSection, leaseRenewedSection, leaseLeftSection = 0x58, 0x59, 0x5a

const tenantNamingSection, missedSection = 0x60, 0x61

const checkpointsSection, doneSection = 0x68, 0x69

const unblockedSection, rebuiltSection = 0x74, 0x75

func (x *LaneExtras) appendExtras(b []byte) []byte {
	b = AppendUvarints(AppendUvarints(AppendUvarints(b, x.Gaps[:]...), x.GapFloors[:]...), uint64(x.Valued), uint64(x.OutputThrough))
	if x.LongestWait != [Priorities]Wait{} {
		b = append(b, longestWaitSection)
		for _, w := range x.LongestWait {
			b = AppendUvarints(b, uint64(w.Seq), uint64(w.SinceMs))
		}
	}
	if x.Tenant != "" {
		b = AppendBytes(append(b, tenantSection), x.Tenant)
	}
	if w := x.EndedWait; w.Seq != 0 {
		b = AppendUvarints(append(b, endedWaitSection, byte(w.Priority)), uint64(w.Seq), uint64(w.AtMs))
	}
	b = x.appendAnyOrder(b)
	if x.LeaseEndMs != 0 {
		b = AppendUvarints(append(b, leaseEndSection), uint64(x.LeaseEndMs))
	}
	if x.Expired != nil {
		b = x.Expired.append(append(b, expiredLeasesSection))
	}
	if x.Times != nil {
		b = x.Times.append(append(b, packetTimesSection))
	}
	if x.LeaseOutlet != 0 {
		b = AppendUvarints(append(b, leaseOutletSection), x.LeaseOutlet)
	}
	if x.RenewedMs != 0 {
		b = AppendUvarints(append(b, leaseRenewedSection), uint64(x.RenewedMs))
	}
	if x.LeaseLeftMs != 0 {
		b = AppendUvarints(append(b, leaseLeftSection), x.LeaseLeftMs)
	}
	if x.Naming != nil {
		b = x.Naming.append(append(b, tenantNamingSection))
	}
	if x.Missed != 0 {
		b = AppendUvarints(append(b, missedSection), uint64(x.Missed))
	}
	if x.Checkpoints != nil {
		b = AppendSeqs(append(b, checkpointsSection), x.Checkpoints.Seqs)
	}
	if x.DoneMs != 0 {
		b = AppendUvarints(append(b, doneSection), uint64(x.DoneMs))
	}
	if x.UnblockedMs != 0 {
		b = AppendUvarints(append(b, unblockedSection), uint64(x.UnblockedMs))
	}
	if x.RebuiltThrough != nil {
		b = AppendUvarints(append(b, rebuiltSection), x.RebuiltThrough[:]...)
	}
	c := x.Charge
	if c == nil {
		return append(b, 0)
	}
	if c.Tenant != "" {
		b = AppendBytes(append(b, chargedTenantSection), c.Tenant)
	}
	if c.Windows != (WindowSet{}) {
		b = AppendUvarints(append(b, chargedWindowsSection), c.Windows.Bits, c.Windows.Joins)
	}
	return AppendUvarints(append(b, 1), uint64(c.AtMs), c.Packets, c.Cost, c.HoldEpoch)
}

func (x *LaneExtras) decodeExtras(d *decode.Decoder) {
	for priority := range x.Gaps {
		x.Gaps[priority] = uint32(d.Uvarint())
	}
	readUvarints(d, x.GapFloors[:])
	x.Valued, x.OutputThrough = uint32(d.Uvarint()), Seq(d.Uvarint())
	if d.Tag(longestWaitSection) {
		for priority := range x.LongestWait {
			x.LongestWait[priority] = Wait{Seq(d.Uvarint()), int64(d.Uvarint())}
		}
	}
	if d.Tag(tenantSection) {
		x.Tenant = string(d.Bytes())
	}
	if d.Tag(endedWaitSection) {
		if x.EndedWait = (EndedWait{Priority(d.Byte()), Seq(d.Uvarint()), int64(d.Uvarint())}); x.EndedWait.Priority >= Priorities || x.EndedWait.Seq == 0 {
			d.Fail()
		}
	}
	x.decodeAnyOrder(d)
	if d.Tag(leaseEndSection) {
		x.LeaseEndMs = int64(d.Uvarint())
	}
	if d.Tag(expiredLeasesSection) {
		x.Expired = readExpiredLeases(d)
	}
	if d.Tag(packetTimesSection) {
		x.Times = readPacketTimes(d)
	}
	if d.Tag(leaseOutletSection) {
		x.LeaseOutlet = uint32(d.Uvarint())
	}
	if d.Tag(leaseRenewedSection) {
		x.RenewedMs = int64(d.Uvarint())
	}
	if d.Tag(leaseLeftSection) {
		x.LeaseLeftMs = uint32(d.Uvarint())
	}
	if d.Tag(tenantNamingSection) {
		x.Naming = readTenantNaming(d)
	}
	if d.Tag(missedSection) {
		x.Missed = Seq(d.Uvarint())
	}
	if d.Tag(checkpointsSection) {
		x.Checkpoints = &Checkpoints{ReadSeqs(d)}
	}
	if d.Tag(doneSection) {
		x.DoneMs = int64(d.Uvarint())
	}
	if d.Tag(unblockedSection) {
		x.UnblockedMs = int64(d.Uvarint())
	}
	if d.Tag(rebuiltSection) {
		x.RebuiltThrough = new([Priorities]Seq)
		readUvarints(d, x.RebuiltThrough[:])
	}
	tenant, windows := "", WindowSet{}
	if d.Tag(chargedTenantSection) {
		tenant = string(d.Bytes())
	}
	if d.Tag(chargedWindowsSection) {
		windows = WindowSet{uint32(d.Uvarint()), uint32(d.Uvarint())}
	}
	if d.Byte() != 0 {
		x.Charge = &Charge{int64(d.Uvarint()), d.Uvarint(), d.Uvarint(), d.Uvarint(), tenant, windows}
	}
}

// Gap is a range of sequences above a lane's cursor that the lane skips, because their packets were superseded, cancelled or done in this group.
// A gap covers one priority. Last is stored in the record's key, and First in its value.
type Gap struct{ First, Last Seq }

// Append appends the encoding to b.
func (x *Gap) Append(b []byte) []byte { return AppendUvarints(b, x.First) }

// Decode decodes a record written by Append. The caller must set x.Last first.
func (x *Gap) Decode(b []byte) error {
	d := decode.New(b)
	if x.First = Seq(d.Uvarint()); x.First == 0 || x.First > x.Last {
		d.Fail()
	}
	return d.Err()
}
