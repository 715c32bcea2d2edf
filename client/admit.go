package client

import "time"

// call is one call of a handler, and what it may do.
type call struct {
	batch []*Delivery
	begin time.Duration
	// suspect: the first packet is.
	suspect bool
	tell    func(error) // the breaker, what became of it; nil: it does not ask, or was told
	// barred, if set, is why the handler is not to be called: the packet is the
	// fallback's.
	barred error
	// done is how many packets are done. rescued is the handler's error at the last of them, if the fallback did it.
	done    int
	rescued error
}

// admit lets a handler begin for up to most packets, or says 0: then none may begin
// until unbar is called. Leases are renewed meanwhile.
func (w *worker) admit(c *call, most int) int {
	if w.leaving || w.running >= w.places() {
		w.barred = true
		return 0
	}
	if w.pacer != nil {
		if most = w.pacer.allow(time.Now(), most); most == 0 {
			w.barred = true
			return 0
		}
	}
	if w.breaker != nil {
		tell, err := w.breaker.ask()
		switch {
		case err == nil:
			c.tell = tell
		case w.breaker.alone():
			w.barred = true
			return 0
		default:
			c.barred, most = err, 1
		}
	}
	if w.pacer != nil {
		w.pacer.use(most)
		w.wake() // the credit is more by what runs
	}
	c.begin = w.now()
	if w.adaptive != nil {
		w.adaptive.allWereUsed = w.adaptive.allWereUsed || w.running+1 >= w.adaptive.limit
	}
	return most
}

// gated says whether admit may say 0.
func (w *worker) gated() bool {
	return w.breaker != nil || w.pacer != nil || w.adaptive != nil || w.ramp.credit > 0
}

// places is how many handlers may run.
func (w *worker) places() int {
	n := w.ramp.limit(w.cfg.concurrency)
	if w.adaptive != nil {
		n = min(n, w.adaptive.limit)
	}
	return n
}

// unbar has lanes tried again that wait for a place.
func (w *worker) unbar() {
	if w.barred {
		w.barred = false
		w.wanted.Signal()
	}
}
