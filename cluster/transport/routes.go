package transport

import (
	"maps"
	"sync"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/storage"
)

// maxRoutes limits the learned routes, one per replica. At the limit all are forgotten.
const maxRoutes = 1 << 16

type replicaKey struct {
	group   storage.RaftGroupID
	replica storage.ReplicaID
}

// learnedRoutes remembers the nodes of replicas that Config.Resolve does not know. A new replica
// must answer its leader before it has read the placement map.
type learnedRoutes struct {
	mu sync.RWMutex
	to map[replicaKey]identity.NodeID
}

func (r *learnedRoutes) find(g storage.RaftGroupID, id storage.ReplicaID) (identity.NodeID, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	n, ok := r.to[replicaKey{g, id}]
	return n, ok
}

// learn records that a message of the replica came from n. It returns false if the replica is known
// to be on another node; replicas never move.
func (r *learnedRoutes) learn(g storage.RaftGroupID, id storage.ReplicaID, n identity.NodeID) bool {
	if known, ok := r.find(g, id); ok {
		return known == n
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.to == nil || len(r.to) >= maxRoutes {
		r.to = map[replicaKey]identity.NodeID{}
	}
	r.to[replicaKey{g, id}] = n
	return true
}

func (r *learnedRoutes) forget(n identity.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.to, func(_ replicaKey, at identity.NodeID) bool { return at == n })
}
