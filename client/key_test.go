package client

import (
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestKeyIsTheFirstNumber(t *testing.T) {
	for fields, want := range map[string]string{``: "r#9", `redrive_of:5`: "r#5", `redrive_of:5 first_sequence:2`: "r#2"} {
		withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
			w := s.worker()
			w.send(grantOf("r", 9, fields))
			d := w.starts("r")
			testkit.Equal(t, fields, testkit.Values(d.Key(), packetKey("r", d.FirstSequence, 0)), testkit.Values(want, want))
		})
	}
}

func TestKeyWithoutAFirstSequence(t *testing.T) {
	for redriveOf, want := range map[uint64]string{0: "r#9", 5: "r#5"} {
		d, dead := Delivery{RepoID: "r", Sequence: 9, RedriveOf: redriveOf}, DeadLetter{RepoID: "r", Sequence: 9, RedriveOf: redriveOf}
		testkit.Equal(t, "keys", []string{d.Key(), dead.Key()}, []string{want, want})
	}
}
