package delivery

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
)

func pullOneLease(t *testing.T, n int) (*deliveryHarness, []Delivery) {
	t.Helper()
	d := newDeliveryHarness(t, nil)
	d.send("r", n)
	b, err := d.service.Pull(t.Context(), PullConfig{Group: "g"})
	if err != nil || len(b) != n {
		t.Fatalf("pulled %s, %v", seqs(b), err)
	}
	return d, b
}

func TestSettlingOutOfOrderNamesTheMissingPacket(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d, b := pullOneLease(t, 4)
		start := time.Now()
		out, err := d.service.Settle(t.Context(), "g", []Settlement{done(&b[2]), done(&b[0]), dead(&b[3], "no")})
		if err != nil || out[0].Refusal != nil || out[1].Refusal != nil || time.Since(start) != 5*time.Second {
			t.Fatalf("after %v: %+v, %v", time.Since(start), out, err)
		}
		if r := out[2].Refusal; r == nil || r.Code != refuse.CodeUnavailable || r.Expected != 2 || !strings.Contains(r.Message, "settle 2, then") {
			t.Errorf("refusal: %#v", r)
		}
		for _, x := range []Settlement{done(&b[1]), dead(&b[3], "no")} {
			if out, err := d.service.Settle(t.Context(), "g", []Settlement{x}); err != nil || out[0].Refusal != nil {
				t.Errorf("packet %d, as the refusal advised: %+v, %v", x.Seq, out, err)
			}
		}
	})
}

// The last packet is rejected first, and the others follow 900 ms apart. Its call waits for them, but no longer than 5 s.
func TestConcurrentSettlementsWaitForEachOther(t *testing.T) {
	for n, awaited := range map[int]uint64{6: 0, 8: 6} {
		actorstest.Bubble(t, func(t *testing.T) {
			d, b := pullOneLease(t, n)
			var others sync.WaitGroup
			defer others.Wait()
			others.Go(func() {
				for i := range n - 1 {
					time.Sleep(900 * time.Millisecond)
					if out, err := d.service.Settle(t.Context(), "g", []Settlement{done(&b[i])}); err != nil || out[0].Refusal != nil {
						t.Errorf("packet %d: %+v, %v", i+1, out, err)
					}
				}
			})
			out, err := d.service.Settle(t.Context(), "g", []Settlement{dead(&b[n-1], "no")})
			if err != nil {
				t.Fatal(err)
			}
			if r := out[0].Refusal; (r == nil) != (awaited == 0) || r != nil && r.Expected != awaited {
				t.Errorf("last of %d packets: %#v", n, r)
			}
		})
	}
}
