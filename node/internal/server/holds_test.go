package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const holdForADay = `"outcome":"retry","hold_group":true,"retry_after_ms":86400000`

// resume resumes the group "g", and returns the field "resumed" of the answer.
func (f *fixture) resume() string { return fmt.Sprint(f.postOK("/v1/groups/g/resume", "")["resumed"]) }

// leaseAll pulls from the group "g" until a pull is empty, and returns the number of packets. It settles none of them.
func (f *fixture) leaseAll() (n int) {
	for {
		list, _ := f.postOK("/v1/groups/g/pull", `{"wait_ms":2000}`)["deliveries"].([]any)
		if n += len(list); len(list) == 0 {
			return n
		}
	}
}

func TestResumeEndsAHoldEverywhere(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f, c := nodes[0], team{fixture: nodes[1]}
		f.postOK("/v1/groups", `{"name":"g"}`)
		f.sendCosts(1, 1, f.spreadRepos(2)...)
		for _, paused := range []bool{false, true} {
			if c.attempt("g", holdForADay); paused {
				f.postOK("/v1/groups/g/pause", "")
			}
			advance(time.Second)
			testkit.Equal(t, "packets during the hold", f.leaseAll(), 0)
			testkit.Equal(t, "answer", nodes[2].resume(), fmt.Sprintf("map[hold_ended:true pause_ended:%t]", paused))
		}
		testkit.Equal(t, "packets, with those that held the group", f.leaseAll(), 6)
		testkit.Equal(t, "answer to a repetition", f.resume(), "map[hold_ended:false pause_ended:false]")
	})
}

func TestFindingKeepsNamingTheHoldOrLimit(t *testing.T) {
	for _, x := range []struct{ settings, settlement, kind, command string }{
		{`"rate_limit":0`, holdForADay, "group_held", "group resume g"},
		{`"rate_limit":1,"rate_period":"1h"`, `"outcome":"done"`, "group_behind", "group set g --rate-limit 2/h"},
		{`"max_in_flight":1`, "", "group_behind", "group set g --max-in-flight 2"},
	} {
		withTimedFixture(t, func(t *testing.T, f *fixture) {
			c := team{fixture: f}
			f.postOK("/v1/groups", `{"name":"g","lease":"1h",`+x.settings+`}`)
			c.send("oldest", 1)
			c.attempt("g", x.settlement)
			advance(time.Second)
			c.send("other", 1)
			new(provider).serve(f, takes(0))
			advance(310 * time.Second)
			var got struct {
				Findings []struct{ Kind, Severity, Command, Remedy string }
			}
			c.do("GET /v1/findings", "", &got)
			if l := got.Findings; len(l) != 1 || l[0].Kind != x.kind || l[0].Severity != "warning" || l[0].Command != x.command || strings.Contains(l[0].Remedy, "Add workers") {
				t.Errorf("with %s: %+v", x.settings, l)
			}
		})
	}
}

// workOnce runs a worker for one packet. The handler may stop the worker.
func (f *fixture) workOnce(handle func(stop func()) error) {
	c := testkit.Must(client.Dial(f.ctx, f.cfg.Listen, client.WithDialer(func(ctx context.Context, target string) (net.Conn, error) {
		return f.run.hooks.Network.Dial(ctx, "tcp", target)
	})))
	defer c.Close()
	ctx, stop := context.WithTimeout(f.ctx, 10*time.Second)
	defer stop()
	testkit.NoError(f.t, c.Work(ctx, "g", func(context.Context, *client.Delivery) error {
		<-time.After(100 * time.Millisecond)
		return handle(stop)
	}, client.WithMaxPackets(1), client.WithConcurrency(3)))
}

// drainWithAPacket opens a work stream, and drains it after the first delivery.
func (f *fixture) drainWithAPacket(reportsStarted bool) {
	s := testkit.Must(f.rpc.Work(f.ctx))
	testkit.NoError(f.t, s.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "g", Credit: 1, ReportsStarted: reportsStarted}}))
	for delivered := 0; delivered == 0; {
		delivered = len(testkit.Must(s.Recv()).GetDeliveries())
	}
	testkit.NoError(f.t, s.Send(&waystationv1.WorkRequest{Drain: true}))
	err := s.CloseSend()
	for err == nil {
		_, err = s.Recv()
	}
	testkit.Equal(f.t, "end of the stream", err, io.EOF)
}

func TestOnlyStartedPacketsUseALimit(t *testing.T) {
	settle := func(fields string) func(*fixture) { return func(f *fixture) { team{fixture: f}.attempt("g", fields) } }
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		for name, x := range map[string]struct {
			work func(*fixture)
			uses int
		}{
			"one of three":      {func(f *fixture) { f.workOnce(func(func()) error { return nil }) }, 1},
			"interrupted":       {func(f *fixture) { f.workOnce(func(stop func()) error { stop(); return context.Canceled }) }, 1},
			"drained":           {func(f *fixture) { f.drainWithAPacket(true) }, 0},
			"an older client":   {func(f *fixture) { f.drainWithAPacket(false) }, 1},
			"released":          {settle(`"outcome":"release"`), 0},
			"started, released": {settle(`"outcome":"release","started":true`), 1},
			"put off":           {settle(`"outcome":"retry","uncharged":true,"started":false`), 0},
			"failed":            {settle(`"outcome":"retry","uncharged":true`), 1},
		} {
			f := nodes[0]
			f.postOK("/v1/groups", `{"name":"g","start":"latest","rate_limit":"10/h","budget":"100/h"}`) // a burst has 6 packets
			advance(time.Second)                                                                         // wait until all nodes know the new group, so that no worker is asked to reconnect
			f.sendCosts(10, 1, f.spreadRepos(4)...)
			for _, entry := range nodes {
				x.work(entry)
			}
			testkit.Equal(t, name+": the rest of the limit", f.leaseAll(), 6-3*x.uses)
			team{fixture: f}.do("DELETE /v1/groups/g", "", nil)
		}
	})
}
