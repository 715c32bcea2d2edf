package storage

import (
	"bytes"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestDamageIsCarriedAlone: one of the live entries that are relocated is damaged. Only that entry
// is lost. The others in the same frame, of any group, stay intact.
func TestDamageIsCarriedAlone(t *testing.T) {
	const groups, each, damaged, busy = 3, 5, 3, RaftGroupID(9)
	fs := vfs.NewCrashableMem()
	cfg := damageConfig(fs)
	told := make(chan Damage, 10)
	cfg.Damaged = func(d Damage) { told <- d }
	l, err := OpenLog(cfg)
	if err != nil {
		t.Fatal(err)
	}
	content := func(g RaftGroupID, index uint64) []byte { return bytes.Repeat([]byte{byte(g), byte(index)}, 500) }
	for index := uint64(1); index <= each; index++ {
		b := l.NewBatch()
		for g := range RaftGroupID(groups) {
			if index == 1 {
				b.PutReplica(ReplicaRecord{Group: g, Replica: 7, State: ReplicaLive})
			}
			b.Append(g, []Entry{{Index: index, Term: 1, Data: content(g, index)}})
		}
		if err := b.Commit(true); err != nil {
			t.Fatal(err)
		}
	}
	old := findFile(t, fs, ".seg")
	data, err := fs.UnsafeGetFileDataBuffer(old)
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(data, content(1, damaged))
	if at < 0 {
		t.Fatal("the entry is not in the segment")
	}
	flip(t, fs, old, 8*at+1)
	for index := uint64(1); len(told) == 0; index++ { // short-lived entries fill one segment after another
		if index > 1000 {
			t.Fatal("nothing is written anew")
		}
		b := l.NewBatch()
		if index == 1 {
			b.PutReplica(ReplicaRecord{Group: busy, Replica: 7, State: ReplicaLive})
		}
		b.Append(busy, []Entry{{Index: index, Term: 1, Data: make([]byte, 30_000)}})
		if index > 1 {
			b.Truncate(busy, LogPosition{Index: index - 1, Term: 1})
		}
		if err := b.Commit(true); err != nil {
			t.Fatal(err)
		}
	}
	if d := <-told; d.Group != 1 || len(told) > 0 {
		t.Errorf("damage of group %d is reported, and %d more", d.Group, len(told))
	}
	for range 2 { // then again after a restart
		for g := range RaftGroupID(groups) {
			for index := uint64(1); index <= each; index++ {
				es, err := l.Entries(g, index, index+1, 0)
				switch {
				case g == 1 && index == damaged:
					if !errors.Is(err, ErrCorrupt) {
						t.Errorf("the damaged entry is read: %v", err)
					}
				case err != nil || len(es) != 1 || !bytes.Equal(es[0].Data, content(g, index)):
					t.Errorf("group %d entry %d: %v", g, index, err)
				}
			}
			if (l.Damaged(g) != nil) != (g == 1) {
				t.Errorf("damage of group %d: %v", g, l.Damaged(g))
			}
		}
		if err := errors.Join(l.Fault(), l.Close()); err != nil {
			t.Fatal(err)
		}
		if l, err = OpenLog(cfg); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}
