// Package admin implements the calls with which operators manage a cluster. These calls store their changes in meta, and the package keeps
// the partitions consistent with meta.
//
// A call usually checks its request, and stores the change in meta. It then broadcasts the change to the partitions' leaders (broadcast.go).
// If the node stops before the broadcast is complete, [Admin.Reconcile] completes the change. A read-only call queries the other nodes, and
// merges their answers.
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
//   - catching up with meta before answering "not found": meta_views.go
package admin
