// Command serve runs a production.Service for pytest or `npm test`, when `go test` has not started them. It prints
// the service's variables as a line of JSON, and runs until its standard input is closed.
package main

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"os"
	"os/signal"

	"github.com/waystation/waystation/systemtest/production"
)

func main() {
	production.RunIfNode()
	signal.Ignore(os.Interrupt) // Ctrl-C stops the tests, and this process then stops because its standard input closes
	if err := serve(); err != nil {
		log.Fatal(err)
	}
}

func serve() error {
	dir, err := os.MkdirTemp("", "waystation-clusters-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	service, err := production.Serve(context.Background(), dir)
	if err != nil {
		return err
	}
	defer service.Stop()
	if err := json.NewEncoder(os.Stdout).Encode(service.Variables()); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}
