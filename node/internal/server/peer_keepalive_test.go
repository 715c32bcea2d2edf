package server

import (
	"io"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// A node that loses power does not close its connections. The other nodes must close them, so that the sessions of that node's workers end.
func TestConnectionOfASilentNodeIsClosed(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		l, server := bufconn.Listen(1<<16), grpc.NewServer(peerOptions(wire.DefaultLimits(), 0)...)
		go server.Serve(l)
		defer server.Stop()
		conn, err := l.Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		io.WriteString(conn, http2.ClientPreface)
		http2.NewFramer(conn, nil).WriteSettings()
		conn.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, conn); err != nil {
			t.Errorf("the connection is still open: %v", err)
		}
	})
}
