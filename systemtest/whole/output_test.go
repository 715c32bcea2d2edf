package whole

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// outputFlushTime is how long the Go client delays a settlement while the packet's live output is not yet stored.
const outputFlushTime = 10 * time.Second

// outputFor returns the live output that a handler call writes, or nil. Each line is unique and contains the lease token.
func outputFor(group string, r *handlerCall) (b []byte) {
	lines := []int{3, 3, 10, 10, 100, 3000} // 3000 lines need more than one read request
	n := int(r.packet.draw(200, "output", group))
	for i := 0; n < len(lines) && i < lines[n]; i++ {
		b = fmt.Appendf(b, "%d: 行 %d of %s\n", r.d.LeaseToken, i, r.packet.key)
	}
	return b
}

// writeOutput writes the call's live output in chunks, which may end in the middle of a character.
func (w *worker) writeOutput(r *handlerCall, d *client.Delivery) {
	output := outputFor(w.g.name, r)
	if output == nil || w.g.temporary {
		return
	}
	w.u.startReader(w.g, r.packet)
	out := d.Output()
	r.leaseLost = r.ctx.Err() != nil
	for piece := range slices.Chunk(output, len(output)/3+w.intN(5)) {
		_, _ = out.Write(piece) // it never fails
		sleep(time.Duration(w.intN(200)) * time.Millisecond)
	}
}

// writeOutput writes the live output in overlapping chunks, like a client that retries. It reports whether all chunks were stored.
func (w *jsonClient) writeOutput(ctx context.Context, g *groupLedger, r *handlerCall) bool {
	output := outputFor(g.name, r)
	if output != nil {
		w.u.startReader(g, r.packet)
	}
	for stored := 0; stored < len(output); {
		from, to := w.rng.IntN(stored+1), min(stored+len(output)/2, len(output))
		body, _ := json.Marshal(map[string]any{ // marshalling these types cannot fail
			"repo_id": r.d.RepoID, "sequence": r.d.Sequence, "lease_token": r.d.LeaseToken, "offset": from, "data": output[from:to],
		})
		status, err := w.try(ctx, "POST", "/v1/groups/"+g.name+"/output", body, nil, &struct{}{})
		if err != nil || status == http.StatusConflict {
			return false
		}
		if stored = to; status != http.StatusOK {
			w.u.violate("%s: write the output of %s: status %d", g.name, r.packet, status)
		}
	}
	return true
}

// A reading holds the live output that one reader has received for a packet.
type reading struct {
	packet   *sentPacket
	attempts [][]byte
	outcome  client.ResultState // empty if the reader stopped before the outcome arrived
}

func (x *reading) add(e client.OutputEvent) error {
	switch last := len(x.attempts) - 1; {
	case e.Start:
		x.attempts = append(x.attempts, nil)
	case e.Outcome != nil:
		x.outcome = e.Outcome.State
	case e.Truncated || last < 0:
		return fmt.Errorf("after %d attempts, the event %+v", last+1, e)
	default:
		x.attempts[last] = append(x.attempts[last], e.Data...)
	}
	return nil
}

// startReader starts a reader of a packet's output, possibly after a delay. The reader stops at the packet's outcome, or when the fault phase ends.
func (u *randomUser) startReader(g *groupLedger, p *sentPacket) {
	if u.ctx.Err() != nil {
		return
	}
	u.startTask(func(rng *rand.Rand) {
		if !u.pause(rng, pick(rng, time.Millisecond, time.Second, 30*time.Second)) {
			return
		}
		x := &reading{packet: p}
		if err := pick(rng, u.follow, u.newJSONClient(rng).follow)(g, x); err != nil && u.ctx.Err() == nil {
			u.violate("%s: follow %s: %v", g.name, p, err)
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		g.readings = append(g.readings, x)
	})
}

func (u *randomUser) follow(g *groupLedger, x *reading) error {
	for e, err := range u.reader.Follow(u.ctx, x.packet.repo(), x.packet.sequence, g.name) {
		if err == nil {
			err = x.add(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// follow reads live output as server-sent events. It often disconnects, and resumes like a browser's EventSource.
func (w *jsonClient) follow(g *groupLedger, x *reading) error {
	path := fmt.Sprintf("/v1/repos/%s/results/%d/output?by=sequence&group=%s", x.packet.repo(), x.packet.sequence, g.name)
	headers := http.Header{"Accept": {"text/event-stream"}}
	for more := true; more; more = x.outcome == "" && w.u.pause(w.rng, time.Second) {
		if resp, err := w.open(w.u.ctx, "GET", path, nil, headers); err == nil {
			err = w.readEvents(resp, x, headers)
			if _ = resp.Body.Close(); err != nil {
				return err
			}
		}
	}
	return nil
}

// readEvents reads some events. It stores the id of the last event in the headers for the next request.
func (w *jsonClient) readEvents(resp *http.Response, x *reading, headers http.Header) error {
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("an EventSource gives up at %s", resp.Status)
	}
	lines, fields, reconnected := bufio.NewScanner(resp.Body), map[string]string{}, len(x.attempts) > 0
	for lines.Buffer(nil, 1<<20); lines.Scan(); {
		if name, value, _ := strings.Cut(lines.Text(), ": "); lines.Text() != "" {
			fields[name] = value
			continue
		}
		if id := fields["id"]; id != "" {
			headers.Set("Last-Event-ID", id)
		}
		if event := fields["event"]; event != "" && event != "interrupted" {
			var got struct {
				Text  string
				Data  []byte
				State client.ResultState
			}
			if err := json.Unmarshal([]byte(fields["data"]), &got); err != nil {
				return err
			}
			e := client.OutputEvent{Start: event == "attempt", Truncated: event == "truncated", Data: append(got.Data, got.Text...)}
			if event == "outcome" {
				e.Outcome = &client.PacketResult{State: got.State}
			}
			w.u.countIf(reconnected && event == "output", "output read after a reconnect")
			if err := x.add(e); err != nil || chance(w.rng, 4) {
				return err
			}
		}
		clear(fields)
	}
	return nil
}

// checkReading checks that a reader received the attempts in order, and that it received each byte exactly
// once. The output of the attempt that finished the packet must be complete. The caller holds g.mu.
func (u *randomUser) checkReading(g *groupLedger, x *reading) {
	w := g.stateOf(x.packet)
	var last []byte
	token := uint64(0)
	for _, last = range x.attempts {
		if len(last) == 0 { // an attempt has no output if its handler never started
			continue
		}
		var writer *handlerCall // the earliest call whose output matches
		for _, r := range w.calls {
			if r.d.LeaseToken > token && (writer == nil || r.d.LeaseToken < writer.d.LeaseToken) && bytes.HasPrefix(outputFor(g.name, r), last) {
				writer = r
			}
		}
		if writer == nil {
			u.violate("%s: no further attempt at %s wrote what a reader got: %.200q", g.name, x.packet, x.attempts)
			return
		}
		token = writer.d.LeaseToken
	}
	u.countIf(len(x.attempts) > 1, "output of a further attempt")
	// The output must be complete, unless the worker lost its lease or timed out while flushing the output.
	if r := w.settled; x.outcome == client.ResultDone && r != nil && !r.leaseLost && r.answered.Sub(r.ended) < outputFlushTime {
		if u.count("output read to its end"); !bytes.Equal(last, outputFor(g.name, r)) {
			u.violate("%s: %s was done by %s under token %d at %v (lease: %v), and a reader got %d of %d bytes: %.200q",
				g.name, x.packet, r.worker, r.d.LeaseToken, r.ended, context.Cause(r.ctx), len(last), len(outputFor(g.name, r)), x.attempts)
		}
	}
}
