package server

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/messages/wire"
	"github.com/waystation/waystation/node/api"
)

func TestDrainWaitsForCallsAndThenAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, begin := &front{logger: noLog()}, time.Now()
		call := func(service any, d time.Duration) {
			err := f.recoverStream(service, nil, &grpc.StreamServerInfo{}, func(any, grpc.ServerStream) error { time.Sleep(d); panic("defect") })
			equal(t, "stream that panics", status.Code(err), codes.Internal)
		}
		var calls sync.WaitGroup
		calls.Go(func() { call(&api.GRPC{}, 3*time.Second) })
		calls.Go(func() { call("health", time.Hour) })
		for _, limit := range []time.Duration{time.Second, time.Minute} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			equal(t, fmt.Sprint("quiet within ", limit), f.quiet(ctx, nil), limit == time.Minute)
			cancel()
		}
		if took := time.Since(begin); took < 3150*time.Millisecond || took > 3250*time.Millisecond {
			t.Errorf("quiet after %v", took)
		}
		calls.Wait()
		_, err := f.recoverUnary(t.Context(), nil, &grpc.UnaryServerInfo{}, func(context.Context, any) (any, error) { panic("defect") })
		equal(t, "call that panics", status.Code(err), codes.Internal)
	})
}

func TestFailedPortsAreReported(t *testing.T) {
	l, err := listenTCP("127.0.0.1:0")
	must(t, err)
	must(t, l.Close())
	f := newFront(wire.DefaultLimits(), mib, mib, noLog())
	defer f.cut()
	f.openHTTP(l, http.NotFoundHandler())
	f.open(l, &api.GRPC{}, http.NotFoundHandler())
	f.done.Wait()
	f.calls = nil
	equal(t, "failures", len(f.failed), 2)
}

func TestEndedCallsReturnTheirBytes(t *testing.T) {
	for name, x := range map[string]struct {
		begun bool
		code  codes.Code
		left  int64
	}{
		"done":              {true, codes.OK, 3 * mib},
		"refused":           {true, codes.InvalidArgument, 3 * mib},
		"canceled":          {true, codes.Canceled, 2 * mib},
		"timed out":         {true, codes.DeadlineExceeded, 2 * mib},
		"without a message": {false, codes.Internal, 2 * mib},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, h := &arrival{all: testArrivals(mib, 1)}, arrivalStats{}
			conn := h.TagConn(t.Context(), &stats.ConnTagInfo{RemoteAddr: arrivalAddr{of: a}})
			call, other := h.TagRPC(conn, nil), h.TagRPC(conn, nil)
			h.HandleRPC(call, &stats.Begin{})
			h.HandleRPC(other, &stats.Begin{})
			a.came(3 * mib)
			a.queue()
			if x.begun {
				a.came(200 + framing)
				h.HandleRPC(call, &stats.InPayload{WireLength: 100})
			}
			h.HandleRPC(call, &stats.End{Error: status.Error(x.code, "")})
			equal(t, name+": held, turn", []any{a.all.held.Load(), a.turn.Load().Lasts()}, []any{x.left - smallArrival, x.left == 3*mib})
			h.HandleRPC(other, &stats.End{})
			equal(t, "after the last call", []any{a.all.held.Load(), a.turn.Load().Lasts()}, []any{int64(0), false})
			a.came(mib + smallArrival)
			equal(t, "crowded at the limit", a.crowded(), false)
			a.came(chatter)
			equal(t, "crowded beyond the limit", a.crowded(), true)
			a.over(true)
			a.over(false)
			a.came(mib)
			equal(t, "held by a closed connection", a.all.held.Load(), 0)
		})
	}
}

func TestConnectionWithATurnMayFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := testArrivals(mib, 1)
		all.most = 4 * mib
		a, b, small := &arrival{all: all}, &arrival{all: all}, &arrival{all: all}
		b.queue()
		defer b.over(true)
		equal(t, "go on", []bool{a.came(3 * mib), b.came(4 * mib), small.came(smallArrival - 1), a.came(chatter), b.came(chatter)}, []bool{true, true, true, false, false})
	})
}

func TestClosedConnectionReturnsItsPlaceAndBytes(t *testing.T) {
	l, err := listenTCP("127.0.0.1:0")
	must(t, err)
	c, all := newCrowd(l, 1, 1), testArrivals(1<<40, 1)
	p := &ports{grpc: c}
	defer p.close()
	p.count(all)
	all.most = mib
	for i := range 2 {
		client, err := net.Dial("tcp", l.Addr().String())
		must(t, err)
		defer client.Close()
		conn, err := c.Accept()
		must(t, err)
		g, late := conn.(*guest), time.Now().Add(time.Hour)
		defer func() {
			g.Close()
			g.Close()
			equal(t, "open, holds bytes", []any{c.open.Load(), all.held.Load() > 0}, []any{int64(i), i > 0})
		}()
		equal(t, "deadlines kept", []bool{g.soonest(late).Equal(late), g.soonest(time.Time{}).IsZero(), g.soonest(time.Unix(1, 0)).Unix() == 1}, []bool{i == 0, i == 0, true})
		equal(t, "refused", c.refused.Load(), int64(i))
		g.came(2 * mib)
		must(t, errorOf(client.Write([]byte{1})))
		equal(t, "read beyond the limit", errorOf(g.Read(make([]byte, 1))), errCrammed)
	}
}
