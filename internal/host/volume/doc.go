// Package volume measures a file system. It is apart from package host, because it links Pebble on systems other than Linux.
package volume
