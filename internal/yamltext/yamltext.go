// Package yamltext parses the files that may be written in YAML or in JSON.
package yamltext

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"go.yaml.in/yaml/v3"
)

// Documents returns a function that parses the next document of a UTF-8 text, and returns io.EOF after the last one.
//
// Valid JSON is parsed as JSON. The YAML parser refuses some of it, such as surrogate pairs and \/, and changes
// strings that contain Unicode's line separators.
func Documents(text []byte) (next func(doc *yaml.Node) error) {
	if !json.Valid(text) {
		documents := yaml.NewDecoder(bytes.NewReader(text))
		return func(doc *yaml.Node) error { return documents.Decode(doc) }
	}
	p := &jsonParser{Decoder: json.NewDecoder(bytes.NewReader(text)), text: text, line: 1}
	p.UseNumber()
	return func(doc *yaml.Node) error {
		if !p.More() {
			return io.EOF
		}
		*doc = yaml.Node{Kind: yaml.DocumentNode, Line: 1, Content: []*yaml.Node{p.value()}}
		return nil
	}
}

// jsonParser converts valid JSON to YAML's nodes.
type jsonParser struct {
	*json.Decoder
	text []byte
	line int   // of the last token
	end  int64 // of the last token
}

func (p *jsonParser) token() json.Token {
	token, _ := p.Token() // cannot fail, because the text is valid
	p.line += bytes.Count(p.text[p.end:p.InputOffset()], []byte("\n"))
	p.end = p.InputOffset()
	return token
}

func (p *jsonParser) value() *yaml.Node {
	token := p.token()
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Line: p.line}
	switch token {
	case nil:
		n.Tag = "!!null"
	case json.Delim('{'):
		n.Kind, n.Tag, n.Content = yaml.MappingNode, "!!map", p.elements()
	case json.Delim('['):
		n.Kind, n.Tag, n.Content = yaml.SequenceNode, "!!seq", p.elements()
	default: // the callers read every scalar as it is written
		n.Value = fmt.Sprint(token)
	}
	return n
}

// elements returns an array's values, or an object's keys and values in turn. It consumes the closing bracket.
func (p *jsonParser) elements() (list []*yaml.Node) {
	for p.More() {
		list = append(list, p.value())
	}
	p.token()
	return list
}
