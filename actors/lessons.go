package actors

import "time"

// runIDLoader has the partitions learn which ids the state knows from before this process, so that one
// that comes need not be looked up there: one partition after the other, two thirds of the time at
// most. Until it is through, each new id costs a read for each bucket of the window.
func (r *Relay) runIDLoader() {
	defer r.loops.Done()
	for {
		begin, ids := time.Now(), 0
		for _, p := range r.partitions {
			ids += p.LoadIDs(r.stopping, r.logger)
		}
		if ids > 0 {
			r.logger.Info("packet ids of earlier are known", "ids", ids, "took", time.Since(begin).Round(time.Millisecond))
		}
		select {
		case <-r.stopping:
			return
		case <-r.idLoadWanted:
		}
	}
}

// requestIDLoad is called when a partition's machine was made anew.
func (r *Relay) requestIDLoad() {
	select {
	case r.idLoadWanted <- struct{}{}:
	default:
	}
}
