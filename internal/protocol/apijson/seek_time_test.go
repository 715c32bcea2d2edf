package apijson

import (
	"fmt"
	"strings"
	"testing"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestParseSeekTime(t *testing.T) {
	for text, want := range map[string]string{
		"now": "ago 0s", "-2h": "ago 2h0m0s", "-1d": "ago 24h0m0s", "earliest": "to 0", "1970-01-01T01:00:07+01:00": "to 7",
		"2h": "did you mean -2h?", "+2h": "did you mean -2h?", "": "want now", "latest": "want now", "2026-12-01": "want now", "0s": "want now",
	} {
		req := &waystationv1.SeekGroupRequest{}
		got := fmt.Sprint(ParseSeekTime(text, req))
		if req.GetAgo() != nil {
			got = fmt.Sprint("ago ", req.GetAgo().AsDuration())
		}
		if req.GetTo() != nil {
			got = fmt.Sprint("to ", req.GetTo().GetSeconds())
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func FuzzParseSeekTime(f *testing.F) {
	f.Add("-7d")
	f.Add("2026-12-01T08:00:00Z")
	f.Fuzz(func(t *testing.T, text string) {
		req := &waystationv1.SeekGroupRequest{}
		err := ParseSeekTime(text, req)
		if (err == nil) != ((req.GetTo() != nil) != (req.GetAgo() != nil)) || req.GetAgo().AsDuration() < 0 {
			t.Fatalf("%q: %v, %v", text, req, err)
		}
	})
}

func TestTimeMayHaveASpaceButNeedsAZone(t *testing.T) {
	for text, valid := range map[string]bool{
		"2026-12-01T08:00:00Z": true, "2026-12-01 08:00:00Z": true, "2026-12-01 09:00:00.000+01:00": true, "2026-12-01t08:00:00z": true,
		"2026-12-01 08:00:00": false, "2026-12-01T09:00:00 01:00": false, "2026-12-01": false, "": false,
	} {
		if at, err := ParseTime(text); (err == nil) != valid || valid && at.Unix() != 1796112000 {
			t.Errorf("%q: %v, %v", text, at, err)
		}
	}
}
