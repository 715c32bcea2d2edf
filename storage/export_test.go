package storage

// FixNonces makes the segment nonces deterministic, so that a test always sees the same bytes.
func FixNonces(c *LogConfig, first uint64) {
	next := first
	c.nonce = func() uint64 {
		next = next*6364136223846793005 + 1442695040888963407
		return next
	}
}

// SmallBuffers makes a state drain its buffers after this many records, so that a drain is nearly
// always running.
func SmallBuffers(s *State, records int) { s.maxLiveRecords = records }

// Unpaced lets a cleanup run at full speed.
var Unpaced CleanupPacer = testPacer{}
