// Command reviewer is a worker that asks a language model to review pushes. docs/integrations/reviewer.md explains it.
//
// Each push is sent as a packet that has the metadata "branch", "before" and "after". The packet's cost is the maximum
// number of tokens that the review may use. The consumer group is configured to deliver the newest push of each branch
// and to respect the provider's limits, so the worker needs no code for these tasks.
package main

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/waystation/waystation/client"
)

func main() {
	r := &reviewer{key: os.Getenv("MODEL_KEY")}
	addr := flag.String("addr", "127.0.0.1:7400", "the `addresses` of the nodes, separated by commas")
	group := flag.String("group", "reviewers", "the consumer group's `name`")
	flag.StringVar(&r.url, "url", "", "the `URL` of the model's API, up to /chat/completions")
	flag.StringVar(&r.model, "model", "", "the model's `name`")
	flag.StringVar(&r.forge, "forge", "", "the `URL` below which REPO/compare/BASE...HEAD.diff is served")
	if flag.Parse(); r.url == "" || r.forge == "" {
		log.Fatal("-url and -forge are required: see -help")
	}
	if err := work(*addr, *group, r); err != nil {
		log.Fatal(err)
	}
}

func work(addr, group string, r *reviewer) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	options := []client.Option{client.WithLogger(slog.Default()), client.WithKey(os.Getenv("WAYSTATION_KEY"))}
	if ca := os.Getenv("WAYSTATION_TLS_CA"); ca != "" {
		options = append(options, client.WithTLSFiles(ca, "", ""))
	}
	c, err := client.Dial(ctx, addr, options...)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Work(ctx, group, r.handler(), client.WithConcurrency(1), client.WithPacketTimeout(10*time.Minute))
}
