package replica

import (
	"testing"

	"github.com/waystation/waystation/storage"
)

// FuzzConf checks that every parsed configuration survives a round trip.
func FuzzConf(f *testing.F) {
	f.Add(Conf{Voters: []storage.ReplicaID{1, 2, 3}, Outgoing: []storage.ReplicaID{1}, Learners: []storage.ReplicaID{4}, AutoLeave: true}.Marshal())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := ParseConf(b)
		if err != nil {
			return
		}
		if again, err := ParseConf(c.Marshal()); err != nil || !again.Equal(c) {
			t.Fatalf("%+v came back as %+v: %v", c, again, err)
		}
	})
}
