// Package httpapi is the node's public interface over HTTP and JSON. It translates requests to the calls of
// package api, so a call has the same meaning over HTTP and gRPC. Start with handler.go.
//
// waystation.proto describes the routes and the JSON. routes.go builds its tables from that description, and calls.go uses the description to serve any
// route, so a new call needs no code here. Publishing (publish.go, webhook.go) and working (work.go) have their own readers, which are faster and give
// each element of a list its own error. packet.go reads a packet's fields. A packet is encoded once, into the bytes that a gRPC client would have sent.
package httpapi
