// Package clusterid names the header that keeps a client in one cluster. A node states its cluster's id in each answer, and a client
// states the id that it expects in each request. A node of another cluster refuses that request before it has any effect.
package clusterid

const (
	// Header is the HTTP header of requests and answers. It does not begin with "Waystation-", because older nodes refuse
	// unknown headers with that prefix.
	Header = "X-Waystation-Cluster"
	// MetadataKey is the same for gRPC. An answer has it in its trailer, because gRPC retries no call that has received a header.
	MetadataKey = "x-waystation-cluster"
	// Field is the field of the refusal, whose code is UNAVAILABLE.
	Field = "cluster"
)
