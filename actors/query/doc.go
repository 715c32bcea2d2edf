// Package query answers questions about stored packets on the partitions that this node leads: a packet's
// state (packets.go), its result (result.go), its live output (output.go), why a repository waits
// (repository.go), and a group's dead letters (dead_letters.go). It also redrives and discards dead letters
// (dead_letter_commands.go), and stores output (output_write.go). It reads and changes states (state.go) and
// timers (timer.go). Start with handler.go.
//
// For people who inspect a queue, the package lists a lane (lane.go), previews contents (content.go), searches
// them (text_search.go), and counts dead letters by error (dead_letter_count.go).
//
// A query first waits for a read barrier, so it sees everything that was acknowledged before the call. A
// result that is already stored needs no barrier, because it never changes.
//
// Most queries report what workers have done, so their tests need real sessions. The tests are in package
// delivery (query_*_test.go).
package query
