package discovery

import "errors"

var (
	// ErrSelf means that --join points to this node itself.
	ErrSelf = errors.New("--join names this node itself")
	// ErrCopied means that another process runs with this node's id.
	ErrCopied = errors.New("another node runs with a copy of this data folder")
	// ErrOtherCluster means that this node's data folder belongs to a different cluster than the
	// one to join.
	ErrOtherCluster = errors.New("the data folder belongs to another cluster")
	// ErrSeveralClusters means that several clusters with the same name run on this machine.
	ErrSeveralClusters = errors.New("several clusters of this name run on this machine")
	// ErrNoHome means that the Home folder cannot be created.
	ErrNoHome = errors.New("the folder cannot be created")
	// ErrPortTaken means that another program uses a default port.
	ErrPortTaken = errors.New("port is taken by another program")
)
