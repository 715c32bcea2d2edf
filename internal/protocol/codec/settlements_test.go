package codec_test

import (
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func randomWorkRequest(r *rand.Rand) (b []byte) {
	for range r.IntN(150) {
		f := wire.SettlementFields{
			RepoID: []string{"a", "a", "b/é", ""}[r.IntN(4)], Sequence: r.Uint64() >> r.IntN(64), LeaseToken: r.Uint64N(300), Outcome: uint8(r.IntN(6)),
		}
		switch r.IntN(200) {
		case 0:
			f.Error, f.HasCost = "failed", true
		case 1:
			b = wire.AppendRenewal(wire.AppendCredit(b, 7), "a", 1)
		}
		b = wire.AppendSettlement(b, &f)
	}
	return b
}

func TestWorkRequestsDecodeAsWithProtobuf(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	got := new(waystationv1.WorkRequest) // reused, to check that decoding clears the previous request
	for range 2000 {
		b := randomWorkRequest(r)
		if len(b) > 0 && r.IntN(2) == 0 {
			b[r.IntN(len(b))] = byte(r.Uint32())
		}
		want := new(waystationv1.WorkRequest)
		wantErr, err := proto.Unmarshal(b, want), codec.Decode(b, got)
		if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(got, want) {
			t.Fatalf("%x: got %v, %v; want %v, %v", b, got, err, want, wantErr)
		}
	}
}
