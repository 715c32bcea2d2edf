package cluster

// snapshotStepBytes is how much of a snapshot is sent or staged between two waits.
const snapshotStepBytes = 512 << 10

// snapshotPace makes one snapshot's sender or receiver work at the rate of background work.
type snapshotPace struct {
	background *backgroundPacer
	counted    int64 // the bytes that background knows of
}

// advance takes the number of bytes processed so far, and blocks after each step until the next one
// may start. It returns ErrStopped if the engine stops first.
func (p *snapshotPace) advance(bytes int64) error {
	for ; bytes-p.counted >= snapshotStepBytes; p.counted += snapshotStepBytes {
		if !p.background.wait(snapshotStepBytes) {
			return ErrStopped
		}
	}
	return nil
}
