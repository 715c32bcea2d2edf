package transport

import (
	"net"
	"testing"
	"testing/synctest"
)

func TestLaneIsFreeAfterABreakDuringTheHello(t *testing.T) {
	for _, kind := range []ConnKind{ConnRaft, ConnSnapshot} {
		inBubble(t, func(t *testing.T, w *testNetwork) {
			n := w.piped(1, nil)
			h := n.helloFrom(2)
			h.Kind = kind
			greet := func() net.Conn {
				c, err := n.cfg.Dial(t.Context(), "", "pipe1")
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = c.Close() })
				if err := writeBlock(c, magic[:], h.append(nil)); err != nil {
					t.Fatal(err)
				}
				return c
			}
			_ = greet().Close() // before the answer is read
			synctest.Wait()
			b, err := readBlock(greet())
			if err != nil {
				t.Fatal(err)
			}
			if _, refused, err := parseHelloReply(b); refused != nil || err != nil {
				t.Errorf("%s kind: refusal %v, error %v", kind, refused, err)
			}
		})
	}
}
