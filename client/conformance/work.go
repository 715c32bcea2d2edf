package conformance

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/waystation/waystation/messages/waystation/v1"
)

// workStream is a worker's stream over gRPC or HTTP. The cluster's lock guards it.
type workStream struct {
	cluster *cluster
	number  int // streams are numbered from 1
	at      *node
	lease   time.Duration // the lease duration of the last delivery
	out     chan message
	ended   error // why the out channel was closed: io.EOF, errBroken or errDeleted
}

// message is a response that waits for its transport.
type message struct {
	*pb.WorkResponse
	compression string // how its packets are compressed: one of the constants in compress.go, or empty
}

// maxResponses is the size of a stream's response buffer, far more than any script needs. The stream breaks if the buffer overflows.
const maxResponses = 1024

func (c *cluster) openStream(at *node, first *pb.WorkRequest, compresses bool) *workStream {
	c.mu.Lock()
	worker := first.GetOpen().GetWorker()
	if worker == "" || !slices.Contains(c.workers, worker) {
		c.workers = append(c.workers, worker)
	}
	moved := len(c.streams) > 0 && c.streams[len(c.streams)-1].at != at
	s := &workStream{cluster: c, number: len(c.streams) + 1, at: at, lease: time.Minute, out: make(chan message, maxResponses)}
	c.streams = append(c.streams, s)
	s.send(&pb.WorkResponse{Ready: true})
	c.events.add("open stream=%d workers=%d moved=%t node=%d reports_started=%t growing_leases=%t ranges=%t compression=%t carries_state=%t",
		s.number, len(c.workers), moved, at.number, first.GetOpen().GetReportsStarted(), first.GetOpen().GetLargeLeases() && first.GetOpen().GetGrowingLeases(),
		first.GetOpen().GetRanges(), compresses, first.GetOpen().GetCarriesState())
	c.mu.Unlock()
	s.receive(first)
	return s
}

func (c *cluster) stream(number int) *workStream {
	c.mu.Lock()
	defer c.mu.Unlock()
	if number < 1 || number > len(c.streams) {
		return nil
	}
	return c.streams[number-1]
}

// receive answers a request. A nil request means that the client has closed its side of the stream. It returns false if the stream had already ended.
func (s *workStream) receive(request *pb.WorkRequest) bool {
	c := s.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.ended != nil {
		return false
	}
	if request == nil {
		c.events.add("close stream=%d", s.number)
		s.end(io.EOF)
	}
	for _, st := range request.GetSettlements() {
		s.settle(st)
	}
	for _, lease := range request.GetRenewals() {
		r := c.observe("renew %s token=%d stream=%d node=%d", lease.GetRepoId(), lease.GetLeaseToken(), s.number, s.at.number)
		result := &pb.RenewResult{RepoId: lease.GetRepoId(), LeaseToken: lease.GetLeaseToken(), Error: r.refusal}
		if r.refusal == nil {
			result.LeaseExpiresAt = timestamppb.New(time.Now().Add(s.lease))
		}
		s.answer(r, &pb.WorkResponse{Renewals: []*pb.RenewResult{result}})
	}
	for _, lease := range request.GetReturns() {
		c.events.add("return %s", lease.GetRepoId()) // this is a client bug, because these nodes never mark a lease as returnable
	}
	if request.GetDrain() {
		c.events.add("drain stream=%d", s.number)
	}
	return true
}

// settle reports an event for each packet of a settlement. A range gets one answer, by the rule for its first packet.
func (s *workStream) settle(st *pb.Settlement) {
	c, count := s.cluster, max(st.GetCount(), 1)
	state := "kept"
	if st.State != nil {
		state = string(st.GetState())
	}
	var first rule
	for i := range uint64(count) {
		r := c.observe("settle %s %s token=%d stream=%d count=%d result=%s error=%s retry_after_ms=%d uncharged=%t hold_group=%t hold_tenant=%t started=%t unstarted=%t "+
			"state=%s with_following=%t next=%d",
			c.nameOf(st.GetRepoId(), st.GetSequence()+i), st.GetOutcome(), st.GetLeaseToken(), s.number, count, st.GetResult(), st.GetError(), st.GetRetryAfterMs(),
			st.GetUncharged(), st.GetHoldGroup(), st.GetHoldTenant(), st.GetStarted(), st.Started != nil && !st.GetStarted(), state, st.GetWithFollowing(), len(st.GetNext()))
		if i == 0 {
			first = r
		}
	}
	result := &pb.SettlementResult{RepoId: st.GetRepoId(), Sequence: st.GetSequence(), Count: st.GetCount(), Error: first.refusal}
	s.answer(first, &pb.WorkResponse{Settlements: []*pb.SettlementResult{result}})
}

// nameOf returns the name of a stored packet. The caller holds c.mu.
func (c *cluster) nameOf(repo string, sequence uint64) string {
	if names := c.sequences[repo]; sequence-1 < uint64(len(names)) {
		return names[sequence-1]
	}
	return "unknown"
}

func (s *workStream) answer(r rule, response *pb.WorkResponse) {
	switch r.action {
	case "":
		s.send(response)
	case breakBefore, breakAfter:
		s.end(errBroken)
	}
}

// step runs a line of the script on the newest stream.
func (s *workStream) step(verb, rest string) error {
	switch verb {
	case "delivers":
		s.deliver(parseWords(rest))
	case "breaks":
		s.end(errBroken)
	case "says":
		response := new(pb.WorkResponse)
		if err := prototext.Unmarshal([]byte(rest), response); err != nil {
			return err
		}
		if response.GetDraining() {
			s.at.draining.Store(true)
		}
		s.send(response)
	default:
		return errors.New("unknown step")
	}
	return nil
}

// deliver sends the named packets under one lease. A packet that is not stored yet gets its repository's next sequence.
func (s *workStream) deliver(args words) {
	repo, response := args[0], &pb.WorkResponse{Ranges: args.value("ranges") == "true"}
	s.lease = time.Duration(args.number("lease_ms", 600_000)) * time.Millisecond
	expires := time.Now().Add(s.lease - time.Duration(args.number("age_ms", 0))*time.Millisecond)
	for _, name := range args[1:] {
		if strings.Contains(name, "=") {
			continue
		}
		if !slices.Contains(s.cluster.sequences[repo], name) {
			s.cluster.sequences[repo] = append(s.cluster.sequences[repo], name)
		}
		response.Deliveries = append(response.Deliveries, &pb.Delivery{
			Packet:   &pb.CodePacket{RepoId: repo, Content: []byte(name)},
			Sequence: uint64(slices.Index(s.cluster.sequences[repo], name)) + 1, Attempt: uint32(args.number("attempt", 1)),
			LeaseToken: args.number("token", 1), LeaseMs: uint32(s.lease.Milliseconds()), Redelivered: args.value("redelivered") == "true",
			LeaseExpiresAt: timestamppb.New(expires), AcceptedAt: timestamppb.Now(), StateFollows: args.value("state") != "",
		})
	}
	first := response.Deliveries[0]
	first.StartsFirst, first.Checkpoint = args.value("starts_first") == "true", []byte(args.value("checkpoint"))
	if state := args.value("state"); first.StateFollows && state != "follows" {
		first.StateFollows, first.State = false, append([]byte{}, strings.TrimPrefix(state, "none")...)
	}
	s.sendMessage(message{response, args.value("compression")})
}

func (s *workStream) send(response *pb.WorkResponse) { s.sendMessage(message{WorkResponse: response}) }

func (s *workStream) sendMessage(m message) {
	if len(s.out) == cap(s.out) {
		s.end(errBroken)
	}
	if s.ended == nil {
		s.out <- m
	}
}

func (s *workStream) end(why error) {
	if s.ended == nil {
		s.ended = why
		close(s.out)
	}
}

// forward passes the responses to a transport until the stream ends, and returns io.EOF for a clean end.
func (s *workStream) forward(ctx context.Context, write func(message) error) error {
	for {
		response, open := message{WorkResponse: new(pb.WorkResponse)}, true
		select {
		case response, open = <-s.out:
		case <-time.After(time.Second): // send an empty response as a heartbeat
		case <-ctx.Done():
			return errBroken
		}
		if !open {
			return s.ended
		}
		if err := write(response); err != nil {
			return errBroken
		}
	}
}
