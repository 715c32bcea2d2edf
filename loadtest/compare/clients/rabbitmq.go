package main

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// startRabbitMQ starts the server if it is not running yet. Each client declares its own queue. At the end, the client
// checks that the queue is empty and deletes it.
func startRabbitMQ(queueType string) func(*contest, context.Context, *job) (func(int) error, error) {
	return func(c *contest, ctx context.Context, j *job) (_ func(int) error, err error) {
		if c.rabbit == nil {
			if c.rabbit, err = newServer(3); err != nil {
				return nil, err
			}
			if err := bootRabbitMQ(ctx, c.rabbit, c.path(".venv", "bin")); err != nil {
				return nil, err
			}
		}
		j.Address, j.QueueType = c.rabbit.addresses[0], queueType
		return func(int) error { return nil }, nil
	}
}

// bootRabbitMQ starts RabbitMQ with default settings, but in a temporary folder and on loopback ports. It also starts Erlang's port
// mapper. Otherwise Erlang would start its own mapper, which would keep running after the comparison.
func bootRabbitMQ(ctx context.Context, s *server, bin string) error {
	amqp, distribution, mapper := s.addresses[0], s.addresses[1], s.addresses[2]
	port := func(address string) string { return address[strings.LastIndex(address, ":")+1:] }
	config := filepath.Join(s.dir, "rabbitmq.conf")
	if err := os.WriteFile(config, []byte("listeners.tcp.1 = "+amqp+"\ndistribution.listener.interface = 127.0.0.1\n"), 0o600); err != nil {
		return err
	}
	env := []string{
		"PATH=" + bin + string(os.PathListSeparator) + os.Getenv("PATH"), "HOME=" + s.dir,
		"ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT=" + port(mapper),
		"ERL_AFLAGS=-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
		"RABBITMQ_NODENAME=compare@localhost", "RABBITMQ_DIST_PORT=" + port(distribution), "RABBITMQ_CONFIG_FILE=" + config,
		"RABBITMQ_MNESIA_BASE=" + filepath.Join(s.dir, "data"), "RABBITMQ_LOG_BASE=" + s.dir, "RABBITMQ_LOGS=-",
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + filepath.Join(s.dir, "plugins"),
	}
	for _, step := range []struct{ program, address string }{{"epmd", mapper}, {"rabbitmq-server", amqp}} {
		if err := s.start(env, filepath.Join(bin, step.program)); err != nil {
			return errors.Join(err, errors.New("use make compare-clients, which installs RabbitMQ"))
		}
		if err := s.await(ctx, func() error { return dial(ctx, step.address) }); err != nil {
			return err
		}
	}
	return nil
}

func dial(ctx context.Context, address string) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}
