package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/integrations/webhook"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/plaintext"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

func keyCommands() []command.Command {
	return []command.Command{
		{Name: "create", Args: "NAME --allow LIST", Summary: "create a key, and print it once", Run: runKeyCreate},
		{Name: "list", Summary: "list the keys, with their last use and expiry", Run: runKeyList},
		{Name: "set", Args: "NAME", Summary: "change a key's limits or expiry", Run: runKeySet},
		{Name: "rotate", Args: "NAME", Summary: "print a new secret for a key; the old one stays valid for a while", Run: runKeyRotate},
		{Name: "revoke", Args: "NAME", Summary: "make a key invalid, and end its open calls", Run: runKeyRevoke},
		{Name: "require", Args: "", Summary: "make all nodes refuse calls without a key", Run: runKeyRequire},
		{Name: "generate", Summary: "print a new key for --admin-key-file or for apply; needs no node", Local: true, Run: runKeyGenerate},
	}
}

// keyFlags are the flags of a command about keys or rules.
type keyFlags struct {
	*command.Invocation
	noun    string // "key" or "rule"
	cluster *bool
}

func newKeyFlags(cmd *command.Invocation, noun string) keyFlags {
	return keyFlags{cmd, noun, cmd.Bool("cluster", false, "use the "+noun+"s of the whole cluster instead of a namespace's; they may have admin, monitor or read")}
}

// parseKeyArgs parses the arguments of a `key` subcommand. Pass true if the subcommand takes a key's name.
func (f keyFlags) parseKeyArgs(named bool) (err error) {
	if named {
		err = f.ParseOperands("NAME [flags]", 1, "want the name of one "+f.noun)
	} else {
		err = f.ParseOperands("[flags]", 0, "the command takes no arguments")
	}
	if err == nil && *f.cluster && f.Changed("namespace") {
		return command.Usagef("%s: a %s belongs either to a namespace or to the whole cluster: leave out --namespace or --cluster", f.Name(), f.noun)
	}
	return err
}

// expiresFlag defines --expires. If the flag was given, the returned function stores its value through the pointer.
func (f keyFlags) expiresFlag(into **durationpb.Duration, otherwise string) (read func() error) {
	value := &textFlag{kind: "duration"}
	f.Var(value, "expires", "make the key expire `DURATION` from now, or never (default: "+otherwise+")")
	return func() error {
		if !f.Changed("expires") {
			return nil
		}
		d, err := days.Parse(strings.Replace(value.text, "never", "0", 1))
		if err != nil {
			return command.Usagef("%s: --expires %q: want a duration such as 90d, or never", f.Name(), value.text)
		}
		*into = durationpb.New(d)
		return nil
	}
}

// secretFileFlag defines --secret-file. If the flag was given, the returned function stores the secret through the pointer.
func (f keyFlags) secretFileFlag(into *string) (read func() error) {
	path := f.String("secret-file", "", "`FILE` with the secret that a webhook's provider has chosen (default: print a new one)")
	return func() error {
		if !f.Changed("secret-file") {
			return nil
		}
		full := *path
		if err := command.ExpandPaths(f.Name(), &full); err != nil {
			return err
		}
		data, err := config.ReadFile(full)
		if err != nil {
			return command.Usagef("%s: --secret-file %s %v", f.Name(), *path, err)
		}
		if *into, err = webhookSecret(data); err != nil {
			return command.Usagef("%s: --secret-file %s: %v", f.Name(), *path, err)
		}
		return nil
	}
}

// webhookSecret returns the secret in the content of a file, for --secret-file and for apply.
func webhookSecret(content []byte) (string, error) {
	return webhook.ParseSecret(plaintext.Secret(content))
}

// grantFlags defines the flags for permissions and patterns. more ends the help of --repos.
func (f keyFlags) grantFlags(more string) *waystationv1.Grant {
	grant := &waystationv1.Grant{}
	f.StringSliceVar(&grant.Allow, "allow", nil, "comma-separated `LIST` of permissions: publish, work, read, monitor, admin")
	f.StringSliceVar(&grant.Repos, "repos", nil, "limit publish and read to this comma-separated `LIST` of names and prefixes, such as 'api/*'; ! excludes"+more)
	f.StringSliceVar(&grant.Groups, "groups", nil, "comma-separated `LIST` of the groups for the permission work; '*' for all")
	return grant
}

// parseGrantArgs is parseKeyArgs for a command with grantFlags.
func (f keyFlags) parseGrantArgs(grant *waystationv1.Grant) error {
	err := f.parseKeyArgs(true)
	if err == nil && f.Changed("repos") && len(grant.GetRepos()) == 0 { // it would reach everything
		return command.Usagef("%s: --repos has no value: give one, or leave it out", f.Name())
	}
	return err
}

func runKeyCreate(ctx context.Context, cmd *command.Invocation) error {
	f := newKeyFlags(cmd, "key")
	grant := f.grantFlags("")
	q := &waystationv1.CreateKeyRequest{Grant: grant}
	f.StringVar(&grant.Webhook, "webhook", "", "admit webhooks to the one repository in --repos by the signature of `PROVIDER`: github, gitlab, stripe or standard")
	f.BoolVar(&grant.Sqs, "sqs", false, "also let clients of SQS sign with the key, and print it as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	secret, expires := f.secretFileFlag(&q.WebhookSecret), f.expiresFlag(&q.Expires, "when your own key does, if it is a namespace's")
	limits := limitFlags(f.FlagSet, &q.Limits, "groups")
	if err := f.parseGrantArgs(grant); err != nil {
		return err
	}
	q.Name, q.Cluster = f.Arg(0), *f.cluster
	if err := cmp.Or(secret(), expires(), limits()); err != nil {
		return err
	}
	resp, err := cmd.Node.CreateKey(ctx, q)
	if err != nil {
		return err
	}
	noteLiteralPatterns(cmd.Err, grant.GetRepos(), grant.GetGroups())
	return printChangedKey(cmd, resp, secretText(resp.GetAccessKeyId(), resp.GetSecret()))
}

func runKeySet(ctx context.Context, cmd *command.Invocation) error {
	f, q := newKeyFlags(cmd, "key"), &waystationv1.UpdateKeyRequest{}
	expires, limits := f.expiresFlag(&q.Expires, "unchanged"), limitFlags(f.FlagSet, &q.Limits, "groups")
	if err := f.parseKeyArgs(true); err != nil {
		return err
	}
	q.Name, q.Cluster = f.Arg(0), *f.cluster
	if err := cmp.Or(expires(), limits()); err != nil {
		return err
	}
	if q.Expires == nil && q.Limits == nil {
		return command.Usagef("key set: give a limit or --expires; for other permissions, create another key")
	}
	resp, err := cmd.Node.UpdateKey(ctx, q)
	if err != nil {
		return err
	}
	return printChangedKey(cmd, resp, "")
}

func runKeyRotate(ctx context.Context, cmd *command.Invocation) error {
	f, q := newKeyFlags(cmd, "key"), &waystationv1.RotateKeyRequest{}
	overlap := f.Duration("overlap", 24*time.Hour, "keep the old secret valid for `DURATION`")
	secret, expires := f.secretFileFlag(&q.WebhookSecret), f.expiresFlag(&q.Expires, "unchanged")
	if err := f.parseKeyArgs(true); err != nil {
		return err
	}
	q.Name, q.Cluster, q.Overlap = f.Arg(0), *f.cluster, durationpb.New(*overlap)
	if err := cmp.Or(secret(), expires()); err != nil {
		return err
	}
	resp, err := cmd.Node.RotateKey(ctx, q)
	if err != nil {
		return err
	}
	return printChangedKey(cmd, resp, secretText(resp.GetAccessKeyId(), resp.GetSecret()))
}

// runKeyRevoke fails unless all nodes have confirmed.
func runKeyRevoke(ctx context.Context, cmd *command.Invocation) error {
	f := newKeyFlags(cmd, "key")
	if err := f.parseKeyArgs(true); err != nil {
		return err
	}
	resp, err := cmd.Node.RevokeKey(ctx, &waystationv1.RevokeKeyRequest{Name: f.Arg(0), Cluster: *f.cluster})
	if err != nil {
		return err
	}
	err = cmd.Printf(resp, "revoked: %s\n", keyTitle(resp.GetKey()))
	if nodes := resp.GetUnconfirmed(); err == nil && len(nodes) > 0 {
		return fmt.Errorf("not confirmed by %s: a node that is cut off accepts the key until it is back, and one that is down learns of this when it starts; "+
			"repeat this command to check", command.Printable(strings.Join(nodes, ", ")))
	}
	return err
}

func runKeyList(ctx context.Context, cmd *command.Invocation) error {
	f := newKeyFlags(cmd, "key")
	if err := f.parseKeyArgs(false); err != nil {
		return err
	}
	resp, err := cmd.Node.ListKeys(ctx, &waystationv1.ListKeysRequest{Cluster: *f.cluster})
	switch {
	case err != nil:
		return err
	case cmd.JSON():
		return command.PrintJSON(cmd.Out, resp)
	case len(resp.GetKeys()) == 0 && !*f.cluster:
		if err := cmd.Node.LearnNamespace(ctx); err != nil {
			return err
		}
		fmt.Fprintf(cmd.Err, "waystation: the namespace %s has no keys: name another with --namespace, or give --cluster\n", command.NamespaceOf(ctx))
	}
	return printKeys(cmd.Out, resp.GetKeys())
}

func runKeyRequire(ctx context.Context, cmd *command.Invocation) error {
	off := cmd.Bool("off", false, "admit calls without a key again")
	if err := cmd.ParseOperands("[flags]", 0, "the command takes no arguments: to turn it off, give --off"); err != nil {
		return err
	}
	resp, err := cmd.Node.RequireKeys(ctx, &waystationv1.RequireKeysRequest{Off: *off})
	if err != nil {
		return command.AsFailure(err)
	}
	warnUnconfirmed(cmd.Err, resp.GetUnconfirmed())
	return cmd.Printf(resp, "keys: %s\n", requiredText(resp.GetRequired()))
}

func requiredText(required bool) string {
	if required {
		return "required"
	}
	return "not required"
}

func runKeyGenerate(_ context.Context, cmd *command.Invocation) error {
	sqs := cmd.Bool("sqs", false, "also print an access key id, as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	if err := cmd.ParseOperands("[flags]", 0, "the command takes no arguments: `key create NAME` makes a key in a running cluster"); err != nil {
		return err
	}
	secret := apikey.New()
	answer := map[string]string{"secret": secret, "hash": fmt.Sprintf("%x", apikey.HashOf(secret))}
	if *sqs {
		answer["access_key_id"] = apikey.NewAccessKeyID()
	}
	return cmd.Printf(answer, "%s\n", secretText(answer["access_key_id"], secret))
}

// changedKey is the answer of a call that creates or changes a key.
type changedKey interface {
	GetKey() *waystationv1.Key
	GetUnconfirmed() []string
}

// secretText returns a secret as it is printed. A key for SQS becomes the two variables that the SDKs of AWS read.
func secretText(accessKeyID, secret string) string {
	if accessKeyID == "" {
		return secret
	}
	return "AWS_ACCESS_KEY_ID=" + accessKeyID + "\nAWS_SECRET_ACCESS_KEY=" + secret
}

// printChangedKey prints only the secret to standard output, if there is one, so that it can be redirected
// into a file.
func printChangedKey(cmd *command.Invocation, x changedKey, secret string) error {
	warnUnconfirmed(cmd.Err, x.GetUnconfirmed())
	switch {
	case cmd.JSON():
		return command.PrintJSON(cmd.Out, x)
	case secret == "":
		return printKeys(cmd.Out, []*waystationv1.Key{x.GetKey()})
	}
	k := x.GetKey()
	fmt.Fprintf(cmd.Err, "waystation: key %s: %s; expires: %s. Its secret is shown only now\n", keyTitle(k), grantText(k.GetGrant()), expiryText(k))
	switch until := k.GetPreviousUntil(); {
	case until == nil:
	case k.GetExpiresAt() != nil && !until.AsTime().Before(k.GetExpiresAt().AsTime()):
		fmt.Fprintf(cmd.Err, "waystation: the old secret is valid until %s, when both secrets expire with the key: `key set --expires%s` keeps the new one valid\n", expiryText(k), namespace.Flag(k.GetNamespace()))
	default:
		fmt.Fprintf(cmd.Err, "waystation: the old secret is valid until %s\n", command.LocalTime(until))
	}
	if webhook.Provider(k.GetGrant().GetWebhook()) == webhook.GitLab {
		fmt.Fprintln(cmd.Err, "waystation: enter it as GitLab's secret token. GitLab makes a signing token itself: give that to `key rotate --secret-file`")
	}
	_, err := fmt.Fprintln(cmd.Out, secret)
	return err
}

func warnUnconfirmed(stderr io.Writer, nodes []string) {
	if len(nodes) > 0 {
		fmt.Fprintf(stderr, "waystation: not confirmed by %s: a node learns of this once it is back\n", command.Printable(strings.Join(nodes, ", ")))
	}
}

func printKeys(w io.Writer, list []*waystationv1.Key) error {
	return command.PrintTable(w, func(w io.Writer) {
		fmt.Fprintln(w, "KEY\tNAMESPACE\tSTATE\tALLOWS\tLIMITS\tLAST USE\tEXPIRES\tCREATED BY")
		for _, k := range list {
			state := k.GetState()
			if k.GetPreviousUntil() != nil {
				state += ", two secrets until " + command.LocalTime(k.GetPreviousUntil())
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", command.Printable(k.GetName()), namespaceOrCluster(k.GetNamespace()), command.Printable(state), grantText(k.GetGrant()),
				limitsBrief(k.GetLimits()), command.LocalTime(k.GetLastUsedAt()), expiryText(k), command.OrDash(k.GetCreatedBy()))
		}
	})
}

func namespaceOrCluster(name string) string {
	return command.Printable(cmp.Or(name, "(cluster)"))
}

func keyTitle(k *waystationv1.Key) string {
	if k.GetNamespace() == "" {
		return command.Printable(k.GetName() + " of the whole cluster")
	}
	return command.Printable(k.GetName() + " in namespace " + k.GetNamespace())
}

func expiryText(k *waystationv1.Key) string {
	if k.GetExpiresAt() == nil {
		return "never"
	}
	return command.LocalTime(k.GetExpiresAt())
}

func grantText(g *waystationv1.Grant) string {
	text := strings.Join(g.GetAllow(), ",")
	if g.GetWebhook() != "" {
		text = "webhooks of " + g.GetWebhook()
	}
	if len(g.GetRepos()) > 0 {
		text += " repos=" + strings.Join(g.GetRepos(), ",")
	}
	if len(g.GetGroups()) > 0 {
		text += " groups=" + strings.Join(g.GetGroups(), ",")
	}
	if g.GetSqs() {
		text += " (for SQS)"
	}
	return command.Printable(text)
}

// listJSON encodes messages for embedding in a larger JSON object. The result is never nil.
func listJSON[M proto.Message](messages []M) []json.RawMessage {
	list := make([]json.RawMessage, len(messages))
	for i, m := range messages {
		list[i] = apijson.Marshal(m)
	}
	return list
}
