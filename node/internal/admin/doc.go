// Package admin implements the calls with which operators manage a cluster, and keeps the partitions in step
// with what those calls have stored in meta.
//
// A call usually checks its request, stores the change in meta, and then broadcasts it to the partitions' leaders
// (broadcast.go). If its node stops in between, [Admin.Reconcile] completes the change. A call that only reads asks
// the other nodes, and merges their answers.
//
// Start with admin.go. The other files each have one subject:
//
//   - consumer groups: groups.go and groups_*.go
//   - namespaces: namespaces.go and namespace_*.go; catalog.go applies them to the partitions
//   - single packets: cancel.go, erase.go
//   - nodes and workers: cluster.go, describe.go, remove.go, workers.go
//   - zones: zones.go
//   - keys and limits: access.go
//   - the feature level: upgrade.go
//   - when a name may be refused as unknown: meta_views.go
package admin
