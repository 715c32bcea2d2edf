//go:build unix

package sqs_test

import (
	"io"
	"net"
	"sync"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// startBalancer starts a load balancer for TCP, and returns its address. Each connection goes to the next node that accepts it, so
// TLS ends at the node. The test must end its clients before the balancer.
func startBalancer(t *testing.T, nodes []string) string {
	listener := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	var running sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	running.Go(func() {
		for turn := 0; ; turn++ {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { forward(client, nodes, turn) })
		}
	})
	return listener.Addr().String()
}

func forward(client net.Conn, nodes []string, turn int) {
	defer client.Close()
	for i := range nodes {
		node, err := net.Dial("tcp", nodes[(turn+i)%len(nodes)])
		if err != nil {
			continue
		}
		var both sync.WaitGroup
		both.Go(func() { io.Copy(node, client); node.Close() })
		both.Go(func() { io.Copy(client, node); client.Close() })
		both.Wait()
		return
	}
}
