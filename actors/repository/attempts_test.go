package repository

import (
	"reflect"
	"testing"
)

// A redriven packet can have a lower number than the packet whose attempts the lane has recorded.
func TestAttemptsBelongToOnePacket(t *testing.T) {
	recorded := headAttempts{seq: 5, attempts: 2, notBeforeMs: 1000, failures: failureHistory{{AtMs: 900, Error: "exit 1"}}}
	for seq, want := range map[Seq]headAttempts{4: {seq: 4}, 5: recorded, 6: {seq: 6}} {
		if got := recorded.forPacket(seq); !reflect.DeepEqual(got, want) {
			t.Errorf("packet %d has %+v, want %+v", seq, got, want)
		}
	}
}
