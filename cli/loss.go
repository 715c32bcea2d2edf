package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// lossFlag defines --yes for a command that destroys data only sometimes.
func lossFlag(cmd *command.Invocation) *bool {
	return cmd.Bool("yes", false, "confirm the loss of data; without it, a command that would destroy any only counts it")
}

// confirmLoss states what a command is about to destroy, as in "delete 2 states". Without a yes, it refuses instead.
func confirmLoss(cmd *command.Invocation, loss string, yes bool) error {
	switch {
	case loss == "":
	case !yes:
		return command.Usagef("%s: this would %s. Nothing was changed: confirm with --yes", cmd.Name(), loss)
	default:
		fmt.Fprintf(cmd.Err, "waystation: %s: this will %s\n", cmd.Name(), loss)
	}
	return nil
}

// confirmDeletion confirms the deletion of a group, or of the context's namespace if the group is empty. effect is what
// happens besides the counted loss. A yes holds even if the count fails, because the deletion reports any error that matters.
func confirmDeletion(ctx context.Context, cmd *command.Invocation, group, effect string, yes bool) error {
	counted, err := cmd.Node.CountLoss(ctx, &waystationv1.CountLossRequest{Group: group})
	if err != nil && !yes {
		return err
	}
	if loss := counted.GetLoss().GetText(); loss != "" {
		effect = loss + ", " + effect
	}
	return confirmLoss(cmd, effect, yes)
}

// changeSettings makes a change that the node refuses if it would destroy data. With a yes, it states the refusal's counts and repeats the change.
func changeSettings(cmd *command.Invocation, yes bool, change func(acceptLoss bool) error) error {
	err := change(false)
	if err == nil {
		return nil
	}
	refusal, isLoss := strings.CutPrefix(err.Error(), "accept_loss: this would ")
	if !isLoss {
		return err
	}
	loss, _, _ := strings.Cut(refusal, ". ")
	if err := confirmLoss(cmd, loss, yes); err != nil {
		return err
	}
	return change(true)
}
