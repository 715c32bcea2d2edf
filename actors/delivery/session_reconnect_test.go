package delivery

import (
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/waystation/waystation/actors/internal/actorstest"
)

// A node's stream breaks after its ask was reserved and before the grant is proposed. The next stream gets the packet,
// marked as redelivered since that stream did not ask for it.
func TestGrantOfABrokenStreamReachesTheNext(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 1)
		open := func() *Connection {
			h, err := d.service.Open(t.Context(), SessionConfig{Group: "g", Worker: "w", OnDemand: true})
			if err != nil {
				t.Fatal(err)
			}
			return h
		}
		first := open()
		synctest.Wait()

		s := first.s
		ws := d.service.newBatch()
		s.mu.Lock()
		s.onDemand.open = 1
		s.mu.Unlock()
		k, filled := d.service.leaderOf("r"), make(chan struct{})
		k.mu.Lock() // blocks requestGrants where it picks a lane
		go func() {
			defer close(filled)
			s.requestGrants(ws)
		}()
		for first.Held() == 0 {
			runtime.Gosched()
		}
		first.Close()
		k.mu.Unlock()
		<-filled

		second := open()
		defer second.Close()
		ws.submit()
		synctest.Wait()
		if got := second.Take(10, nil); len(got) != 1 || !got[0].Redelivered || got[0].Attempt != 1 {
			t.Errorf("the next stream got %+v", got)
		}
	})
}
