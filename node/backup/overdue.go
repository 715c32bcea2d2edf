package backup

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Overdue counts the restored or recovered data that is past its retention, and will expire as soon
// as a node starts on it.
type Overdue struct {
	// Retention is how long the cluster keeps packets.
	Retention time.Duration `json:"-"`
	// Packets counts the packets older than Retention. They become dead letters.
	Packets int `json:"expiring_packets"`
	// Dead counts the dead letters that are past their own retention. They are deleted.
	Dead int `json:"expiring_dead_letters"`
	// Timers counts the pending timers. If there are any, no timer fires until the operator releases them.
	Timers int `json:"held_timers,omitempty"`
}

// newOverdueCounter returns a counter for the records of one partition. keep is the new retention;
// 0 keeps the old one.
func newOverdueCounter(keep time.Duration) *repository.RetentionPreview {
	return &repository.RetentionPreview{NowMs: time.Now().UnixMilli(), KeepMs: uint64(keep.Milliseconds())}
}

// add adds the counts of one partition.
func (o *Overdue) add(x *repository.RetentionPreview) {
	o.Retention = time.Duration(x.RetentionMs) * time.Millisecond
	o.Packets += x.Packets
	o.Dead += x.Dead
	o.Timers += x.Timers
}
