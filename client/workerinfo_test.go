package client

import (
	"bytes"
	"context"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// An idle worker repeats its credit within the heartbeat interval that it announced, and not more
// often.
func TestHeartbeat(t *testing.T) {
	cfg := defaultWorkConfig("ci")
	cfg.applyDefaults()
	w := newWorker(t.Context(), dial(t, relay(t, nil)), cfg, func(_ context.Context, ds []*Delivery) (int, error) { return len(ds), nil })
	credit, told := w.credit(), false
	var spoke []time.Duration
	for idle := time.Duration(0); idle <= time.Minute; idle += time.Second {
		w.startedAt = time.Now().Add(-idle)
		request, wait, _ := w.buildRequest(&credit, &told)
		if wait > maxScanInterval {
			t.Fatalf("sleeps for %v", wait)
		}
		if len(request) == 0 {
			continue
		}
		spoke = append(spoke, idle)
		var q waystationv1.WorkRequest
		if err := proto.Unmarshal(request, &q); err != nil || q.GetCredit() != credit {
			t.Errorf("after %v: %v, %v", idle, &q, err)
		}
		if again, _, _ := w.buildRequest(&credit, &told); !bytes.Equal(again, nil) {
			t.Errorf("after %v: twice", idle)
		}
	}
	if len(spoke) < 6 || len(spoke) > 8 {
		t.Errorf("spoke after %v", spoke)
	}
}
