// Package census counts the work of groups and repositories in the partitions that a node leads, for
// listings and metrics. It only reads the state, and its results are not replicated.
//
// Apply keeps only totals. Finding the oldest waiting packet or the largest backlog would require an
// index. Apply would have to update that index for every packet, although it is needed only a few
// times a minute. So a Census reads a snapshot of the state while Apply continues. groups.go counts
// the groups, and ranking.go ranks the repositories. Only the packets of the last minute are counted
// as they arrive (recent.go). watch.go finds the stuck lanes from the existing indexes, which is
// cheap enough to run all the time. search.go finds repositories by name or by a packet's id.
// untaken.go counts the packets that no group has taken.
package census
