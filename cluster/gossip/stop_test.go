package gossip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/waystation/waystation/internal/bubble"
)

// memoryPort is a Port without sockets. Like a real one, it cannot shut down until its last packet is taken.
type memoryPort struct {
	Port
	packets chan *memberlist.Packet
	streams chan net.Conn
}

func (p memoryPort) PacketCh() <-chan *memberlist.Packet { return p.packets }
func (p memoryPort) StreamCh() <-chan net.Conn           { return p.streams }
func (p memoryPort) GetAutoBindPort() int                { return 1 }

func (p memoryPort) Shutdown() error {
	p.packets <- &memberlist.Packet{Buf: []byte{0}}
	return nil
}

func inMemory() (Config, memoryPort) {
	c, p := validConfig(), memoryPort{packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	c.Listen = func(netip.AddrPort) (Port, error) { return p, nil }
	c.Dial = func(context.Context, string, string) (net.Conn, error) { conn, _ := net.Pipe(); return conn, nil }
	return c, p
}

func TestEveryStopWaitsForAllGoroutines(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := inMemory()
		failing := c
		failing.Listen = func(netip.AddrPort) (Port, error) { return nil, os.ErrPermission }
		_, err := Start(failing)
		equal(t, "failed start", "true", errors.Is(err, os.ErrPermission))
		for i := range 3 { // each start needs the metrics of the previous one to be unregistered
			g, err := Start(c)
			if err != nil {
				t.Fatal(err)
			}
			resume, stopped := make(chan struct{}), make(chan error, 2)
			[]func(func()){g.tasks.Go, g.leaving.Go, g.transport.tasks.Go}[i](func() { <-resume })
			for range 2 {
				go func() { stopped <- g.Stop() }()
			}
			synctest.Wait()
			equal(t, "early returns", "0", len(stopped))
			close(resume)
			equal(t, "stops", "<nil> <nil>", <-stopped, <-stopped)
			equal(t, "updates after Stop", "<nil> <nil>", g.UpdateMeta(c.Meta), g.UpdateMeta(c.Meta))
		}
	})
}

func TestTransportShutsDownWithoutMemberlist(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, port := inMemory()
		tr, err := newTransport(c, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		tr.start(nil)
		here, there := net.Pipe()
		port.streams <- there
		here.Write([]byte{helloMagic[0] ^ 1})
		synctest.Wait()
		equal(t, "shutdowns", "<nil> <nil>", tr.Shutdown(), tr.Shutdown())
		_, err = here.Read(make([]byte, 1))
		equal(t, "the stream that nobody took", "EOF 0", err, tr.inbound)
		_, err = tr.DialTimeout("pipe", time.Second)
		equal(t, "a dial is refused", "true", errors.Is(err, ErrStopped))
	})
}
