package forward

import (
	"encoding/base64"
	"fmt"
	"net/http"

	"github.com/waystation/waystation/client"
)

// stateHeader carries the repository's state in a stateful group, in base64. In a response it replaces the state, and an empty
// value deletes it.
const stateHeader = "Packet-State"

func setStateHeader(h http.Header, d *client.Delivery) {
	if d.Stateful() {
		h.Set(stateHeader, base64.StdEncoding.EncodeToString(d.State()))
	}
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
		return client.Dead(fmt.Errorf("%w: the response's %s has %d bytes, and may fill half of --max-headers (%d): raise that and the service's limit",
			client.ErrStateTooLarge, stateHeader, len(values[0]), c.MaxHeaders))
	}
	d.SetState(state)
	return nil
}
