package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/freeport"
	"github.com/waystation/waystation/internal/host"
)

// server is a process that serves SQS on loopback.
type server struct {
	name, address, dir string
	cmd                *exec.Cmd
}

// startWaystation starts a node with its default settings.
func startWaystation(ctx context.Context, program string) (*server, error) {
	return start(ctx, "Waystation", func(dir string, at [4]string) []string {
		return []string{program, "--data-dir", filepath.Join(dir, "data"), "--join", "none", "--http", at[0], "--listen", at[1], "--gossip", at[2], "--peer", at[3]}
	})
}

// startElasticMQ starts ElasticMQ from a folder of jar files. It has its default settings, but listens only on loopback.
func startElasticMQ(ctx context.Context, jars string) (*server, error) {
	return start(ctx, "ElasticMQ", func(_ string, at [4]string) []string {
		ip, port, _ := net.SplitHostPort(at[0])
		return []string{
			"java", "-Drest-sqs.bind-hostname=" + ip, "-Drest-sqs.bind-port=" + port, "-Dnode-address.host=" + ip, "-Dnode-address.port=" + port,
			"-Drest-stats.enabled=false", "-cp", filepath.Join(jars, "*"), "org.elasticmq.server.Main",
		}
	})
}

// start starts a server with a temporary folder and free addresses, and waits until it serves SQS at the first address.
func start(ctx context.Context, name string, command func(dir string, at [4]string) []string) (_ *server, err error) {
	var at [4]string
	for i := range at {
		if at[i], err = freeport.Addr(); err != nil {
			return nil, err
		}
	}
	s := &server{name: name, address: at[0]}
	if s.dir, err = os.MkdirTemp("", "waystation-compare-"); err != nil {
		return nil, err
	}
	var log strings.Builder
	args := command(s.dir, at)
	s.cmd = exec.Command(args[0], args[1:]...)
	s.cmd.Stdout, s.cmd.Stderr = &log, &log
	if err := s.cmd.Start(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(s.dir))
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for cadence.Sleep(ctx, 100*time.Millisecond) {
		if _, err = s.newClient().call(ctx, "ListQueues", "{}"); err == nil {
			return s, nil
		}
	}
	s.stop()
	return nil, fmt.Errorf("start %s: %w\n%s", name, errors.Join(ctx.Err(), err), &log)
}

func (s *server) cpu() time.Duration {
	use, _ := host.ThisSystem().Process(s.cmd.Process.Pid) // zero on systems other than Linux
	return use.CPU
}

func (s *server) stop() {
	_, _ = s.cmd.Process.Kill(), s.cmd.Wait() // the errors only say that the process has ended
	_ = os.RemoveAll(s.dir)
}
