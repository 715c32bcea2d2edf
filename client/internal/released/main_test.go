package main

import (
	"context"
	"testing"

	"go.uber.org/goleak"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The output is what the program printed when it was built at commit 0b6c216.
func Example() {
	relay := must(clienttest.Start(clienttest.WithLoopback()))
	defer relay.Close()
	c := must(client.Dial(context.Background(), relay.Addr()))
	defer c.Close()
	must(c.CreateGroup(context.Background(), "g", client.GroupSettings{})) // the program's worker names no filter
	run(relay.Addr())
	// Output:
	// receipt true
	// duplicate true
	// async 2 <nil>
	// batch 1 INVALID_ARGUMENT
	// dead 3 rejected the last one
	// redriven 1 <nil>
	// delivery 4 3 1
	// delivery 4 3 2
	// discarded 1 <nil>
	// result echo
	// stopped <nil>
	// settled 6
}
