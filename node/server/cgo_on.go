//go:build cgo

package server

// storesOutsideHeap says that the stores take their memory from C.
const storesOutsideHeap = true
