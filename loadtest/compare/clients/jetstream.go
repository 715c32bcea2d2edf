package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/waystation/waystation/loadtest/compare/broker"
)

// startJetStream starts a server as `make compare` does, and creates the streams and their consumers.
func startJetStream(fsync bool) func(*contest, context.Context, *job) (func(int) error, error) {
	return func(_ *contest, ctx context.Context, j *job) (func(int) error, error) {
		s, err := newServer(0)
		if err != nil {
			return nil, err
		}
		cluster, err := broker.Start(broker.Config{Dir: s.dir, Nodes: 1, Fsync: fsync, MessageBytes: j.Size})
		if err != nil {
			return nil, errors.Join(err, s.stop())
		}
		var consumers []jetstream.Consumer
		conn, err := cluster.Connect(ctx, "")
		stop := func() error {
			conn.Close() // safe on a nil connection
			return errors.Join(cluster.Stop(), s.stop())
		}
		if err == nil {
			j.Address = conn.ConnectedAddr()
			consumers, err = createStreams(ctx, cluster, conn, j)
		}
		if err != nil {
			return nil, errors.Join(err, stop())
		}
		return func(sent int) error {
			if sent == 0 { // the client has failed
				return stop()
			}
			// The server does not answer acknowledgements, and may still be processing the last ones.
			return errors.Join(s.await(ctx, func() error { return checkAcknowledged(ctx, consumers, sent) }), stop())
		}, nil
	}
}

func createStreams(ctx context.Context, cluster *broker.Cluster, conn *nats.Conn, j *job) (consumers []jetstream.Consumer, err error) {
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, fmt.Errorf("use JetStream: %w", err)
	}
	policy := jetstream.AckExplicitPolicy
	if j.Cumulative {
		policy = jetstream.AckAllPolicy
	}
	for i := range j.Streams {
		name := fmt.Sprintf("packets-%d", i)
		if _, err := cluster.CreateStream(ctx, js, jetstream.StreamConfig{
			Name: name, Subjects: []string{fmt.Sprintf("packets.%d.>", i)}, Storage: jetstream.FileStorage,
			AllowAtomicPublish: true, AllowBatchPublish: true,
		}); err != nil {
			return nil, err
		}
		consumer, err := js.CreateConsumer(ctx, name, jetstream.ConsumerConfig{Durable: j.Queue, AckPolicy: policy, MaxAckPending: j.Window / j.Streams})
		if err != nil {
			return nil, fmt.Errorf("create consumer: %w", err)
		}
		consumers = append(consumers, consumer)
	}
	return consumers, nil
}

func checkAcknowledged(ctx context.Context, consumers []jetstream.Consumer, sent int) error {
	acknowledged := 0
	for _, consumer := range consumers {
		info, err := consumer.Info(ctx)
		if err != nil {
			return fmt.Errorf("ask for consumer: %w", err)
		}
		acknowledged += int(info.AckFloor.Stream)
	}
	if acknowledged != sent {
		return fmt.Errorf("%d messages were published, but %d acknowledged", sent, acknowledged)
	}
	return nil
}
