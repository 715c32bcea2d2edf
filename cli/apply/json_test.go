package apply

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func scheduleInJSON(members string) string {
	return `{"namespaces": {"a": {"schedules": {"s": {"cron": "@daily", "repo": "r", ` + members + `}}}}}`
}

// A YAML parser refuses or changes most of these.
func TestAllValidJSONIsReadAsJSON(t *testing.T) {
	for _, x := range []struct{ colon, value string }{
		{": ", `"done \ud83c\udf89"`},
		{": ", `"a\/b"`},
		{": ", "\"a\u0085b\u2028 c\""},
		{": ", "\"a\x7fb\u009f\uffff\""},
		{"\n:\n", `"x"`},
		{strings.Repeat(" ", 2000) + ":", `"x"`},
		{":", `"! \u0000"`},
	} {
		var want string
		testkit.NoError(t, json.Unmarshal([]byte(x.value), &want))
		for _, start := range []string{"", "\ufeff", "\t\r\n"} {
			f, err := parse(start + scheduleInJSON(`"content"`+x.colon+x.value))
			if err != nil || !strings.Contains(describe(f), describe(withContent(t, want))) {
				t.Errorf("%.30q after %q: %v\n%s", x.colon+x.value, start, err, describe(f))
			}
		}
	}
}

// withContent returns the schedule of scheduleInJSON with a content that no parser has read.
func withContent(t *testing.T, content string) *File {
	f, err := Parse("f", []byte(scheduleInJSON(`"content_file": "c"`)), Sources{ReadFile: func(string) ([]byte, error) { return []byte(content), nil }})
	testkit.NoError(t, err)
	return f
}

func TestFaultsInJSONNameTheirLine(t *testing.T) {
	for members, want := range map[string]string{
		"\"content\": \"\\ud83c\\udf89\",\r\n\n\"kinds\": 1": `f:3: "kinds" is not a key`,
		"\n\"repo\": \"again\"":                              `f:2: "repo" is already in line 1`,
		"\n\"kind\": null":                                   "f:2: kind has no value",
		"\n\"kind\": [1e3]":                                  "f:2: kind must be a single value",
	} {
		if _, err := parse(scheduleInJSON(members)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", members, err, want)
		}
	}
}
