//go:build !cgo

package server

// storesOutsideHeap says that the stores take their memory from Go's heap.
const storesOutsideHeap = false
