package backup

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Overdue is what a node gives up as soon as it runs on a copy that is older than the cluster keeps packets.
type Overdue struct {
	// Retention is how long the cluster keeps packets.
	Retention time.Duration `json:"-"`
	// Packets counts those that are older than that: they become dead letters.
	Packets int `json:"expiring_packets"`
	// Dead counts dead letters that are older than the cluster keeps these: they are removed.
	Dead int `json:"expiring_dead_letters"`
}

// newOverdueCounter counts a partition's records. keep is how long packets are to be kept from now on; 0: as long as before.
func newOverdueCounter(keep time.Duration) *repository.Overdue {
	return &repository.Overdue{NowMs: time.Now().UnixMilli(), KeepMs: uint64(keep.Milliseconds())}
}

// add adds what was counted of a partition.
func (o *Overdue) add(x *repository.Overdue) {
	o.Retention = time.Duration(x.RetentionMs) * time.Millisecond
	o.Packets += x.Packets
	o.Dead += x.Dead
}
