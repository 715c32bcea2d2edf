package conformance

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	pb "github.com/waystation/waystation/messages/waystation/v1"
)

// producerRecord is the cluster's state for one producer in one repository.
type producerRecord struct {
	epoch     uint64
	sequences []uint64 // the sequence that was assigned to each of the producer's positions
}

func (c *cluster) openProducer(name string) *pb.OpenProducerResponse {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.epoch++
	c.events.add("producer %s epoch=%d", name, c.epoch)
	response := &pb.OpenProducerResponse{Producer: name, Epoch: c.epoch}
	if c.reserves {
		if c.epoch > 1 {
			c.epoch += 2
		}
		response.LastEpoch = c.epoch
	}
	return response
}

// publish answers a frame that has arrived at a node. The last argument is the index of the frame's first packet in the stream.
func (c *cluster) publish(at *node, frame *pb.PublishStreamRequest, first uint64) (*pb.PublishStreamResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	response := &pb.PublishStreamResponse{Routes: c.routes(at)}
	for i, p := range frame.GetPackets() {
		details := fmt.Sprintf("node=%d epoch=%d position=%d", at.number, p.GetPosition().GetEpoch(), p.GetPosition().GetSequence())
		result := &pb.PublishResult{Index: first + uint64(i)}
		switch r := c.observe("publish %s %s", p.GetContent(), details); {
		case r.action == breakAfter:
			c.store(p, details)
			return nil, errBroken
		case r.action != "":
			return nil, errBroken
		case r.refusal != nil:
			result.Error = proto.CloneOf(r.refusal)
			if leader := c.nodes[c.leader-1]; leader != at {
				result.Error.Leader, result.Error.LeaderHttp = leader.route.GetGrpc(), leader.route.GetHttp()
			}
		default:
			result.Receipt, result.Error = c.store(p, details)
		}
		response.Results = append(response.Results, result)
	}
	return response, nil
}

func (c *cluster) routes(at *node) *pb.Routes {
	if at.identity.stranger.Load() {
		return &pb.Routes{ClusterId: otherCluster, NodeId: at.route.GetId(), Nodes: []*pb.RouteNode{at.route}, Partitions: []*pb.RoutePartition{{Leader: 1, Term: 1}}}
	}
	return &pb.Routes{
		ClusterId: ownCluster, NodeId: at.route.GetId(), Nodes: []*pb.RouteNode{c.nodes[0].route, c.nodes[1].route},
		Partitions: []*pb.RoutePartition{{Leader: uint32(c.leader), Term: c.term}},
	}
}

// store accepts a packet only if it has its producer's next number. A repeated number gets the original receipt.
func (c *cluster) store(p *pb.CodePacket, details string) (*pb.Receipt, *pb.Error) {
	repo, position := p.GetRepoId(), p.GetPosition()
	key := [2]string{position.GetProducer(), repo}
	record := c.producers[key]
	switch {
	case position.GetSequence() == 0:
		return nil, &pb.Error{Code: "INVALID_ARGUMENT", Field: "position", Message: "the scripts need positions"}
	case record == nil && position.GetSequence() > 1:
		return nil, &pb.Error{Code: "UNKNOWN_PRODUCER"}
	case record == nil || position.GetEpoch() > record.epoch:
		record = &producerRecord{epoch: position.GetEpoch()}
	case position.GetEpoch() < record.epoch:
		return nil, &pb.Error{Code: "FENCED"}
	}
	receipt := &pb.Receipt{RepoId: repo, PacketId: p.GetPacketId()}
	switch next := uint64(len(record.sequences)) + 1; {
	case position.GetSequence() > next:
		return nil, &pb.Error{Code: "GAP", ExpectedSequence: next}
	case position.GetSequence() < next:
		receipt.Sequence, receipt.Duplicate = record.sequences[position.GetSequence()-1], true
		return receipt, nil
	}
	c.sequences[repo] = append(c.sequences[repo], string(p.GetContent()))
	receipt.Sequence = uint64(len(c.sequences[repo]))
	record.sequences, c.producers[key] = append(record.sequences, receipt.Sequence), record
	c.events.add("stored %s sequence=%d %s", p.GetContent(), receipt.Sequence, details)
	return receipt, nil
}
