package forward

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
)

// stateHeader carries the repository's state in a stateful group, in base64. In a response it replaces the state, and an empty
// value deletes it.
const stateHeader = "Packet-State"

// stateEnvelope is the body of requests and responses with Config.StateInBody. A response without State keeps the state.
type stateEnvelope struct {
	Content []byte  `json:"content,omitzero"`
	State   *[]byte `json:"state,omitzero"`
	Result  []byte  `json:"result,omitzero"`
}

func (c *Config) requestBody(d *client.Delivery) []byte {
	if !c.StateInBody {
		return d.Content
	}
	x := stateEnvelope{Content: append([]byte{}, d.Content...)}
	if d.Stateful() {
		x.State = new(append([]byte{}, d.State()...))
	}
	body, _ := json.Marshal(x) // bytes always have an encoding
	return body
}

// setStateHeaders adds the state, or else moves the headers that describe the content, which is then inside the body.
func (c *Config) setStateHeaders(h http.Header, d *client.Delivery) {
	switch {
	case c.StateInBody:
		for _, name := range []string{"Content-Type", "Content-Encoding"} {
			if value := h.Get(name); value != "" {
				h.Set("Packet-"+name, value)
				h.Del(name)
			}
		}
		h.Set("Content-Type", "application/json")
	case d.Stateful():
		h.Set(stateHeader, base64.StdEncoding.EncodeToString(d.State()))
	}
}

// openEnvelope sets the state from a successful response's body, and returns the result.
func openEnvelope(body []byte, d *client.Delivery) (result []byte, err error) {
	if len(body) > command.MaxResultBytes {
		return nil, client.Dead(fmt.Errorf("%w: the service has processed the packet, but its answer has more than %d bytes", client.ErrResultTooLarge, command.MaxResultBytes))
	}
	// Only an exact envelope counts as success. A stub, a wrong route or a misspelt field would otherwise keep the old state.
	var x *stateEnvelope
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&x); err != nil || x == nil || len(bytes.TrimSpace(body[decoder.InputOffset():])) > 0 {
		return nil, fmt.Errorf(`--state-in-body wants a response such as {"state": BASE64, "result": BASE64}, or {} to keep the state: %w`,
			cmp.Or(err, errors.New("the body is not one JSON object")))
	}
	switch {
	case x.State == nil:
	case !d.Stateful():
		return nil, errors.New("the response has a state, but the packet is unordered or its group is not stateful: use `group create --stateful`")
	default:
		d.SetState(*x.State)
	}
	return x.Result, nil
}

// takeState sets the state from a successful response's headers. It refuses a state that later requests could not carry, because
// that would block the repository.
func (c *Config) takeState(h http.Header, d *client.Delivery) error {
	values := h.Values(stateHeader)
	if len(values) == 0 {
		return nil
	}
	state, err := base64.StdEncoding.DecodeString(values[0])
	switch {
	case !d.Stateful():
		return fmt.Errorf("the response has %s, but the packet is unordered or its group is not stateful: use `group create --stateful`", stateHeader)
	case err != nil || len(values) > 1:
		return fmt.Errorf("the response's %s is not one value in base64: use the standard alphabet, with padding", stateHeader)
	case len(values[0]) > c.MaxHeaders/2:
		return client.Dead(fmt.Errorf("%w: the response's %s has %d bytes, and may fill half of --max-headers (%d): use --state-in-body",
			client.ErrStateTooLarge, stateHeader, len(values[0]), c.MaxHeaders))
	}
	d.SetState(state)
	return nil
}
