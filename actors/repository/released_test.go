package repository

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"os"
	"testing"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/testkit"
)

// TestReleasedEntries replays logs that released builds have applied, and expects the same states. testdata/README.md says how the logs
// were recorded.
func TestReleasedEntries(t *testing.T) {
	for _, x := range []recordedLogs{
		{"0.1.0", 1, 1, 2},
		{"0.2.0", 1, 1, 2},
		{"0.3.0", 1, 1, 2},
		{"0.4.0", 1, 1, 2},
		{"0.5.0", 1, 1, 2},
		{"0.6.0", 1, 1, 2},
		{"0b6c216", 1, 16, 8},
		{"7800f5e", 5, 16, 8},
		{"70e6dce", 6, 16, 8},
		{"b3535e6", 1, 16, 8},
	} {
		t.Run(x.build, func(t *testing.T) {
			file := testkit.Must(os.ReadFile("testdata/released-" + x.build + ".gz"))
			in := decode.New(testkit.Must(io.ReadAll(testkit.Must(gzip.NewReader(bytes.NewReader(file))))))
			for log := 0; log == 0 || in.More(); log++ {
				x.replay(t, &in, log)
			}
		})
	}
}

// recordedLogs describes a file of logs. Each entry is stored as its length (uvarint) and its bytes, and a 0 ends a log.
type recordedLogs struct {
	build       string
	level       uint64 // until a log's first settings
	digestEvery uint64 // the start of the state's digest follows every such entry
	digestBytes uint64
}

func (x recordedLogs) replay(t *testing.T, in *decode.Decoder, log int) {
	t.Helper()
	r := newReplica(t, Options{})
	r.m.state.Cfg.FeatureLevel = x.level
	for index, entry := uint64(1), in.Bytes(); len(entry) > 0; index, entry = index+1, in.Bytes() {
		r.apply(index, entry)
		if index%x.digestEvery != 0 {
			continue
		}
		if got, want := r.digest()[:x.digestBytes], in.Take(x.digestBytes); !bytes.Equal(got, want) {
			t.Fatalf("log %d, entry %d, level %d: the state's digest is %x, the released build's was %x", log, index, r.m.Config().FeatureLevel, got, want)
		}
	}
	testkit.NoError(t, in.Err())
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
	return h.Sum(nil)
}
