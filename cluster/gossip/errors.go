package gossip

import "errors"

var (
	// ErrNoKey means that gossip is configured to listen on a non-loopback address without a key.
	ErrNoKey = errors.New("gossip beyond loopback needs a key")
	// ErrKey means that the two nodes' keys do not match.
	ErrKey = errors.New("gossip keys differ")
	// ErrClusterName means that the other node has a different cluster name.
	ErrClusterName = errors.New("another cluster name")
	// ErrNotGossipPort means that the address is not a Waystation gossip port.
	ErrNotGossipPort = errors.New("not a gossip port of Waystation")
	// ErrSelf means that every address to join is this node itself.
	ErrSelf = errors.New("the address is this node itself")
	// ErrCopied means that another running process has this node's id: one of the two data folders
	// is a copy of the other.
	ErrCopied = errors.New("another process runs with a copy of this data folder")
	// ErrMeta means that a member record is too large or unreadable.
	ErrMeta = errors.New("bad member record")
	// ErrStopped means that Stop or Leave was called.
	ErrStopped = errors.New("gossip stopped")
)
