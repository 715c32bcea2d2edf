package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/nsmeta"
	"github.com/waystation/waystation/internal/shell"
)

// NamespaceResolver finds the namespaces other than the default one. It is safe for concurrent use.
type NamespaceResolver interface {
	// ByName finds the namespace with a valid name. If there is none, the error is UnknownNamespace,
	// or a retriable refusal while this node cannot know.
	ByName(ctx context.Context, name string) (namespace.Ref, error)
	// ByID finds the namespace with a number. If there is none, the error is refuse.NamespaceDeleted
	// or refuse.NamespacePending. It does not block.
	ByID(ctx context.Context, id namespace.ID) (namespace.Ref, error)
	// Deleted returns a channel that is closed once this node knows that the namespace is deleted.
	Deleted(id namespace.ID) <-chan struct{}
}

// OnlyDefault is the NamespaceResolver of a cluster that has only the default namespace.
type OnlyDefault struct{}

// ByName implements NamespaceResolver.
func (OnlyDefault) ByName(_ context.Context, name string) (namespace.Ref, error) {
	return namespace.Ref{}, UnknownNamespace(name, nil)
}

// ByID implements NamespaceResolver.
func (OnlyDefault) ByID(context.Context, namespace.ID) (namespace.Ref, error) {
	return namespace.Ref{}, refuse.NamespacePending
}

// Deleted implements NamespaceResolver.
func (OnlyDefault) Deleted(namespace.ID) <-chan struct{} { return nil }

// UnknownNamespace returns a new refusal for a valid name that no namespace has. It suggests a
// similar name from names.
func UnknownNamespace(name string, names []string) *refuse.Refusal {
	remedy := fmt.Sprintf("create it with `namespace create %s`, or see `namespace list`", name)
	if near := option.Nearest(name, append(slices.Clip(names), namespace.DefaultName)); near != "" {
		remedy = fmt.Sprintf("did you mean %q? Otherwise %s", near, remedy)
	}
	return &refuse.Refusal{Code: refuse.CodeNotFound, Field: nsmeta.Field, Message: fmt.Sprintf("there is no namespace %q: %s", name, remedy)}
}

// ErrorInNamespace adds the call's namespace to a "not found" error about a packet, repository or group. If any error
// suggests a command, it also adds the namespace to that command. It returns nil if there is nothing to add.
func ErrorInNamespace(ctx context.Context, err error) *refuse.Refusal {
	if err == nil {
		return nil
	}
	original, name := ErrorOfCall(err), namespace.FromContext(ctx).Name
	e := *original
	e.Message = shell.HintsInNamespace(e.Message, namespace.Flag(name))
	if e.Code == refuse.CodeNotFound && slices.Contains([]string{"repo_id", "sequence", "packet_id", "group"}, e.Field) {
		e.Message += namespace.In(name)
	}
	if e.Message == original.Message {
		return nil
	}
	return &e
}

// SetNamespaces sets how the namespaces of requests are found. It must be called before the first call.
func (c *Calls) SetNamespaces(r NamespaceResolver) { c.namespaces = r }

// enterNamed returns the context for a request that has these values of the namespace's header.
func (c *Calls) enterNamed(ctx context.Context, values []string) (context.Context, error) {
	switch {
	case len(values) > 1:
		return ctx, refuse.Invalid(nsmeta.Field, "is given more than once: give it once")
	case len(values) == 0, values[0] == "", values[0] == namespace.DefaultName:
		return ctx, nil
	}
	if err := namespace.CheckName(values[0]); err != nil {
		return ctx, refuse.Invalid(nsmeta.Field, err.Error())
	}
	ref, err := c.namespaces.ByName(ctx, values[0])
	if err != nil {
		return ctx, err
	}
	return namespace.NewContext(ctx, ref), nil
}

// namespaceDeleted returns a channel that is closed when a stream's namespace is deleted. It is nil
// for the default namespace.
func (c *Calls) namespaceDeleted(ctx context.Context) <-chan struct{} {
	if id := namespace.FromContext(ctx).ID; id != namespace.Default {
		return c.namespaces.Deleted(id)
	}
	return nil
}
