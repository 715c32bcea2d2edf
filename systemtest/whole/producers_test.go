package whole

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/client"
)

// succeedProducers starts one process after another under one producer name. The old ones keep sending, some packets are refused,
// and the namespace is created again. A receipt must name the packet that was sent, and the newest process must never be fenced.
func succeedProducers(e *script) {
	const packetLimit = 1024
	const processStart = 20 * time.Millisecond // epochs follow the clock only up to 100 starts in a second; see known-limits.md
	u, rng, began := e.w.u, e.w.rng, time.Now()
	configure := func() {
		e.w.as(u.cluster.secrets.root).request("POST", "/v1/namespaces/"+e.w.account.namespace, map[string]any{"keep": "1h", "max_packet_bytes": packetLimit}, &struct{}{})
	}
	configure()
	outlasting := account{e.w.account.namespace, u.cluster.secrets.root.key} // the cluster's key outlives the namespace
	var processes []*client.Client
	var owner *client.Client // nil if no process has started since the namespace was created
	for step := 0; step < 40 && !e.ended; step++ {
		switch {
		case len(processes) == 0 || chance(rng, 7):
			<-time.After(processStart)
			c, _, err := u.dialTo(u.cluster.addresses(), outlasting, client.WithProducer("p"))
			if e.requireIfCalm(began, err == nil, "start a process: %v", err); err != nil {
				return
			}
			defer c.Close()
			e.note("start %d", len(processes))
			processes, owner = append(processes, c), c
		case chance(rng, 12):
			e.note("create the namespace again")
			e.w.deleteNamespace()
			e.w.declareAccount()
			configure()
			owner = nil
		default:
			i := max(rng.IntN(len(processes)), rng.IntN(len(processes)))
			p := &client.Packet{RepoID: fmt.Sprint("r/", rng.IntN(6)), Content: fmt.Append(nil, step)}
			if chance(rng, 5) {
				p.Content = make([]byte, 2*packetLimit)
			}
			err := e.publishAndRead(processes[i], p)
			e.note("%d sends %d bytes to %s: %s", i, len(p.Content), p.RepoID, client.ErrorCode(err))
			e.require(processes[i] != owner || client.ErrorCode(err) != client.CodeFenced, "the newest process is fenced")
		}
	}
}

// publishAndRead publishes a packet, and checks that its receipt names that packet.
func (e *script) publishAndRead(c *client.Client, p *client.Packet) error {
	ctx, cancel := context.WithTimeout(context.Background(), progressTime)
	defer cancel()
	receipt, err := c.Publish(ctx, p)
	if err != nil {
		return err
	}
	if stored, _, err := c.ReadPackets(ctx, p.RepoID, receipt.Sequence, 1); err == nil {
		e.require(len(stored) == 1 && string(stored[0].Content) == string(p.Content), "the receipt %+v names another packet", receipt)
	}
	return nil
}
