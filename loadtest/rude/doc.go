// Package rude has misbehaving clients: large numbers of idle connections (idle.go) and calls that
// are cut off (truncate.go). They use plain TCP, so ten thousand of them are cheap, and they can do
// what no client library would.
package rude
