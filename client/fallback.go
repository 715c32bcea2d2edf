package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"unicode/utf8"
)

// fallbackResult is the JSON object that FallbackResult returns.
type fallbackResult struct {
	FallbackUsed bool   `json:"fallback_used"`
	PrimaryError string `json:"primary_error"`
	Result       any    `json:"result,omitempty"`
}

// FallbackResult builds the result that is stored when a fallback handled a packet (see
// [WithFallback]). It is a JSON object:
//
//	{"fallback_used": true, "primary_error": "...", "result": ...}
//
// The given result is embedded unchanged if it is JSON, as a string if it is other UTF-8 text, and
// in base64 otherwise. It is omitted if it is empty, or if the object would exceed the limit of 1
// MiB.
func FallbackResult(primary error, result []byte) []byte {
	b, _ := wrapFallbackResult(primary, result)
	return b
}

func wrapFallbackResult(primary error, result []byte) (_ []byte, whole bool) {
	r := fallbackResult{FallbackUsed: true, PrimaryError: errorText(primary)}
	switch {
	case len(result) == 0:
	case json.Valid(result):
		r.Result = json.RawMessage(result)
	case utf8.Valid(result):
		r.Result = string(result)
	default:
		r.Result = result
	}
	if b := r.encode(); len(b) <= maxResult {
		return b, true
	}
	r.Result = nil
	return r.encode(), false
}

func (r *fallbackResult) encode() []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false) // escaping could make the result six times as large
	if err := e.Encode(r); err != nil {
		panic(err) // cannot happen: every field is encodable
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// maxPostponed limits how many packets are remembered as due for the fallback. The limit is needed because a packet is
// never forgotten if another worker finishes it.
const maxPostponed = 10_000

// postponeFallback defers the fallback to d's next attempt if the failed handler has written live
// output. The fallback must start with empty output, which needs a new lease. It returns the error
// that ends this attempt, or nil if the fallback can run now.
func (w *worker) postponeFallback(d *Delivery, err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if d.output == nil {
		return nil
	}
	if unsent, offset, _ := d.output.next(0); len(unsent) == 0 && offset == 0 {
		return nil
	}
	if w.cfg.maxPackets == 1 { // charge the attempt: the worker exits before it can run the fallback, so uncharged retries would repeat forever
		return err
	}
	if w.postponed == nil || len(w.postponed) >= maxPostponed {
		w.postponed = map[string]error{}
	}
	w.postponed[d.Key()] = err
	return Uncharged(fmt.Errorf("the fallback gets the next attempt, after: %s", errorText(err))) // use %s and not %w, to drop err's delay and hold
}

// takePostponed returns the handler's earlier error if d's fallback was postponed to this attempt, and nil otherwise.
func (w *worker) takePostponed(d *Delivery) error {
	if w.cfg.fallback == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	defer delete(w.postponed, d.Key())
	return w.postponed[d.Key()]
}
