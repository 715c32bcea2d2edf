package apijson

import (
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/internal/days"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// ParseTime reads every time that a user gives: RFC 3339, which may have a space instead of the T. The zone is required.
func ParseTime(text string) (time.Time, error) {
	return time.Parse(time.RFC3339, strings.Replace(strings.ToUpper(text), " ", "T", 1))
}

// ParseSeekTime sets the time of req from "now", "earliest", a time in RFC 3339, or a time relative to
// now such as "-2h". The cluster resolves relative times by its own clock.
func ParseSeekTime(text string, req *waystationv1.SeekGroupRequest) error {
	at, timeErr := ParseTime(text)
	offset, offsetErr := days.Parse(text)
	switch {
	case text == "now":
		req.Ago = durationpb.New(0)
	case text == "earliest":
		req.To = &timestamppb.Timestamp{}
	case timeErr == nil:
		req.To = timestamppb.New(at)
	case offsetErr == nil && offset < 0:
		req.Ago = durationpb.New(offset.Abs())
	case offsetErr == nil && offset > 0:
		return errors.New("a time in the past needs a minus sign: did you mean -" + strings.TrimPrefix(text, "+") + "?")
	default:
		return errors.New("want now, earliest, a time such as 2026-12-01T08:00:00Z, or a time before now such as -2h or -7d")
	}
	return nil
}
