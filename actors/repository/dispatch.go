package repository

import (
	"encoding/binary"
	"fmt"
)

// Dispatch is the part of a group's settings that says how its packets get to its
// workers.
type Dispatch struct {
	TimeToLiveMs uint64 // of packets that have none of their own, in milliseconds; 0: none
	Strategy     Strategy
	RateLimit    uint64 // packets a second, over the whole cluster; 0: none
	// WorkerRate is the same for each worker, as long as it settles them soon; else it gets
	// fewer, but WorkerRateMin. 0: no limit; and LeastWorkerRate, or WorkerRate if that is
	// less.
	WorkerRate, WorkerRateMin uint64
}

// LeastWorkerRate is how many packets a second a worker gets at the least, where it has a
// limit and the group says nothing else.
const LeastWorkerRate = 30

// WorkerRates are the bounds of what each worker gets, in packets a second; zeros: none.
func (x *Dispatch) WorkerRates() (least, most uint64) {
	if x.WorkerRateMin == 0 {
		return min(LeastWorkerRate, x.WorkerRate), x.WorkerRate
	}
	return min(x.WorkerRateMin, x.WorkerRate), x.WorkerRate
}

// Strategy says which of several workers that wait gets a repository's packets.
type Strategy uint8

// The strategyCount. They are stored: never renumber.
const (
	LeastLoaded   Strategy = 0 // who holds the least of its credit
	RoundRobin    Strategy = 1 // who waits for longest
	Random        Strategy = 2
	Weighted      Strategy = 3 // in proportion to the workers' weights
	Sticky        Strategy = 4 // the one that the repository had before, while it is there
	strategyCount          = 5
)

// String is the strategy as the API names it.
func (s Strategy) String() string {
	switch s {
	case LeastLoaded:
		return "least-loaded"
	case RoundRobin:
		return "round-robin"
	case Random:
		return "random"
	case Weighted:
		return "weighted"
	case Sticky:
		return "sticky"
	}
	return fmt.Sprintf("strategy(%d)", uint8(s))
}

// Strategies lists them all.
func Strategies() []Strategy { return []Strategy{LeastLoaded, RoundRobin, Random, Weighted, Sticky} }

// dispatchSection begins these settings in a group's record, where they are not all as
// by default. It is stored.
const dispatchSection = 8

// rateSection begins the rate limit, where there is one. It is stored.
const rateSection = 10

// workerRateSection begins those of each worker, where there are any. It is stored.
const workerRateSection = 12

func (x *Dispatch) appendDispatch(b []byte) []byte {
	if x.TimeToLiveMs != 0 || x.Strategy != 0 {
		b = binary.AppendUvarint(append(b, dispatchSection), x.TimeToLiveMs)
		b = append(b, byte(x.Strategy))
	}
	if x.RateLimit != 0 {
		b = binary.AppendUvarint(append(b, rateSection), x.RateLimit)
	}
	if x.WorkerRate != 0 {
		b = binary.AppendUvarint(append(b, workerRateSection), x.WorkerRate)
		b = binary.AppendUvarint(b, x.WorkerRateMin)
	}
	return b
}

func (x *Dispatch) decodeDispatch(d *decoder) {
	// An older record has neither, and another section may follow.
	if d.more() && d.b[d.off] == dispatchSection {
		d.byte()
		x.TimeToLiveMs, x.Strategy = d.uvarint(), Strategy(d.byte())
		if x.Strategy >= strategyCount {
			d.fail()
		}
	}
	if d.more() && d.b[d.off] == rateSection {
		d.byte()
		x.RateLimit = d.uvarint()
	}
	if d.more() && d.b[d.off] == workerRateSection {
		d.byte()
		x.WorkerRate, x.WorkerRateMin = d.uvarint(), d.uvarint()
	}
}
