package state

// Only workers can make room, and some must send a packet before they can take the next. So their packets are accepted beyond
// a limit, by the limit's own size. If the limit was lowered below what the namespace stored, that room starts at the stored
// amount instead (Namespace.Lowered). Otherwise the new limit would stop the workers, and the backlog would never shrink.

// workersMarginBytes covers what senders add before all partitions have learned that a namespace is full. Under a small limit, that
// alone would use up the workers' room.
const workersMarginBytes = 64 << 20

// IsFullForWorkers reports whether the disk limit refuses even the packets of workers.
func (ns *Namespace) IsFullForWorkers() bool {
	used, limit := ns.UsedBytes(), ns.Limits.DiskBytes
	return limit > 0 && fillsWorkersRoom(used-min(used, workersMarginBytes), limit, ns.Lowered.Bytes)
}

// IsBacklogFullForWorkers is IsFullForWorkers for the backlog of one repository.
func (ns *Namespace) IsBacklogFullForWorkers(packets, bytes uint64) bool {
	return fillsWorkersRoom(packets, ns.Limits.BacklogPackets, ns.Lowered.Packets) || fillsWorkersRoom(bytes, ns.Limits.BacklogBytes, ns.Lowered.Bytes)
}

func fillsWorkersRoom(used, limit, inherited uint64) bool {
	start := max(limit, inherited)
	return used >= start && used-start >= limit
}
