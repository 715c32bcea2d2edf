package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/shell"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

type namespaceKey struct{}

// WithNamespace returns a context whose new connections make their calls in the named namespace.
func WithNamespace(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, namespaceKey{}, name)
}

// NamespaceOf returns the name of a command's namespace. If the key determines the namespace, call LearnNamespace first.
func NamespaceOf(ctx context.Context) string {
	return cmp.Or(NamedNamespace(ctx), CredentialsOf(ctx).namespace, namespace.DefaultName)
}

// namespaceToSend returns the namespace that a command's calls name. An empty name means that of the key.
func namespaceToSend(ctx context.Context) string {
	if c := CredentialsOf(ctx); c.Key != nil {
		return cmp.Or(NamedNamespace(ctx), c.namespace)
	}
	return NamespaceOf(ctx)
}

// NamedNamespace returns the namespace that the command's user has named, or "".
func NamedNamespace(ctx context.Context) string {
	name, _ := ctx.Value(namespaceKey{}).(string)
	return name
}

// NamespaceArg returns the --namespace flag to append to a suggested command, or "". If the user has named a namespace, the flag
// repeats it. This includes "default", because WAYSTATION_NAMESPACE could otherwise select another namespace. If the user has named
// none, the flag has the key's namespace, because the user may run the suggested command with a different key.
func NamespaceArg(ctx context.Context) string {
	if name := NamedNamespace(ctx); name != "" {
		return " --namespace " + name
	}
	return namespace.Flag(CredentialsOf(ctx).namespace)
}

// InNamespace returns a phrase that names the namespace. Commands print it when they find nothing, because the user may
// have meant another namespace. It returns "" if the node does not report the key's namespace, or if the user has named none and
// can see only the default one.
func (n *Conn) InNamespace(ctx context.Context) string {
	if NamedNamespace(ctx) == "" && n.LearnNamespace(ctx) != nil {
		return ""
	}
	if NamedNamespace(ctx) == "" && NamespaceOf(ctx) == namespace.DefaultName {
		if all, _ := n.ListNamespaces(ctx, &waystationv1.ListNamespacesRequest{Limit: 2}); len(all.GetNamespaces()) < 2 {
			return ""
		}
	}
	return namespace.In(NamespaceOf(ctx))
}

// HintsInNamespace adds the --namespace flag to each backquoted command in the text. It skips commands that apply to
// the whole cluster or already name a namespace.
func HintsInNamespace(ctx context.Context, text string) string {
	return shell.HintsInNamespace(text, NamespaceArg(ctx))
}

// errorInNamespace adds --namespace to the commands that an error's text suggests.
func errorInNamespace(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if text := HintsInNamespace(ctx, err.Error()); text != err.Error() {
		return &HintedError{err, text}
	}
	return err
}

// EnterNamespace returns the context for a command with these arguments. It reads --namespace before
// the command parses its flags, so that no command can forget to pass the value on.
func EnterNamespace(ctx context.Context, s Streams, args []string) (context.Context, error) {
	source := "--namespace"
	name, given := LastFlagValue(args, source)
	if !given {
		source = option.NamespaceVariable
		name = s.Variable(source)
	}
	switch {
	case name == "" && !given:
		for _, typo := range MisspeltVariables(s, append(slices.Clip(s.NodeVariables), option.NamespaceVariable)...) {
			if typo.Meant == option.NamespaceVariable {
				fmt.Fprintf(s.Err, "waystation: %v\n", typo)
			}
		}
		return ctx, nil
	case name == "", strings.HasPrefix(name, "--") && given:
		return ctx, Usagef("--namespace has no value: give one, or leave it out")
	}
	if err := namespace.CheckName(name); err != nil {
		return ctx, Usagef("%s %v", source, err)
	}
	return WithNamespace(ctx, name), nil
}

// LastFlagValue returns the value of a flag's last occurrence in the arguments. Arguments after "--" are ignored.
func LastFlagValue(args []string, flag string) (value string, given bool) {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		if v, ok := strings.CutPrefix(args[i], flag+"="); ok {
			value, given = v, true
		} else if args[i] == flag && i+1 < len(args) {
			i++
			value, given = args[i], true
		}
	}
	return value, given
}
