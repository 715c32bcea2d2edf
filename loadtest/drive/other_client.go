package drive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/driver"
)

// loadSender publishes the load. It is the Go client, or a driver process for the Python or TypeScript client.
type loadSender interface {
	Sender
	Flush(ctx context.Context) error
}

// startDrivers starts the Python or TypeScript sender and worker processes (--client), before the test's clock starts.
// The test still uses the Go client to read packets back, look them up, and resend them with their producer sequence.
func (r *testRun) startDrivers(ctx context.Context) error {
	if len(r.httpTargets) == 0 {
		return errors.New("--client: the nodes have no HTTP port, which this client needs; start them with --http")
	}
	program := *r.cfg.Driver
	program.Log = r.display
	program.Env = []string{"WAYSTATION_NAMESPACE=", "WAYSTATION_ADDR=" + strings.Join(r.httpTargets, ",")}
	if r.cfg.Fleet != nil { // the user's credentials are meant for other nodes
		program.Env = append(program.Env, "WAYSTATION_KEY=", "WAYSTATION_KEY_FILE=",
			"WAYSTATION_TLS=false", "WAYSTATION_TLS_CA=", "WAYSTATION_TLS_CLIENT_CERT=", "WAYSTATION_TLS_CLIENT_KEY=")
	}
	sender, err := program.StartSender(ctx, driver.SendOptions{Producer: r.names.producer(), Window: 2 * r.o.Window, WindowBytes: 2 * maxInFlightBytes})
	if err != nil {
		return err
	}
	r.sender = sender
	r.spawn(&r.background, func() error { return sender.Run(ctx) })
	if err := r.openProducer(ctx); err != nil {
		return err
	}
	for r.o.Work && len(r.driverWorkers) < r.o.Workers {
		worker, err := program.StartWorker(ctx)
		if err != nil {
			return err
		}
		r.driverWorkers = append(r.driverWorkers, worker)
	}
	return nil
}

// openProducer sends one packet through the driver, whose client opens the producer name only then. After a fault, the client
// could open the name twice. It would get another epoch than the resends have, and those would be stored as new packets.
func (r *testRun) openProducer(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var refusal error
	err := r.sender.PublishAsync(ctx, &client.Packet{RepoID: r.names.openingRepo}, func(_ client.Receipt, err error) { refusal = err })
	if err = cmp.Or(err, r.sender.Flush(ctx)); err == nil {
		err = refusal
	}
	if err != nil {
		return fmt.Errorf("--client: send the first packet: %w", err)
	}
	return nil
}

// driverWorker returns the task that runs worker i in a driver.
func (r *testRun) driverWorker(i int) func(context.Context) error {
	return func(ctx context.Context) error {
		work := driver.WorkOptions{
			Group: r.names.group, Name: r.workerName(i), Concurrency: workerConcurrency, Credit: workerCredit,
			LeaseMs: r.o.Lease.Milliseconds(),
		}
		return r.driverWorkers[i].Run(ctx, work, driver.Observer{
			OnDelivery: func(d *client.Delivery) { _ = r.handler.handle(ctx, d) }, // the handler returns errors only with --scenario
			OnSettled:  r.handler.onSettled,
		})
	}
}
