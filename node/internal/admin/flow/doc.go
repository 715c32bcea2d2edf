// Package flow measures how fast packets arrive for each consumer group and how fast its workers are, remembers
// that, and forecasts the group's demand. Nothing here is replicated state. ADR 0047 has the reasons.
//
// Every five seconds each node samples the partitions that it leads. A second later it asks all leaders for their samples, and adds them up (tracker.go).
// That is a round. If a partition is missing from a round, the round counts as a gap, because its sums would be too low. The rounds of the last minute give
// a group's rates (rates.go). At the end of a minute their mean enters the group's history, and its demand enters the group's forecast model (history.go).
//
// So every node keeps all histories, and answers from memory. It saves them in a file (file.go). After a start or
// a gap it completes them from other nodes (copy.go).
package flow
