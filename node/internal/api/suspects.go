package api

import (
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

const maxProcessBytes = 128

// processKey identifies the streams that end together in a crash. See WorkOpen.process.
type processKey struct {
	namespace namespace.ID
	id        string
}

// suspectPacket is a suspect packet that a stream has handed out.
type suspectPacket struct {
	holder *stallGuard
	lease  delivery.LeaseRef
	seq    repository.Seq
	isLast bool      // this is its last attempt
	until  time.Time // when it stops counting as suspect; zero: at its settlement
}

func (x suspectPacket) isFinished() bool {
	return !x.holder.isUnsettled(x.lease, x.seq) || !x.until.IsZero() && time.Now().After(x.until)
}

// suspectRegistry records the suspect packets that each worker process holds through this node. The zero value is ready to use.
type suspectRegistry struct {
	mu   sync.Mutex // taken before stallGuard.mu
	held map[processKey][]suspectPacket
}

// add records a packet and returns true, unless a last attempt would then share its process with another suspect packet.
// A forced packet is always recorded.
func (r *suspectRegistry) add(process processKey, x suspectPacket, force bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	held := r.held[process]
	if !force && len(held) > 0 && (x.isLast || slices.ContainsFunc(held, func(y suspectPacket) bool { return y.isLast })) {
		return false
	}
	if r.held == nil {
		r.held = map[processKey][]suspectPacket{}
	}
	r.held[process] = append(held, x)
	return true
}

// forgetFinished drops a process's packets that are settled, or whose lease or stream has ended.
func (r *suspectRegistry) forgetFinished(process processKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if held := slices.DeleteFunc(r.held[process], suspectPacket.isFinished); len(held) > 0 {
		r.held[process] = held
	} else {
		delete(r.held, process)
	}
}
