package storage

// A detached entry has left the raft log, but its bytes stay in the segment file to which they were written. The state
// records where they are. So a long backlog needs neither a long log nor a second copy of its payloads.

// SegmentNumber identifies a file of the log. Numbers grow, and are never reused.
type SegmentNumber uint32

// EntryPlace says where a detached entry is stored.
type EntryPlace struct {
	Segment SegmentNumber
	Nonce   uint64 // from the segment's header; the entry's checksums cover it
	Offset  uint32 // of the entry in the file
	Size    uint32 // of the entry's data, in bytes
}

// DetachedRange is a series of consecutive detached entries of one raft group, which are all in one segment.
type DetachedRange struct {
	Segment     SegmentNumber
	First, Last uint64
}
