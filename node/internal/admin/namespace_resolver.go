package admin

import (
	"context"
	"sync"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/node/internal/api"
)

// Namespaces manages the cluster's namespaces, which meta stores. It implements api.NamespaceResolver and api.Namespaces.
// Groups.reconcile applies the changes to the partitions.
type Namespaces struct {
	admin *Admin

	mu        sync.Mutex
	watched   map[namespace.ID]chan struct{} // closed and removed when the namespace is deleted
	deletions uint32                         // meta.View.Deletions when watched was last checked
}

func newNamespaces(a *Admin) *Namespaces {
	r := &Namespaces{admin: a, watched: map[namespace.ID]chan struct{}{}}
	a.Meta.Watch(r.notifyDeleted)
	return r
}

// ByName implements api.NamespaceResolver.
func (r *Namespaces) ByName(ctx context.Context, name string) (namespace.Ref, error) {
	v, err := r.admin.views.toFind(ctx, func(v *meta.View) bool { _, ok := v.Namespace(name); return ok })
	if err != nil {
		return namespace.Ref{}, err
	}
	x, err := findNamespace(v, name)
	return namespace.Ref{ID: x.ID, Name: x.Name}, err
}

// findCurrent returns a namespace with all changes that were acknowledged before the call.
func (r *Namespaces) findCurrent(ctx context.Context, name string) (meta.Namespace, error) {
	v, err := r.admin.views.current(ctx)
	if err != nil {
		return meta.Namespace{}, err
	}
	return findNamespace(v, name)
}

func findNamespace(v *meta.View, name string) (meta.Namespace, error) {
	x, ok := v.Namespace(name)
	if !ok {
		return x, api.UnknownNamespace(name, similarNamespaces(v, name))
	}
	return x, nil
}

// maxSimilarNames limits the names that a misspelt name is compared with.
const maxSimilarNames = 200

// similarNamespaces returns the names of all namespaces. If there are too many, it returns those
// that begin like name.
func similarNamespaces(v *meta.View, name string) (names []string) {
	after := ""
	if len(v.Namespaces) >= maxSimilarNames {
		after = name[:len(name)/2]
	}
	for x := range v.NamespacesAfter(after) {
		if names = append(names, x.Name); len(names) == maxSimilarNames {
			break
		}
	}
	return names
}

// ByID implements api.NamespaceResolver.
func (r *Namespaces) ByID(_ context.Context, id namespace.ID) (namespace.Ref, error) {
	v := r.admin.Meta.View()
	if x, ok := v.NamespaceByID(id); ok {
		return namespace.Ref{ID: id, Name: x.Name}, nil
	}
	return namespace.Ref{}, missingNamespace(v, id)
}

// missingNamespace returns the refusal for a namespace that v does not have.
func missingNamespace(v *meta.View, id namespace.ID) *refuse.Refusal {
	if v.NamespaceDeleted(id) {
		return refuse.NamespaceDeleted
	}
	return refuse.NamespacePending
}

// Deleted implements api.NamespaceResolver.
func (r *Namespaces) Deleted(id namespace.ID) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	deleted, ok := r.watched[id]
	if !ok {
		if deleted = make(chan struct{}); r.admin.Meta.View().NamespaceDeleted(id) {
			close(deleted)
		} else {
			r.watched[id] = deleted
		}
	}
	return deleted
}

// notifyDeleted runs on meta's apply loop with every new view.
func (r *Namespaces) notifyDeleted(v *meta.View) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.deletions == v.Deletions() {
		return
	}
	r.deletions = v.Deletions()
	for id, deleted := range r.watched {
		if v.NamespaceDeleted(id) {
			close(deleted)
			delete(r.watched, id)
		}
	}
}
