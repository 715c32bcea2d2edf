package cli

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// deadRequest is a request that lists, counts, redrives or discards dead letters.
type deadRequest interface {
	proto.Message
	apijson.DeadLetterConditions
}

// deadConditionFlags defines the flags that select dead letters. The returned function copies their values into a
// request. The request's Letters field must be set before that call.
func deadConditionFlags(ctx context.Context, cmd *command.Invocation) (apply func(deadRequest) error) {
	q, fs := &waystationv1.CountDeadLettersRequest{}, cmd.FlagSet
	fs.StringVar(&q.RepoId, "repo", "", "only dead letters of the repository `REPO`, and of the unordered packets that were sent under that name")
	fs.StringVar(&q.Reason, "reason", "", "only dead letters with the reason `NAME`: "+deadReasons)
	fs.StringVar(&q.ErrorGroup, "error-group", "", "only dead letters of the error group `ID`, as dead count shows it")
	fs.StringVar(&q.ErrorText, "error-text", "", "only dead letters whose last error contains `TEXT`, in any case")
	age := ageFlags(fs)
	fs.String("since", "", "only packets that became dead letters at or after `TIME`, such as 2026-01-31T12:00:00Z")
	fs.String("until", "", "only packets that were dead letters by `TIME`, such as the one that dead count prints")
	return func(req deadRequest) (err error) {
		for _, name := range []string{"error-group", "error-text"} {
			if f := fs.Lookup(name); f.Changed && f.Value.String() == "" { // an empty value probably comes from an unset shell variable
				return command.Usagef("%s: --%s is empty: give a value, or leave the flag out", fs.Name(), name)
			}
		}
		if q.Since, q.Until, err = age(); err != nil {
			return err
		}
		if err := errors.Join(timeFlag(fs, "since", "newer-than", &q.Since), timeFlag(fs, "until", "older-than", &q.Until)); err != nil {
			return err
		}
		if apijson.HasNewConditions(q) || apijson.HasNewConditions(req) {
			if err := command.CheckLevel(ctx, cmd.Node); err != nil {
				return err
			}
		}
		q.RepoId = cmd.LongName(ctx, q.GetRepoId())
		into := req.ProtoReflect()
		q.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			into.Set(into.Descriptor().Fields().ByName(f.Name()), v)
			return true
		})
		return nil
	}
}

// ageFlags defines --older-than and --newer-than. The returned function converts them to times. It
// refuses a negative age, which would be a time in the future and select every dead letter.
func ageFlags(fs *pflag.FlagSet) (age func() (since, until *timestamppb.Timestamp, err error)) {
	older := fs.Duration("older-than", 0, "only dead letters that have been dead for at least `DURATION`")
	newer := fs.Duration("newer-than", 0, "only dead letters that have been dead for less than `DURATION`")
	return func() (since, until *timestamppb.Timestamp, err error) {
		if *older < 0 {
			return nil, nil, command.Usagef("%s: --older-than %v: want an age, such as 24h", fs.Name(), *older)
		}
		if fs.Changed("newer-than") && *newer <= 0 {
			return nil, nil, command.Usagef("%s: --newer-than %v: want an age above 0, such as 24h", fs.Name(), *newer)
		}
		now := time.Now()
		if *newer != 0 {
			since = timestamppb.New(now.Add(-*newer))
		}
		if *older != 0 {
			until = timestamppb.New(now.Add(-*older))
		}
		return since, until, nil
	}
}

// timeFlag parses a timestamp flag such as --since, if it was given. It fails if the matching age flag, such as --newer-than, is given too.
func timeFlag(fs *pflag.FlagSet, name, ageFlag string, at **timestamppb.Timestamp) error {
	if !fs.Changed(name) {
		return nil
	}
	text := fs.Lookup(name).Value.String()
	t, err := apijson.ParseTime(text)
	switch {
	case err != nil || t.UnixMilli() <= 0: // the node would treat a time of 0 as "no limit"
		return command.Usagef("%s: --%s %q: want a time such as 2026-01-31T12:00:00Z; --%s takes an age", fs.Name(), name, text, ageFlag)
	case fs.Changed(ageFlag):
		return command.Usagef("%s: --%s and --%s set the same bound: leave one of them out", fs.Name(), name, ageFlag)
	}
	*at = timestamppb.New(t)
	return nil
}

// lettersFlag defines --letter. The returned function parses its values.
func lettersFlag(ctx context.Context, cmd *command.Invocation) (parse func() ([]*waystationv1.DeadLetterRef, error)) {
	values := cmd.StringArray("letter", nil, "only the dead letter `REPO:SEQUENCE`; may be repeated")
	return func() (letters []*waystationv1.DeadLetterRef, err error) {
		for _, text := range *values {
			at := strings.LastIndexByte(text, ':')
			sequence, err := strconv.ParseUint(text[at+1:], 10, 64)
			if at < 1 || err != nil || sequence == 0 {
				return nil, command.Usagef("%s: --letter %q: want a repository and a sequence, as in acme/api:17", cmd.Name(), text)
			}
			letters = append(letters, &waystationv1.DeadLetterRef{RepoId: cmd.LongName(ctx, text[:at]), Sequence: sequence})
		}
		return letters, nil
	}
}
