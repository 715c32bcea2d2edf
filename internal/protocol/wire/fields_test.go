package wire

import (
	"fmt"
	"reflect"
	"testing"
)

// unknownField has the number 127, which no message uses.
const unknownField = "\xfa\x07\x01x"

func TestEveryResultFieldSurvives(t *testing.T) {
	want := []ResultView{
		{Repo: []byte("r"), ID: []byte("i"), Sequence: 1, Duplicate: true, ContentDiffers: true, DeadGroup: "g", DeadSequence: 2},
		{Code: "c", Field: "f", Message: "m", RetryAfterMs: 3, Expected: 4, Leader: "l"},
		{Repo: []byte("s")},
	}
	var b []byte
	for i := range want {
		b = AppendResult(append(b, unknownField...), uint64(i), &want[i])
	}
	got := make([]ResultView, len(want))
	s := ScanResults(b)
	for s.Next() {
		got[s.Index] = s.Result
	}
	err := s.Err()
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
}

func TestReusedDeliveryViewHasEveryField(t *testing.T) {
	packet := AppendPacket(nil, &PacketFields{RepoID: "r"})
	var got DeliveryView
	for _, want := range []DeliveryView{
		{Packet: packet, Sequence: 1, Attempt: 2, LeaseToken: 3, LeaseMs: 4, LeaseExpiresMs: 5005, AcceptedMs: 6006, RedriveOf: 7, Suspect: true, Extra: true, StartsFirst: true},
		{Packet: packet, Redelivered: true},
	} {
		var response WorkResponseView
		if err := response.Parse(AppendDelivery([]byte(unknownField), &want)); err != nil {
			t.Fatal(err)
		}
		if err := got.Parse(response.Deliveries[0]); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
	}
}

func TestRepoOfReadsTheLastName(t *testing.T) {
	const message = "\x0a\x01a\x10\x01\x0a\x01b\x10\x02\x18\x03"
	for tail, want := range map[string]string{"": `"b" false`, "\x0a\x05": `"" true`} {
		repo, err := RepoOf([]byte(message + tail))
		if got := fmt.Sprintf("%q %v", repo, err != nil); got != want {
			t.Errorf("tail %q: %s, want %s", tail, got, want)
		}
	}
}
