package discovery

import "errors"

var (
	// ErrCopied means that another process runs with this node's id.
	ErrCopied = errors.New("another node runs with a copy of this data folder")
	// ErrSeveralClusters means that several clusters with the same name run on this machine.
	ErrSeveralClusters = errors.New("several clusters of this name run on this machine")
	// ErrPortTaken means that another program uses a default port.
	ErrPortTaken = errors.New("port is taken by another program")
)
