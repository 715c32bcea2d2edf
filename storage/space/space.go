// Package space states which operations a node's disk has room for, as a pure function of the free space.
//
// The operations stop in an order as the disk fills. Those that only take space stop first. Then come those that write before they
// free anything. Commits stop last, because settlements and deletions are commits. docs/operate/disk.md has the table for operators.
package space

import "math"

// Op is an operation that needs free space.
type Op uint8

// The operations. Those marked "majority" run while a majority of a partition's voters has room, the others while their own node has.
const (
	MakeBallast     Op = iota // create the ballast file
	RunUnwarned               // run without the finding disk_filling
	Publish                   // majority: accept senders' packets
	Copy                      // send or receive a snapshot, copy a partition for a split, clean the log's files
	SpillBacklog              // copy waiting packets from the log to the state, for a backup or to shorten the log
	MakeDeadLetters           // majority: expire packets into dead letters, which keep their payloads
	PublishAsWorker           // majority: accept workers' packets, because a worker that waits for room settles nothing
	KeepBallast               // start without deleting the ballast file, whose size is this floor
	Purge                     // majority: purge, seek, and expire without dead letters; they first record each packet as skipped
	Erase                     // copy a file without the erased bytes, and then free it
	Commit                    // acknowledge entries, and lead raft groups; this floor is the hard reserve
	Restart                   // start again after a write has failed; the ballast file counts as free
	SpillRest                 // copy the few waiting packets of settled entries, so that their files can be freed
	SmallSnapshot             // receive a snapshot that lets a full node free its old files
	CompactState              // begin to rewrite all live data of the state
	Compact                   // write the tables of one compaction
)

const (
	// Unknown is the free space of a disk that cannot be measured. Every operation then has Unlimited room.
	Unknown = -1
	// Unlimited is the room on a disk whose free space is Unknown.
	Unlimited = math.MaxInt64
	// SplitRestBytes is how much a split may copy at any free space after the seal, because the partition serves nobody until then.
	SplitRestBytes = 64 << 20

	startBytes = 16 << 20 // lets a node open its stores, however small the reserve is
)

// rules has each operation's floor, which is the free space that it leaves alone, and its share of the space above the floor.
var rules = [...]struct {
	floor    int64 // in 24ths of the reserve
	minFloor int64 // bytes
	share    int64 // in 12ths
}{
	MakeBallast:     {72, 3 * startBytes, 12},
	RunUnwarned:     {48, 0, 12},
	Publish:         {24, 0, 12},
	Copy:            {24, 0, 12},
	SpillBacklog:    {24, 0, 6},
	MakeDeadLetters: {18, 0, 12},
	PublishAsWorker: {16, 0, 12},
	KeepBallast:     {9, startBytes, 12}, // a start writes a few MiB, and the node must be able to commit and purge afterwards
	Purge:           {8, 0, 12},          // leaves a margin above Commit for the writes that are still in memory
	Erase:           {8, 0, 12},
	Commit:          {6, 0, 12},
	Restart:         {6, startBytes, 12},
	SpillRest:       {6, 0, 3}, // tables are written twice before the log can be truncated
	SmallSnapshot:   {0, 0, 6},
	CompactState:    {0, 0, 6},
	Compact:         {0, 0, 8},
}

// Floor returns the free bytes below which op waits, on a node with that --disk-reserve.
func Floor(op Op, reserve int64) int64 { return max(reserve*rules[op].floor/24, rules[op].minFloor) }

// Room returns how many bytes op may write. It is negative below the floor, except for SpillRest.
func Room(op Op, free, reserve int64) int64 {
	if free == Unknown {
		return Unlimited
	}
	above := free - Floor(op, reserve)
	if op == SpillRest { // a single waiting packet may block all truncation, so some room always remains
		above = max(above, free/4)
	}
	if above < 0 {
		return above
	}
	return above/12*rules[op].share + above%12*rules[op].share/12 // avoids an overflow
}

// LogFileBytes returns the largest size of a file of the log. An erase must have room to copy one while senders are refused.
func LogFileBytes(reserve int64) int64 { return max(reserve/4, 16<<20) }
