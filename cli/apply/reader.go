package apply

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/waystation/waystation/internal/lazy"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/plaintext"
)

const (
	// maxValues limits the values of a file after its aliases are expanded. A text counts once more
	// for every bytesPerValue bytes.
	maxValues     = 1 << 20
	bytesPerValue = 64
	// maxMergeDepth limits how deeply merged mappings (<<) may merge others.
	maxMergeDepth = 16
)

// reader reads YAML nodes strictly, and collects the faults. After a fault it returns a zero value.
type reader struct {
	faults   Faults
	sources  Sources
	secrets  map[string]int  // the line of each key, by its secret's hash
	budget   int             // see maxValues
	bareTags map[[2]int]bool // the line and column of each "!" that is followed by a space
}

// pair is a key and its value. Neither is an alias.
type pair struct{ key, value *yaml.Node }

func (r *reader) fail(at *yaml.Node, format string, args ...any) {
	r.faults.add(at.Line, format, args...)
}

func (r *reader) failValue(p pair, want string) {
	r.fail(p.key, "%s: %.70q is not valid: want %s", p.key.Value, p.value.Value, want)
}

func (r *reader) failUnknownKey(key *yaml.Node, what string, known []string) {
	remedy := "want one of " + strings.Join(known, ", ")
	if len(key.Value) < 100 {
		if near := option.Nearest(key.Value, known); near != "" {
			remedy = "did you mean " + near + "?"
		}
	}
	r.fail(key, "%.70q is not a key of %s: %s", key.Value, what, remedy)
}

// decodeText returns a file as UTF-8 without a byte order mark, or nil after a fault.
func (r *reader) decodeText(data []byte) []byte {
	if len(data) > MaxFileBytes {
		r.faults.add(0, "is larger than %d MiB: split it", MaxFileBytes>>20)
		return nil
	}
	data = plaintext.Joined(data)
	for i, line := range bytes.Split(data, []byte("\n")) {
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			r.faults.add(i+1, "is not UTF-8: save the file as UTF-8")
			return nil
		}
		if bytes.Contains(line, []byte("! ")) {
			r.noteBareTags(i+1, []rune(string(line)))
		}
	}
	return data
}

// noteBareTags records each "!" that is followed by a space. YAML silently drops such a "!" from a value, which would
// turn an exclusion into an inclusion.
func (r *reader) noteBareTags(number int, line []rune) {
	for i := 0; i+1 < len(line) && len(r.bareTags) < maxValues; i++ {
		if line[i] == '!' && line[i+1] == ' ' {
			r.bareTags[[2]int{number, i + 1}] = true
		}
	}
}

var yamlError = lazy.Regexp(`(?s)^yaml: (?:line (\d+): )?(.*)$`)

// failSyntax reports an error of the YAML parser, with a remedy for the common causes.
func (r *reader) failSyntax(text []byte, err error) {
	line, cause := 0, err.Error()
	if m := yamlError().FindStringSubmatch(cause); m != nil {
		line, _ = strconv.Atoi(m[1]) // 0 if there is none
		cause = m[2]
	}
	source := ""
	if lines := strings.Split(string(text), "\n"); line >= 1 && line <= len(lines) {
		source = strings.Join(lines[line-1:min(line+1, len(lines))], "\n") // the parser may name the line before
	}
	remedy := "check the indentation and the quotes"
	switch {
	case strings.Contains(source, "\t"):
		remedy = "indent with spaces, not tabs"
	case bytes.Contains(text, []byte(":\u00a0")) || strings.Contains(source, "\u00a0"):
		remedy = "replace the no-break spaces with ordinary ones"
	case bytes.HasPrefix(bytes.TrimSpace(text), []byte("```")):
		remedy = "remove the lines with ```, which belong to Markdown"
	case strings.Contains(source, "/{"):
		remedy = "braces are not expanded, so write each name in full"
	case strings.ContainsAny(source, "*@!") || strings.Contains(cause, "anchor"):
		remedy = "put a value that begins with *, @ or ! in quotes"
	}
	r.faults.add(line, "is not valid YAML (%s): %s", cause, remedy)
}

// spend reports whether the file may have n more values.
func (r *reader) spend(at *yaml.Node, n int) bool {
	if r.budget >= 0 && r.budget < n {
		r.fail(at, "the file has too many values once its aliases and contents are expanded: split it")
	}
	r.budget -= n
	return r.budget >= 0
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// pairs returns the entries of a mapping, including merged ones. An absent value is an empty mapping.
func (r *reader) pairs(n *yaml.Node, what string) []pair { return r.mergedPairs(n, what, 0) }

func (r *reader) mergedPairs(n *yaml.Node, what string, depth int) (list []pair) {
	switch {
	case isNull(n) || !r.spend(n, 1+len(n.Content)/2):
		return nil
	case depth > maxMergeDepth:
		r.fail(n, "merges itself, or too many other mappings: remove the <<")
		return nil
	case n.Kind != yaml.MappingNode:
		r.fail(n, "%s must have lines of the form `name: value`, with a space after the colon and without a leading -", what)
		return nil
	}
	var merged []pair
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		p := pair{resolve(n.Content[i]), resolve(n.Content[i+1])}
		switch line, twice := lines[p.key.Value]; {
		case p.key.Tag == "!!merge":
			merged = append(merged, r.merge(p.value, what, depth+1)...)
		case p.key.Kind != yaml.ScalarNode || p.key.Value == "" || hasOwnTag(p.key):
			r.fail(p.key, "a key of %s must be a name: put it in quotes", what)
		case twice:
			r.fail(p.key, "%.70q is already in line %d: keep one of the two", p.key.Value, line)
		default:
			lines[p.key.Value], list = p.key.Line, append(list, p)
		}
	}
	for _, p := range merged {
		if _, overridden := lines[p.key.Value]; !overridden {
			lines[p.key.Value], list = p.key.Line, append(list, p)
		}
	}
	return list
}

// merge returns the entries that the value of << adds: one mapping, or a list of them.
func (r *reader) merge(n *yaml.Node, what string, depth int) (list []pair) {
	if n.Kind != yaml.SequenceNode {
		return r.mergedPairs(n, what, depth)
	}
	for _, item := range n.Content {
		if !r.spend(item, 1) {
			break
		}
		list = append(list, r.mergedPairs(resolve(item), what, depth)...)
	}
	return list
}

// hasOwnTag reports whether YAML has read a leading !word as a tag, and so removed it from the value.
func hasOwnTag(n *yaml.Node) bool { return n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!str" }

// scalar returns a single value as it is written, whatever type YAML would give it.
func (r *reader) scalar(p pair) (text string, ok bool) {
	switch n := p.value; {
	case hasOwnTag(n):
		r.fail(p.key, "%s: YAML reads %.70q as a tag: put the value in quotes", p.key.Value, n.Tag)
	case r.bareTags[[2]int{n.Line, n.Column}]:
		r.fail(p.key, "%s: YAML drops a leading !: put the value in quotes, and write no space after the ! of an exclusion", p.key.Value)
	case isNull(n):
		r.fail(p.key, "%s has no value: give one, or remove the line", p.key.Value)
	case n.Kind != yaml.ScalarNode:
		r.fail(p.key, "%s must be a single value: put text with brackets or colons in quotes", p.key.Value)
	default:
		return n.Value, r.spend(p.key, 1+len(n.Value)/bytesPerValue)
	}
	return "", false
}

func (r *reader) text(p pair) string {
	text, _ := r.scalar(p)
	return text
}

var listSeparator = lazy.Regexp(`\s*[,\n]\s*`)

// list reads either a YAML list, or a string whose items are separated by commas or line breaks.
func (r *reader) list(p pair) (list []string) {
	if p.value.Kind != yaml.SequenceNode {
		return listSeparator().Split(strings.TrimSpace(r.text(p)), -1)
	}
	for _, item := range p.value.Content {
		if !r.spend(item, 1) {
			break
		}
		list = append(list, r.text(pair{p.key, resolve(item)}))
	}
	return list
}
