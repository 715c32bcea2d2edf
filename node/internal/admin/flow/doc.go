// Package flow measures how fast each consumer group's packets arrive, and how fast its workers are. It stores these measurements, and
// forecasts the group's demand for workers. None of this data is in the replicated state; ADR 0047 explains why.
//
// Every five seconds, each node samples the partitions that it leads. A second later, each node fetches the samples of all leaders and sums
// them (tracker.go). The result is called a round. If a partition is missing, the sums would be too low, so the round is recorded as a gap.
// A group's rates are computed from the rounds of the last minute (rates.go). At the end of each minute, the mean rates are added to the
// group's history, and the minute's demand is added to the group's forecast model (history.go).
//
// Every node therefore has the histories of all groups in memory. It also saves them in a file (file.go). After a start or a gap, the node
// copies the missing parts from other nodes (copy.go).
package flow
