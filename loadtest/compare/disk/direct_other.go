//go:build !linux

package disk

// direct is 0, because this system has no flag that makes a file bypass the page cache.
const direct = 0
