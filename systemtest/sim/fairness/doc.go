// Package fairness measures the real scheduler against an ideal one. It contains only tests.
//
// A run has the real core (actors/fair) on every node, and a real repository.Machine for every partition. It depends only on its seed.
// Unlike package sim it has no raft and no disks, so that minutes and 10,000 tenants are cheap: a commit and a message only take time.
// In the first seconds leaders change, and messages are lost or late. Afterwards the ideal continues from the same history, and the two
// are compared.
//
// Read workload_test.go for the input, ideal_test.go for the ideal, and compare_test.go and reason_test.go for the comparison.
package fairness
