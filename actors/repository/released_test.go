package repository

import (
	"bufio"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/waystation/waystation/internal/protocol/feature"
)

// TestReleasedEntries replays logs that released builds have applied, and expects the same state. In a rolling
// update, old and new builds apply the same log at the old feature level, so their states must be equal.
//
// Each file holds the logs of the model test's first seeds. Each entry is stored as its length (uvarint) and its
// bytes. The first 8 bytes of the state's digest follow every sixteenth entry, and a 0 ends a log. In the logs of
// 70e6dce, each grant ends with a worker, as if a newer leader had proposed it. The logs of b3535e6 come from
// TestSelectionAgainstModel, and raise the feature level to 8.
func TestReleasedEntries(t *testing.T) {
	for _, c := range []struct {
		commit string
		level  uint64
	}{{"0b6c216", 1}, {"7800f5e", feature.StoredLevel}, {"70e6dce", feature.Uncharged}, {"b3535e6", 1}} {
		t.Run(c.commit, func(t *testing.T) { compareReleased(t, "testdata/released-"+c.commit+".gz", c.level) })
	}
}

func compareReleased(t *testing.T, file string, level uint64) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	logs, in := 0, bufio.NewReader(z)
	for replayReleased(t, in, logs, level) {
		logs++
	}
	if logs != 12 {
		t.Errorf("%d logs, want 12", logs)
	}
}

func replayReleased(t *testing.T, in *bufio.Reader, log int, level uint64) bool {
	t.Helper()
	r := newReplica(t, Options{})
	r.m.state.Cfg.FeatureLevel = level
	for index := uint64(1); ; index++ {
		size, err := binary.ReadUvarint(in)
		if errors.Is(err, io.EOF) && index == 1 {
			return false
		}
		if err != nil {
			t.Fatal(err)
		}
		if size == 0 {
			return true
		}
		entry := make([]byte, size)
		if _, err := io.ReadFull(in, entry); err != nil {
			t.Fatal(err)
		}
		r.apply(index, entry)
		if index%16 != 0 {
			continue
		}
		want := make([]byte, 8)
		if _, err := io.ReadFull(in, want); err != nil {
			t.Fatal(err)
		}
		if got := r.digest(); string(got) != string(want) {
			t.Fatalf("log %d, entry %d: the state's digest is %s, the released build's was %s", log, index, hex.EncodeToString(got), hex.EncodeToString(want))
		}
	}
}

// digest hashes all records except those local to the replica.
func (r *testReplica) digest() []byte {
	h := sha256.New()
	var sizes [8]byte
	for x := r.state.first().logical(); x != nil; x = x.next[0].logical() {
		binary.BigEndian.PutUint32(sizes[:4], uint32(len(x.key)))
		binary.BigEndian.PutUint32(sizes[4:], uint32(len(x.value)))
		h.Write(sizes[:])
		h.Write([]byte(x.key))
		h.Write(x.value)
	}
	return h.Sum(nil)[:8]
}
