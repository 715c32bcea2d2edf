package applied

// LastErase returns the index of the last applied entry that has erased a packet, or 0. The raft
// engine then removes the packet's bytes from this node's files.
func (s *State) LastErase() uint64 { return s.lastErase.Load() }
