package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func ruleCommands() []command.Command {
	return []command.Command{
		{Name: "put", Args: "NAME --issuer NAME --allow LIST", Summary: "give permissions to the holders of certain tokens, or replace such a rule", Run: runRulePut},
		{Name: "list", Summary: "list the rules", Run: runRuleList},
		{Name: "delete", Args: "NAME", Summary: "delete a rule, and end the calls that it has admitted", Run: runRuleDelete},
	}
}

func runRulePut(ctx context.Context, cmd *command.Invocation) error {
	f, trust := newKeyFlags(cmd, "rule"), &waystationv1.Trust{}
	f.StringVar(&trust.Issuer, "issuer", "", "`NAME` of the tokens' issuer")
	f.StringArrayVar(&trust.Audiences, "audience", nil, "accept tokens whose claim aud has this `NAME`; may be repeated")
	claims := f.StringArray("claim", nil, "accept only tokens with this claim, `KEY=VALUE`, where a last * makes a prefix; repeat it for more claims, or for more values of one")
	grant := f.grantFlags("; {CLAIM} stands for a claim's value")
	if err := f.parseGrantArgs(grant); err != nil {
		return err
	}
	for _, text := range *claims {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return command.Usagef("rule put: --claim %q: want KEY=VALUE, as in groups=ops", text)
		}
		trust.Claims = append(trust.Claims, &waystationv1.ClaimMatch{Name: name, Values: []string{value}})
	}
	resp, err := cmd.Node.PutRule(ctx, &waystationv1.PutRuleRequest{Name: f.Arg(0), Cluster: *f.cluster, Trust: trust, Grant: grant})
	if err != nil {
		return err
	}
	warnUnconfirmed(cmd.Err, resp.GetUnconfirmed())
	return printRules(cmd, resp, resp.GetRule())
}

func runRuleList(ctx context.Context, cmd *command.Invocation) error {
	f := newKeyFlags(cmd, "rule")
	if err := f.parseKeyArgs(false); err != nil {
		return err
	}
	resp, err := cmd.Node.ListRules(ctx, &waystationv1.ListRulesRequest{Cluster: *f.cluster})
	if err != nil {
		return err
	}
	if !*f.cluster {
		cmd.NoteIfEmpty(ctx, len(resp.GetRules()), "rules")
	}
	return printRules(cmd, resp, resp.GetRules()...)
}

func printRules(cmd *command.Invocation, answer any, list ...*waystationv1.Rule) error {
	return cmd.PrintTable(answer, ruleTable(list))
}

// printRestoredRules lists the rules that a restore or a recovery has brought back, if there are any.
func printRestoredRules(w io.Writer, list []*waystationv1.Rule) error {
	if len(list) == 0 {
		return nil
	}
	fmt.Fprint(w, "\nThe rules below admit tokens. If you had deleted or changed one of them, do that again.\n\n")
	return command.PrintTable(w, ruleTable(list))
}

func ruleTable(list []*waystationv1.Rule) func(io.Writer) {
	return func(w io.Writer) {
		fmt.Fprintln(w, "RULE\tNAMESPACE\tISSUER\tCLAIMS\tALLOWS")
		for _, x := range list {
			claims := "aud=" + strings.Join(x.GetTrust().GetAudiences(), "|")
			for _, c := range x.GetTrust().GetClaims() {
				claims += " " + c.GetName() + "=" + strings.Join(c.GetValues(), "|")
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", command.Printable(x.GetName()), namespaceOrCluster(x.GetNamespace()),
				command.Printable(x.GetTrust().GetIssuer()), command.Printable(claims), grantText(x.GetGrant()))
		}
	}
}

// runRuleDelete fails unless all nodes have confirmed.
func runRuleDelete(ctx context.Context, cmd *command.Invocation) error {
	f := newKeyFlags(cmd, "rule")
	if err := f.parseKeyArgs(true); err != nil {
		return err
	}
	resp, err := cmd.Node.DeleteRule(ctx, &waystationv1.DeleteRuleRequest{Name: f.Arg(0), Cluster: *f.cluster})
	switch nodes := resp.GetUnconfirmed(); {
	case err != nil:
		return err
	case len(nodes) > 0:
		return fmt.Errorf("not confirmed by %s: a node that is cut off follows the rule until it is back, and one that is down learns of this when it starts",
			command.Printable(strings.Join(nodes, ", ")))
	case !resp.GetDeleted():
		return fmt.Errorf("there is no rule %s here, on any node: see `rule list`, also with --namespace or --cluster", command.Printable(f.Arg(0)))
	}
	return cmd.Printf(resp, "deleted: rule %s\n", command.Printable(f.Arg(0)))
}
