package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	yaml "go.yaml.in/yaml/v3"

	"github.com/waystation/waystation/internal/lazy"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/yamltext"
)

const syntaxHint = "want lines such as `http: 127.0.0.1:7401`"

// readFile reads the settings file: YAML, with the flags' names as keys.
func (l *loader) readFile(path string) {
	data, err := ReadFile(path)
	if err != nil {
		l.errs = append(l.errs, &SettingError{Flag: "config", Source: l.sources["config"], Value: path, Err: err})
		return
	}
	if why := encodingProblem(data); why != "" {
		l.errs = append(l.errs, fmt.Errorf("%s: %s", path, why))
		return
	}
	next := yamltext.Documents(data)
	var doc, more yaml.Node
	if err := next(&doc); err != nil {
		if !errors.Is(err, io.EOF) { // EOF means an empty file
			l.addSyntaxError(path, err)
		}
		return
	}
	root := doc.Content[0]
	switch {
	case root.Tag == "!!null": // nothing but comments
	case root.Kind != yaml.MappingNode:
		l.addErrorAt(path, root, "is not a setting: "+syntaxHint)
	default:
		l.readSettings(path, root)
	}
	if err := next(&more); err == nil {
		l.addErrorAt(path, &more, "begins a second document, which would be ignored: remove the line ---")
	} else if !errors.Is(err, io.EOF) {
		l.addSyntaxError(path, err)
	}
}

// encodingProblem describes mistakes of text editors for which the YAML parser's error would not
// help. It returns "" if there is none.
func encodingProblem(data []byte) string {
	for i, line := range bytes.Split(data, []byte("\n")) {
		if !utf8.Valid(line) {
			return fmt.Sprintf("line %d is not UTF-8: save the file as UTF-8", i+1)
		}
		if key, _, ok := bytes.Cut(line, []byte(":")); ok && bytes.Contains(line[:min(len(key)+3, len(line))], []byte("\u00a0")) {
			return fmt.Sprintf("line %d has a no-break space beside its colon: type it again as an ordinary one", i+1)
		}
	}
	return ""
}

var yamlLine = lazy.Regexp(`^yaml: (?:line (\d+): )?(.*)$`)

// addSyntaxError records a YAML syntax error in the FILE:LINE form of the other errors.
func (l *loader) addSyntaxError(path string, err error) {
	at, what := path, err.Error()
	if m := yamlLine().FindStringSubmatch(what); m != nil {
		if what = m[2]; m[1] != "" {
			at += ":" + m[1]
		}
	}
	l.errs = append(l.errs, fmt.Errorf("%s: is not valid YAML: %s: %s", at, what, syntaxHint))
}

func (l *loader) addErrorAt(path string, at *yaml.Node, format string, args ...any) {
	l.errs = append(l.errs, fmt.Errorf("%s:%d: %s", path, at.Line, fmt.Sprintf(format, args...)))
}

func (l *loader) readSettings(path string, root *yaml.Node) {
	seen := make(map[string]int)
	for i := 0; i+1 < len(root.Content); i += 2 {
		key, value := root.Content[i], root.Content[i+1]
		name := strings.ReplaceAll(key.Value, "_", "-")
		if line := seen[name]; line > 0 {
			l.addErrorAt(path, key, "%q: line %d sets it too: leave one of them out", key.Value, line)
			continue
		}
		seen[name] = key.Line
		l.readSetting(path, name, key, value)
	}
}

func (l *loader) readSetting(path, name string, key, value *yaml.Node) {
	f := l.flags.Lookup(name)
	switch {
	case name == "config":
		l.addErrorAt(path, key, "%q: one settings file cannot name another", key.Value)
	case f == nil && value.Kind == yaml.MappingNode:
		l.addErrorAt(path, key, "%q: settings cannot be nested: write each on its own line, with its flag's name", key.Value)
	case f == nil:
		l.addErrorAt(path, key, "%q: there is no such setting%s", key.Value, option.Suggestion(l.flags, "", name))
	case value.Tag == "!!null":
		l.addErrorAt(path, key, "%q: has no value: %s, or leave the line out", key.Value, valueHint(f))
	case value.Kind == yaml.SequenceNode && name == "join":
		l.addErrorAt(path, key, "%q: is a list: write the addresses on one line, with commas: `%s: %s`", key.Value, key.Value, joinWithCommas(value))
	case value.Kind != yaml.ScalarNode:
		l.addErrorAt(path, key, "%q: has more than one value: %s", key.Value, valueHint(f))
	case !l.isSet(name):
		l.set(f, value.Value, fmt.Sprintf("%s:%d", path, key.Line))
	}
}

// joinWithCommas formats a YAML list as one comma-separated value.
func joinWithCommas(list *yaml.Node) string {
	parts := make([]string, 0, len(list.Content))
	for _, x := range list.Content {
		if x.Kind == yaml.ScalarNode && x.Value != "" {
			parts = append(parts, x.Value)
		}
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ",")
}
