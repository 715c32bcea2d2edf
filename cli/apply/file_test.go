package apply

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

const sample = `# Queues of the café
x-patient: &patient
  max_attempts: 9
  lease: 5m
namespaces:
  default:
    retention: 7d
    disk_bytes: 10GiB
    groups:
      ci:
        <<: *patient
        lease: 90s
        repos: ["acme/*", "!acme/old"]
        kinds: a, b
        variant_share: 5%
        kind_result_ttl: {big: 1h}
      plain:
---
namespaces:
  team:
    schedules:
      nightly:
        cron: 0 2 * * *
        repo: "007"
        priority: high
        metadata: {n: 010}
        content: |
          é
      weekly: {cron: "@weekly", repo: r, content_file: job.json}
`

func parse(text string) (*File, error) {
	return Parse("f", []byte(text), Sources{Variable: func(string) string { return "" }, ReadFile: func(path string) ([]byte, error) {
		if path != "job.json" {
			return nil, errors.New("no such file")
		}
		return []byte("{}"), nil
	}})
}

// describe prints the values that a file sets.
func describe(f *File) string {
	var out strings.Builder
	add := func(name string, fields []FieldChange) {
		out.WriteString(name + ":")
		for _, c := range fields {
			fmt.Fprintf(&out, " %s=%s", c.Field, c.To)
		}
		out.WriteString("\n")
	}
	for _, ns := range f.namespaces {
		add(ns.name, diffSettings(ns.settings.ProtoReflect().New().Interface(), ns.settings))
		for _, g := range ns.groups {
			add(g.name, diffSettings(g.settings.ProtoReflect().New().Interface(), g.settings))
		}
		for _, s := range ns.schedules {
			add(s.name, diffSchedules(nil, s.definition))
		}
	}
	return out.String()
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	const want = `default: retention=7d disk_bytes=10GiB
ci: max_attempts=9 lease=1m30s kind_result_ttl={big: 1h} variant_share=5% repos=["!acme/old", "acme/*"] kinds=[a, b]
plain:
team:
nightly: cron="0 2 * * *" repo=007 content="é\n" metadata={n: 010} priority=high
weekly: cron="@weekly" repo=r content="{}"
`
	crlf := strings.ReplaceAll(sample, "\n", "\r\n")
	little, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	big, _ := unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String(sample)
	for name, text := range map[string]string{
		"plain": sample, "BOM": "\ufeff" + sample, "CRLF": crlf, "UTF-16LE": little, "UTF-16BE": big,
		"one item in each line": strings.Replace(sample, "kinds: a, b", "kinds: | # one! or two\n          a\n          b", 1),
		"empty documents":       "---\n---\n" + sample + "---\n", "concatenated": strings.Replace(sample, "\n---\n", "\n\ufeff---\n", 1),
	} {
		if f, err := parse(text); err != nil || describe(f) != want {
			t.Errorf("%s: %v\n%s", name, err, describe(f))
		}
	}
	f, err := parse("{\n\t\"namespaces\": {\n\t\t\"a\": {\"groups\": {\"g\": {\"max_batch\": 3, \"paused\": true}}}}}")
	if err != nil || describe(f) != "a:\ng: max_batch=3 paused=true\n" {
		t.Errorf("JSON: %v\n%s", err, describe(f))
	}
}

func TestFaultsNameLineAndRemedy(t *testing.T) {
	const ns = "namespaces:\n  a:\n"
	const group, schedule = ns + "    groups:\n      g:\n        ", ns + "    schedules:\n      s:\n        repo: r\n        "
	for text, want := range map[string]string{
		"":               "f: is empty",
		"# nothing\n":    "f: is empty",
		"```yaml\n" + ns: "Markdown",
		group + "lease:\u00a01s\n        max_batch: 1\n": "no-break",
		"- a":                                "f:1: the file must have lines",
		"namespace:\n":                       "f:1: \"namespace\" is not a key of the file: did you mean namespaces?",
		"groups:\n":                          "f:1: groups belong to a namespace",
		"namespaces:\n  A:\n":                "f:2: namespace \"A\" is not valid",
		ns + "  a:\n":                        "f:3: \"a\" is already in line 2",
		ns + "---\n" + ns:                    "f:5: the namespace \"a\" is already in line 2",
		ns + "\tretention: 1h\n":             "not tabs",
		ns + "    retention: 7\n":            "f:3: retention: \"7\" is not valid: want a duration",
		ns + "    disk_bytes: 1.5GB\n":       "f:3: disk_bytes",
		ns + "    # caf\xe9\n":               "f:3: is not UTF-8",
		"n\x00a\x00":                         "f:1: is not UTF-8",
		ns + "    groups:\n    - g\n":        "f:4: groups must have lines",
		group + "max-attempts: 3\n":          "f:5: \"max-attempts\" is not a key of a group: did you mean max_attempts?",
		group + "max_attempts: 4294967296\n": "f:5: max_attempts",
		group + "lease:\n":                   "f:5: lease has no value",
		group + "paused: maybe\n":            "f:5: paused",
		group + "variant_stopped: x\n":       "is not a key",
		group + "repos:\n        - !old\n":   "f:5: repos: YAML reads \"!old\" as a tag",
		group + "repos: [é, ! old]\n":        "f:5: repos: YAML drops a leading !",
		group + "repos: [acme/{a,b}]\n":      "braces are not expanded",
		group + "variant_share: 5\n":         "a percentage",
		schedule + "cron: */5 * * * *\n":     "in quotes",
		schedule + "kind: k\n":               "f:4: the schedule \"s\" has no cron",
		schedule + "content: {a: 1}\n":       "f:6: content must be a single value",
		schedule + "content_file: x\n":       "f:6: content_file: no such file",
		schedule + "content: x\n        content_file: job.json\n": "f:7: content_file: the schedule also has content",
		"namespaces: &a\n  <<: *a\n":                              "merges itself",
		"namespaces: &a\n  <<: [*a, *a, *a, *a, *a, *a]\n":        "too many values",
	} {
		if _, err := parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Add(`{"namespaces": {"a": {"keep": "2d"}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		file, err := parse(text)
		if _, ok := errors.AsType[*Faults](err); err != nil && !ok {
			t.Errorf("the error is %T", err)
		}
		describe(file)
	})
}
