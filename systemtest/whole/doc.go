// Package whole contains only tests. They run complete nodes and clients in a testing/synctest
// bubble: the network and the disks are in memory, and time advances as soon as all goroutines are
// blocked.
//
// Start with runRandomUser in user_test.go, which uses all features at random while faults occur. ledger_test.go
// checks the guarantees while many clients act concurrently. control_test.go and push_test.go check the
// guarantees for a user who acts alone, and sqsledger_test.go those for clients of SQS. bookkeeper_test.go
// checks progress, attempts and charges. specialists_test.go lists the checks of limits, keys, stale nodes and
// dead-letter queues. bank_test.go checks state, timers and sends. machine_test.go runs the nodes, and network_test.go connects them.
package whole
