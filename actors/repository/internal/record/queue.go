package record

import (
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
)

// Queue holds the settings that make a group behave like a queue of SQS.
type Queue struct {
	OnExpiry OnExpiry
	// LateDone accepts a packet as done even after its lease has ended.
	LateDone bool
}

// OnExpiry says what a group does with a packet whose time to live or retention has ended.
type OnExpiry uint8

// The choices. They are stored: never renumber.
const (
	ExpiryDead   OnExpiry = 0
	ExpiryDelete OnExpiry = 1
)

// String returns the choice's name in the API.
func (e OnExpiry) String() string {
	return enum.Name(e, "expiry", []string{ExpiryDead: "dead", ExpiryDelete: "delete"})
}

// These tag the parts of Queue in a group's settings. The numbers are stored.
const deletesExpiredSection, lateDoneSection = 31, 32

func (q *Queue) appendQueue(b []byte) []byte {
	if q.OnExpiry == ExpiryDelete {
		b = append(b, deletesExpiredSection)
	}
	if q.LateDone {
		b = append(b, lateDoneSection)
	}
	return b
}

func (q *Queue) decodeQueue(d *decode.Decoder) {
	if d.Tag(deletesExpiredSection) {
		q.OnExpiry = ExpiryDelete
	}
	q.LateDone = d.Tag(lateDoneSection)
}
