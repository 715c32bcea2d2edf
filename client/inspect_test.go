package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const fullPacketText = `packet{repo_id:"r" content:"123456789" metadata{key:"k" value:"v"} packet_id:"id" priority:LOW content_encoding:GZIP
	kind:"kind" time_to_live{seconds:9} deliver_after{seconds:8} created_at{seconds:7} traceparent:"trace" content_crc32c:0xe3069283 cost:8 origin:"c/2" root:"c/1"
	id_window{seconds:6} forget_idle:true first_wins:true}`

func fullPacket() *Packet {
	return &Packet{"r", []byte("123456789"), map[string]string{"k": "v"}, "id", PriorityLow, EncodingGzip, "kind", 9 * time.Second, 8 * time.Second, 0, time.Time{}, "", unix(7), "trace", 8, false, false, 6 * time.Second, true, true, "c/2", "c/1"}
}

// plainPacket is fullPacket without the fields for which a client first asks for the cluster's feature level.
func plainPacket() *Packet {
	p := fullPacket()
	p.IDWindow, p.ForgetIdle = 0, false
	return p
}

// The expected structs have no field names: a new field does not compile until it is tested here.
func TestUnaryCallsKeepEveryField(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		s.describe.Store(true)
		ctx := t.Context()
		check := func(call func() []any, method, request, response string, want ...any) {
			t.Helper()
			out := background(call)
			r := s.next("a:1", 0).expect(request)
			testkit.Equal(t, "method", string(r.method.Name()), method)
			r.send(response)
			out.expect(t, method, append(want, nil)...)
			out = background(call)
			s.next("a:1", 0).end(codes.NotFound)
			testkit.Equal(t, "refusal", ErrorCode(lastError(out)), CodeNotFound)
		}
		storedText := `{` + strings.Replace(fullPacketText, "{", "{depth:5 ", 1) + ` sequence:3 accepted_at{seconds:4}}`
		packet := StoredPacket{*fullPacket(), 3, unix(4), 5}
		check(func() []any { return testkit.Values(s.Lookup(ctx, "r", 3)) }, "LookupPacket", `repo_id:"r" sequence:3`,
			`packet`+storedText+` sequence:3 groups{group:"g" state:"dead" attempts:2 reason:"why" last_error:"e" result:"x" superseded_by:6} unordered_repo_id:"u"`,
			&PacketInfo{&packet, 3, []PacketState{{"g", "dead", 2, "why", "e", []byte("x"), 6}}, "u"})
		check(func() []any { return testkit.Values(s.LookupID(ctx, "r", "id")) }, "LookupPacket", `repo_id:"r" packet_id:"id"`, `sequence:3`, &PacketInfo{Sequence: 3})
		check(func() []any { return testkit.Values(s.ReadPackets(ctx, "r", 1, 2)) }, "ReadPackets", `repo_id:"r" from:1 limit:2`,
			`packets`+storedText+` head:5`, []StoredPacket{packet}, uint64(5))
		check(func() []any { return testkit.Values(s.Groups(ctx)) }, "ListGroups", ``, `groups{name:"g"} groups{name:"h"}`, []string{"g", "h"})
		check(func() []any { return testkit.Values(s.Repository(ctx, "r")) }, "GetRepository", `repo_id:"r"`,
			`repo_id:"r" head:1 backlog:2 backlog_bytes:3 partition:4 parked:true full:true groups{dead_letters_capped:true} groups{group:"g" cursors{high:1 normal:2 low:3}
			leased_until{seconds:4} attempts:5 lease_token:6 ready_at{seconds:7} waiting:8 blocked_by:9 worker:"w" rate:10
			status{reason:"a" text:"b" since{seconds:1} until{seconds:2} remedy:"c"} dead_letters:11 waiting_capped:true last_error:"e"}
			sends{packets:5 bytes:6 full:true refused_by:"t" refusal:"why" refused_since{seconds:7}}`,
			&RepositoryInfo{"r", 1, 2, 3, []GroupCursor{
				{DeadLettersCapped: true},
				{"g", 1, 2, 3, unix(4), 5, 6, unix(7), 8, 9, "w", 10, LaneStatus{"a", "b", unix(1), unix(2), "c"}, 11, true, false, "e"},
			}, 4, true, true, WaitingSends{5, 6, true, "t", "why", unix(7)}})
		check(func() []any { return testkit.Values(s.Unpark(ctx, "r")) }, "UnparkRepository", `repo_id:"r"`, `unparked:true`, true)
		check(func() []any { return testkit.Values(s.DrainNode(ctx, "n")) }, "DrainNode", `node:"n"`, ``)
		check(func() []any { return testkit.Values(s.RemoveNode(ctx, "n")) }, "RemoveNode", `node:"n"`, ``)
		check(func() []any { return testkit.Values(s.PreferZones(ctx, "b", "a")) }, "PreferZones", `zones:"b" zones:"a"`, `warning:"w"`, "w")
		check(func() []any { return testkit.Values(s.DrainZone(ctx, "a")) }, "DrainZone", `zone:"a"`, ``)
		check(func() []any { return testkit.Values(s.UndoDrainZone(ctx, "a")) }, "DrainZone", `zone:"a" undo:true`, ``)
		check(func() []any { return testkit.Values(s.Zones(ctx)) }, "DescribeCluster", ``,
			`preferred_zones:"p" zone_survival{survives:true reason:"r"}
			zones{name:"a" nodes:"n" voters:1 leaders:2 drained:true round_trips{zone:"b" ms:1.5} loss_survived:true loss_effect:"e"}`,
			&ZonesInfo{[]ZoneInfo{{"a", []string{"n"}, 1, 2, true, map[string]time.Duration{"b": 1500 * time.Microsecond}, true, "e"}}, []string{"p"}, true, "r"})
		check(func() []any { return testkit.Values(s.Cluster(ctx)) }, "DescribeCluster", ``,
			`cluster_id:"x" name:"y" hash_seed:9 partitions{id:1 leader:"a" voters:"b" learners:"c" applied:2 durable_copies:3}
			nodes{id:"a" name:"b" state:"c" addresses{grpc:"d" http:"e" gossip:"f" peer:"g"} version:"h" zone:"i" leaders:1 replicas:2}
			events{at{seconds:1} name:"a" node:"b" cause:"c" count:2}`,
			&ClusterInfo{"x", "y", []NodeInfo{{"a", "b", "c", "d", "e", "f", "g", "h", "i", 1, 2}}, []PartitionInfo{{1, "a", []string{"b"}, []string{"c"}, 2, 3}}, 9, []ClusterEvent{{unix(1), "a", "b", "c", 2}}})
		check(func() []any { return testkit.Values(s.Workers(ctx, "g")) }, "ListWorkers", `group:"g" limit:1000`,
			`unanswered:"u" workers{group:"g" name:"a" id:"b" version:"c" weight:1 variant:"d" metadata{key:"k" value:"v"} node:"e"
			since{seconds:2} last_heard{seconds:3} healthy:true held:4 done:5 failed:6 rate:7}`,
			[]WorkerInfo{{"g", "a", "b", "c", 1, "d", packet.Metadata, "e", unix(2), unix(3), true, 4, 5, 6, 7, ""}}, []string{"u"})

		q := DeadLetterQuery{"g", "r", 1, "why", unix(2), unix(3), 4, "from", false}
		const query = `group:"g" repo_id:"r" reason:"why" since{seconds:2} until{seconds:3} limit:4 cursor:"from"`
		check(func() []any { return testkit.Values(s.DeadLetters(ctx, q)) }, "ListDeadLetters", query,
			`cursor:"next" dead{repo_id:"r" packet_id:"id" sequence:1 reason:"why" attempts:2 last_error:"e" at{seconds:3}
			failures{at{seconds:4} error:"f" silent:true worker:"a" worker_version:"b"} redrive_of:5 first_sequence:6 key_scope:7 worker:"c" worker_version:"d"}`,
			[]DeadLetter{{"r", "id", 1, "why", 2, "e", unix(3), []Failure{{unix(4), "f", true, "a", "b"}}, 5, 6, 7, "c", "d"}}, "next")
		check(func() []any { return testkit.Values(s.DeadLetters(ctx, DeadLetterQuery{Limit: -1})) }, "ListDeadLetters", ``, ``, []DeadLetter{}, "")
		check(func() []any { return testkit.Values(s.RedriveDeadLetters(ctx, q, 5)) }, "RedriveDeadLetters", query+` sequence:1 rate:5`, `redriven:6 cursor:"next"`, uint64(6), "next")
		check(func() []any { return testkit.Values(s.DiscardDeadLetters(ctx, q)) }, "DiscardDeadLetters", query+` sequence:1`, `discarded:6 cursor:"next"`, uint64(6), "next")

		check(func() []any { return testkit.Values(s.Result(ctx, "r", 1, "g")) }, "GetResult", `repo_id:"r" sequence:1 group:"g"`,
			`result{repo_id:"r" sequence:1 group:"g" state:"dead" result:"x" expires_at{seconds:2} reason:"why" attempts:3 last_error:"e" superseded_by:4}`,
			&PacketResult{"r", 1, "", "g", ResultDead, []byte("x"), false, true, unix(2), "why", 3, "e", 4})
		check(func() []any { return testkit.Values(s.ResultID(ctx, "r", "1", "g")) }, "GetResult", `repo_id:"r" packet_id:"1" group:"g"`,
			`result{result:""}`, &PacketResult{Value: []byte{}, Kept: true})
		check(func() []any { return testkit.Values(s.ResultOf(ctx, "r", "1", "g")) }, "GetResult", `repo_id:"r" packet_id:"1" group:"g" or_sequence:true`, `result{}`, &PacketResult{})
	})
}

func TestWorkersAreListedByPages(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		out := background(func() []any { return testkit.Values(s.Workers(t.Context(), "")) })
		s.next("a:1", 0).send(`workers{name:"x"} cursor:"next"`)
		s.next("a:1", 0).expect(`limit:1000 cursor:"next"`).send(`workers{name:"y"}`)
		out.expect(t, "workers", []WorkerInfo{{Name: "x"}, {Name: "y"}}, []string(nil), nil)
	})
}

func TestUnaryCallTriesEachNodeThreeTimes(t *testing.T) {
	withScript(t, " a:1,, b:1", func(t *testing.T, s *scriptedClient) {
		groups := func() []any { return testkit.Values(s.Groups(t.Context())) }
		out := background(groups)
		for i, ms := range []int64{0, 300, 300, 400, 800, 1600} {
			s.next([]string{"a:1", "b:1"}[i%2], millis(ms)).refuse(300 * time.Millisecond)
		}
		testkit.Equal(t, "code", ErrorCode(lastError(out)), CodeUnavailable)
		out = background(groups)
		s.Close()
		testkit.Equal(t, "closed during a call", errors.Is(lastError(out), ErrClosed), true)
		testkit.Equal(t, "closed before", testkit.Values(s.WaitReady(t.Context()), s.Work(t.Context(), "g", nil)), testkit.Values(ErrClosed, ErrClosed))
	})
}

func TestUnaryCallRetriesUntilItsDeadline(t *testing.T) {
	withScript(t, "nowhere:1", func(t *testing.T, s *scriptedClient) {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second+50*time.Millisecond)
		defer cancel()
		_, err := s.Groups(ctx)
		testkit.Equal(t, "error", testkit.Values(ctx.Err(), errors.Is(err, context.DeadlineExceeded), ErrorCode(err)), testkit.Values(context.DeadlineExceeded, true, CodeUnavailable))
	})
}

func TestCallPublishesOnceAndWaits(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		ctx := within(t)
		out := background(func() []any { return testkit.Values(s.Call(ctx, fullPacket(), "g")) })
		for range 2 { // an answer resets the back-off
			for _, ms := range []int64{0, 100, 200} {
				s.next("a:1", millis(ms)).end(codes.Unknown)
			}
			r := s.next("a:1", 100*time.Millisecond)
			if r.method.Name() == "Call" {
				r.expect(fullPacketText + ` group:"g" wait_ms:20000`).send(`receipt{packet_id:"id" content_differs:true} result{sequence:3 state:"pending"}`)
				continue
			}
			elapse(19200 * time.Millisecond)
			r.send(`result{sequence:4 state:"pending"}`)
		}
		s.next("a:1", 0).expect(`repo_id:"r" group:"g" sequence:4 wait_ms:9000 empty:true`).
			send(`result{repo_id:"r" group:"g" sequence:4 state:"dead" reason:"why" last_error:"e"}`)
		var dead *DeadError
		if err := lastError(out); !errors.As(err, &dead) {
			t.Fatal(err)
		}
		testkit.Equal(t, "dead letter", testkit.Values(dead.PacketID, dead.ContentDiffers, dead.Error()), testkit.Values("id", true, "packet 4 of r is a dead letter of g: why: e"))

		out = background(func() []any { return testkit.Values(s.Call(t.Context(), &Packet{RepoID: "r"}, "g")) })
		r := s.next("a:1", 0)
		first := r.received().(*waystationv1.CallRequest)
		testkit.Equal(t, "the packet gets an id", first.GetPacket().GetPacketId() != "", true)
		r.end(codes.Unknown)
		s.next("a:1", 100*time.Millisecond).expect(prototext.Format(first)).end(codes.NotFound)
		testkit.Equal(t, "code", ErrorCode(lastError(out)), CodeNotFound)
	})
}

func TestDiscoverySchedule(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		s.describe.Store(true)
		s.startDiscovery()
		s.startDiscovery()
		s.next("a:1", 0).send(`nodes{addresses{grpc:"a:1"}} nodes{addresses{grpc:"b:1"}} nodes{state:"down" addresses{grpc:"c:1"}}
			nodes{addresses{grpc:":1"}} nodes{addresses{grpc:"[::]:1"}} nodes{addresses{grpc:"d:0"}} nodes{}`)
		l := s.connSets[0]
		testkit.Equal(t, "targets", l.knownTargets(), []string{"a:1", "b:1"})
		s.next("a:1", 15*time.Second).end(codes.Unavailable)
		for _, wait := range []int64{1000, 2000, 4000, 8000, 15_000} {
			s.failOver(l, 0, &Error{Code: CodeUnavailable, RetryAfter: 1}) // a refusal is not a node failure, and the set has already moved on
			s.failOver(l, 0, &Error{Code: CodeResourceExhausted})
			s.next("b:1", millis(wait)).send(``)
		}
		s.failOver(l, 1, &Error{Code: CodeUnavailable})
		elapse(1500 * time.Millisecond)
		s.next("a:1", 0).send(``)
		for i := range 100 {
			l.addTarget(fmt.Sprint("n:", i))
		}
		testkit.Equal(t, "targets", len(l.knownTargets()), 64)
	})
}

func TestNamesAreResolvedOnce(t *testing.T) {
	const sent, kept = "o\u0308", "\u00f6"
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		resolve := func(name string) (*recorder[any], *scriptedRPC) {
			out := background(func() []any { return testkit.Values(s.ResolveRepository(t.Context(), name)) })
			return out, s.next("a:1", 0).expect(`repo_id:"` + name + `"`)
		}
		out, r := resolve(sent)
		r.end(codes.InvalidArgument)
		testkit.Equal(t, "code", ErrorCode(lastError(out)), CodeInvalidArgument)
		out, late := resolve(sent)
		_, r = resolve(sent)
		r.send(`repo_id:"` + kept + `"`)
		late.send(`repo_id:"other"`)
		out.expect(t, "the first answer counts", kept, nil)

		out = background(func() []any {
			return testkit.Values(s.PublishBatch(t.Context(), []*Packet{{RepoID: sent}, {RepoID: kept}}))
		})
		testkit.Equal(t, "without a callback", s.PublishAsync(t.Context(), &Packet{RepoID: sent}, nil), nil)
		r = s.next("a:1", 0).packets(kept+" 1.1", kept+" 1.2", kept+" 1.3")
		r.send(`results{receipt{packet_id:"id" sequence:5 duplicate:true content_differs:true dead_group:"g" dead_sequence:4 withdrawn:"purged"}}`, receiptFor(1), receiptFor(2))
		out.expect(t, "receipts", []Receipt{{sent, "id", 5, true, true, "g", 4, "purged"}, {RepoID: kept, Sequence: 1}}, nil)
	})
}

func TestAnswersKeepEveryElementOfTheirLists(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		s.describe.Store(true)
		ctx := t.Context()
		check := func(call func() []any, response string, want ...any) {
			t.Helper()
			out := background(call)
			s.next("a:1", 0).send(response)
			out.expect(t, response, append(want, nil)...)
		}
		check(func() []any { return testkit.Values(s.Cluster(ctx)) }, `nodes{id:"a"} nodes{id:"b"} partitions{id:1} partitions{id:2} events{name:"x"} events{name:"y"}`,
			&ClusterInfo{Nodes: []NodeInfo{{ID: "a"}, {ID: "b"}}, Partitions: []PartitionInfo{{ID: 1}, {ID: 2}}, Events: []ClusterEvent{{Name: "x"}, {Name: "y"}}})
		check(func() []any { return testkit.Values(s.Lookup(ctx, "r", 1)) }, `groups{group:"g" reason:"x"} groups{group:"h"}`,
			&PacketInfo{Groups: []PacketState{{Group: "g", Reason: "x"}, {Group: "h"}}})
		check(func() []any { return testkit.Values(s.ReadPackets(ctx, "r", 0, 0)) }, `packets{sequence:1} packets{sequence:2}`,
			[]StoredPacket{{Sequence: 1}, {Sequence: 2}}, uint64(0))
		check(func() []any { return testkit.Values(s.Repository(ctx, "r")) }, `parked:true`, &RepositoryInfo{Parked: true})
		check(func() []any { return testkit.Values(s.Unpark(ctx, "r")) }, ``, false)
		check(func() []any { return testkit.Values(s.Workers(ctx, "")) }, `workers{name:"x"} workers{name:"y"}`, []WorkerInfo{{Name: "x"}, {Name: "y"}}, []string(nil))
		check(func() []any { return testkit.Values(s.DeadLetters(ctx, DeadLetterQuery{})) }, `dead{failures{error:"x"} failures{error:"y"}} dead{failures{error:"z"}}`,
			[]DeadLetter{{Failures: []Failure{{Error: "x"}, {Error: "y"}}}, {Failures: []Failure{{Error: "z"}}}}, "")
		s.Close()
		wasParked, _ := s.Unpark(ctx, "r")
		testkit.Equal(t, "unparked by a failed call", wasParked, false)
	})
}
