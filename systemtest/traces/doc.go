// Package traces follows one packet from a Python sender through three nodes to a Go worker, and reads its trace back
// from a real Jaeger. `make trace-test` installs the programs and runs the test. A plain `go test` skips the test.
package traces
