package setting

import (
	"time"

	"google.golang.org/protobuf/proto"
)

// Settings of feature level levelAlwaysAnswered or later are always in the response of a node that knows them, even if they are 0.
const levelAlwaysAnswered = 11

// Ignored returns the first of the given settings that the answering node is too old to know.
func Ignored(given, answer proto.Message) (s Setting, ok bool) {
	for _, s := range Listed(given) {
		switch {
		case s.GetFeatureLevel() < levelAlwaysAnswered, s.IsZero(given), answer.ProtoReflect().Has(s.Field):
		case s.IsPeriod(given) && AsDuration(s.In(given)).AsDuration() == time.Second: // an older node uses a period of one second anyway
		default:
			return s, true
		}
	}
	return s, false
}
