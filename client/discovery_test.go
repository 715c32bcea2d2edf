package client

import (
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestFirstUseStartsDiscovery(t *testing.T) {
	for name, use := range map[string]func(*scriptedClient){
		"publish":     func(s *scriptedClient) { s.publish("r") },
		"call":        func(s *scriptedClient) { go s.Call(s.t.Context(), &Packet{RepoID: "r"}, "g") },
		"work":        func(s *scriptedClient) { go s.Work(s.t.Context(), "g", succeed) },
		"failed node": func(s *scriptedClient) { s.failOver(s.connSets[0], 0, &Error{Code: CodeUnavailable}) },
	} {
		withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
			s.describe.Store(true)
			use(s)
			testkit.Equal(t, name, slices.ContainsFunc(s.calls.take(), func(r *scriptedRPC) bool { return r.method.Name() == "DescribeCluster" }), true)
		})
	}
}

func TestDiscoveryLeavesOnlyANodeThatFails(t *testing.T) {
	withScript(t, "a:1,b:1", func(t *testing.T, s *scriptedClient) {
		s.describe.Store(true)
		s.startDiscovery()
		s.next("a:1", 0) // it never answers
		s.next("b:1", 6*time.Second).send(``)
		go s.Groups(t.Context())
		s.next("b:1", 0)
	})
}

func TestEveryConnectionSetLearnsOfNewNodes(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		s.describe.Store(true)
		s.startDiscovery()
		s.next("a:1", 0).send(`nodes{state:"down" addresses{grpc:"e:1"}} nodes{addresses{grpc:"c:1"}} nodes{addresses{grpc:"d:"}}`)
		s.mergeRoutes(&waystationv1.Routes{Nodes: []*waystationv1.RouteNode{{Id: "b", Grpc: "b:1"}}}, true)
		for _, cs := range s.connSets {
			testkit.Equal(t, "targets", cs.knownTargets(), []string{"a:1", "c:1", "b:1"})
		}
		s.mergeRoutes(&waystationv1.Routes{Nodes: []*waystationv1.RouteNode{{Id: "f", Grpc: "f:1"}, {Id: "g", Grpc: "g:1"}}}, true)
		testkit.Equal(t, "targets after two more nodes", len(s.connSets[2].knownTargets()), 5)
	}, WithConnections(3))
}

// All clients of a node that fails would otherwise ask the others at the same moment.
func TestDiscoveryAfterAFailedNodeIsSpreadOverASecond(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := offlineClient(t, "a:1")
		c.discovering.Store(true)
		var waits []time.Duration
		for range 200 {
			c.failOver(c.connSets[0], 0, &Error{Code: CodeUnavailable})
			begin, next := time.Now(), cadence.Backoff{Min: discoveryInterval, Max: discoveryInterval}
			testkit.Equal(t, "continues, and the next wait", testkit.Values(c.waitForDiscovery(&next), next.Next()), testkit.Values(true, time.Second))
			waits = append(waits, time.Since(begin))
		}
		least, most := slices.Min(waits), slices.Max(waits)
		if least < time.Second/2 || most > 3*time.Second/2 || most-least < time.Second/2 {
			t.Errorf("waits of %v to %v", least, most)
		}
	})
}
