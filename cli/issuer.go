package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/pemfile"
	"github.com/waystation/waystation/internal/plaintext"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func issuerCommands() []command.Command {
	return []command.Command{
		{Name: "put", Args: "NAME --url URL", Summary: "add an OpenID Connect provider, or replace all its settings", Run: runIssuerPut},
		{Name: "list", Summary: "list the issuers", Run: runIssuerList},
		{Name: "delete", Args: "NAME", Summary: "delete an issuer that no rule names", Run: runIssuerDelete},
	}
}

func runIssuerPut(ctx context.Context, cmd *command.Invocation) error {
	s := &waystationv1.IssuerSettings{}
	cmd.StringVar(&s.Url, "url", "", "the issuer's `URL`, exactly as in the claim iss of its tokens")
	cmd.StringVar(&s.ClientId, "client-id", "", "let people sign in, with the client that has this `ID` at the issuer")
	cmd.String("client-secret-file", "", "`FILE` with that client's secret, if it has one")
	cmd.StringVar(&s.TerminalClientId, "terminal-client-id", "", "`ID` of the client for login (default: --client-id, if that has no secret)")
	cmd.String("terminal-client-secret-file", "", "`FILE` with that client's secret, which anybody may then read")
	cmd.StringSliceVar(&s.AuthParams, "auth-params", nil, "comma-separated `LIST` of KEY=VALUE for the sign-in page")
	cmd.StringSliceVar(&s.Scopes, "scopes", nil, "comma-separated `LIST` of scopes to ask for besides openid, profile and email")
	cmd.String("ca-file", "", "trust the CA in this PEM `FILE` for the issuer (default: the roots of the nodes' systems)")
	cmd.String("keys-file", "", "`FILE` with the issuer's JSON Web Key Set, if the nodes cannot reach the issuer")
	if err := cmd.ParseOperands("NAME --url URL [flags]", 1, "want a name for the issuer"); err != nil {
		return err
	}
	for flag, into := range map[string]*string{"client-secret-file": &s.ClientSecret, "terminal-client-secret-file": &s.TerminalClientSecret, "ca-file": &s.Ca, "keys-file": &s.Keys} {
		if err := readFileFlag(cmd, flag, into); err != nil {
			return err
		}
	}
	resp, err := cmd.Node.PutIssuer(ctx, &waystationv1.PutIssuerRequest{Name: cmd.Arg(0), Settings: s})
	if err != nil {
		return err
	}
	warnUnconfirmed(cmd.Err, resp.GetUnconfirmed())
	isKept := func(id string) bool { return slices.Contains(resp.GetIssuer().GetKeyIds(), id) }
	if was := resp.GetPrevious(); s.GetKeys() != "" && was.GetSettings().GetUrl() == s.GetUrl() && !slices.ContainsFunc(was.GetKeyIds(), isKept) {
		fmt.Fprintln(cmd.Err, "waystation: warning: all earlier keys are gone, so their tokens are refused. "+
			"If the new keys belong to another Kubernetes cluster, restore the earlier ones, and give that cluster its own URL")
	}
	return printIssuers(cmd, resp, resp.GetIssuer())
}

// readFileFlag stores the text of the file that a flag names, if the flag was given. An error does not repeat the flag's value, which may be a secret.
func readFileFlag(cmd *command.Invocation, flag string, into *string) error {
	if !cmd.Changed(flag) {
		return nil
	}
	path := cmd.Lookup(flag).Value.String()
	if err := command.ExpandPaths(cmd.Name(), &path); err != nil {
		return err
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return command.Usagef("%s: --%s %v", cmd.Name(), flag, option.WithoutPath(err))
	}
	text := string(plaintext.Joined(data))
	switch flag {
	case "client-secret-file", "terminal-client-secret-file":
		text = plaintext.Secret(data)
	case "ca-file":
		if text, err = pemfile.Plain(data); err != nil {
			return command.Usagef("%s: --%s has %v", cmd.Name(), flag, err)
		}
	}
	if *into = strings.TrimSpace(text); *into == "" {
		return command.Usagef("%s: --%s names an empty file: fill it, or leave the flag out", cmd.Name(), flag)
	}
	return nil
}

func runIssuerList(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("[flags]", 0, "the command takes no arguments"); err != nil {
		return err
	}
	resp, err := cmd.Node.ListIssuers(ctx, &waystationv1.ListIssuersRequest{})
	if err != nil {
		return err
	}
	return printIssuers(cmd, resp, resp.GetIssuers()...)
}

func printIssuers(cmd *command.Invocation, answer any, list ...*waystationv1.Issuer) error {
	return cmd.PrintTable(answer, func(w io.Writer) {
		fmt.Fprintln(w, "ISSUER\tURL\tCLIENT\tSIGNING KEYS")
		for _, x := range list {
			s, keys := x.GetSettings(), "fetched"
			if s.GetKeys() != "" {
				keys = "given"
			} else if len(x.GetOutages()) > 0 {
				keys = "stored; " + outageText(x.GetOutages())
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%d, %s\n", command.Printable(x.GetName()), command.Printable(s.GetUrl()), command.OrDash(s.GetClientId()), len(x.GetKeyIds()), keys)
		}
	})
}

// outageText names all nodes, with the time and the error of the first.
func outageText(list []*waystationv1.IssuerOutage) string {
	var nodes []string
	for _, o := range list {
		nodes = append(nodes, o.GetNode())
	}
	return command.Printable(fmt.Sprintf("unreachable from %s since %s: %s", strings.Join(nodes, ", "), command.LocalTime(list[0].GetSince()), list[0].GetError()))
}

func runIssuerDelete(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("NAME [flags]", 1, "want the name of one issuer"); err != nil {
		return err
	}
	resp, err := cmd.Node.DeleteIssuer(ctx, &waystationv1.DeleteIssuerRequest{Name: cmd.Arg(0)})
	if err != nil {
		return err
	}
	return cmd.Printf(resp, "deleted: issuer %s\n", command.Printable(cmd.Arg(0)))
}
