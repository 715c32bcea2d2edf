package cli

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/backup/deadfile"
)

// editedLine is a line of an export that a person or a script may have changed. Its fields hide those of deadfile.Line that have
// several spellings, and those that an import does not use.
type editedLine struct {
	deadfile.Line
	Metadata  map[string]*string `json:"metadata"`
	CreatedAt string             `json:"created_at"`
	Sequence  json.RawMessage    `json:"sequence"`

	At            json.RawMessage `json:"at"`
	Attempts      json.RawMessage `json:"attempts"`
	Failures      json.RawMessage `json:"failures"`
	FirstSequence json.RawMessage `json:"first_sequence"`
}

func parseDeadLetter(text []byte, sameID bool) (client.Packet, error) {
	line, err := decodeLine(text)
	if err != nil {
		return client.Packet{}, err
	}
	if line.Text != "" {
		if len(line.Content) > 0 {
			return client.Packet{}, errors.New("has both content and text: leave one of them out")
		}
		if compressed := indexFold(line.ContentEncoding, wire.EncodingNames()) > 0; compressed {
			return client.Packet{}, fmt.Errorf("text is not compressed with %s: remove content_encoding", line.ContentEncoding)
		}
		line.Content = []byte(line.Text)
	}
	p, err := line.Packet()
	p.Root = wire.UnknownRoot // an imported packet must not supersede others, because they may be newer
	p.FirstWins = sameID      // the import reports a line whose id is taken, and continues
	if sameID || err != nil {
		return p, err
	}
	if line.ClusterID == "" || line.Group == "" || line.Sequence == 0 {
		return client.Packet{}, errors.New("cluster_id, group and sequence are needed to derive a packet id; add them, or use --same-ids")
	}
	p.PacketID, p.IDByContent, p.IDWindow = importID(&line, &p), false, 0 // a repeated import must find the new id
	return p, nil
}

// importID names a dead letter and the version of its packet. So a repeated import is a duplicate, and each correction is a new packet.
func importID(line *deadfile.Line, p *client.Packet) string {
	origin := line.ClusterID
	if line.Namespace != "" && line.Namespace != namespace.DefaultName {
		origin += "." + line.Namespace
	}
	version := sha256.New()
	fmt.Fprintf(version, "%d %d %q %q %q %d %d %t %t ", // maps are printed in the order of their keys
		p.ContentEncoding, p.Priority, p.Kind, p.Metadata, p.Traceparent, p.CreatedAt.Unix(), p.Cost, p.Unordered, p.ForgetIdle)
	version.Write(p.Content)
	return wire.ImportedIDPrefix + fmt.Sprintf("%s/%s/%d/%x", origin, line.Group, line.Sequence, version.Sum(nil)[:4])
}

func decodeLine(text []byte) (_ deadfile.Line, err error) {
	var x editedLine
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 { // the decoder would silently replace invalid bytes
		return x.Line, errors.New("is not UTF-8: save the file as UTF-8")
	}
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields() // a misspelt field name would leave the content empty
	if err := in.Decode(&x); err != nil {
		return x.Line, explainJSON(err)
	}
	if in.InputOffset() < int64(len(bytes.TrimSpace(text))) {
		return x.Line, errors.New("more text follows on the same line: write one dead letter a line, without a comma")
	}
	if number := strings.Trim(string(x.Sequence), `"`); number != "" && number != "null" {
		if x.Line.Sequence, err = strconv.ParseUint(number, 10, 64); err != nil {
			return x.Line, fmt.Errorf("sequence: %.40s: want a whole number", x.Sequence)
		}
	}
	x.Line.Metadata = map[string]string{}
	for key, value := range x.Metadata {
		if value != nil { // null means that the key is missing, as it does for a field
			x.Line.Metadata[key] = *value
		}
	}
	x.Line.CreatedAt, err = parseCreatedAt(x.CreatedAt)
	return x.Line, cmp.Or(checkFields(text), err)
}

// explainJSON describes a decoder's error in the terms of the file.
func explainJSON(err error) error {
	const oneObject = "write each dead letter as one JSON object on one line, as `dead export` and `jq -c` do"
	if _, corrupt := errors.AsType[base64.CorruptInputError](err); corrupt {
		return errors.New("content is not valid base64; text goes into the field text")
	}
	if x, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("is not JSON at byte %d (%w): %s", x.Offset, err, oneObject)
	}
	x, mistyped := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("ends in the middle of a value: " + oneObject)
	case !mistyped:
		return errors.New(strings.TrimPrefix(err.Error(), "json: ") + ": `dead export` writes no such field")
	case x.Field == "":
		return fmt.Errorf("is a JSON %s: %s", x.Value, oneObject)
	}
	want := map[reflect.Kind]string{
		reflect.Bool: "true or false", reflect.Uint32: "a whole number from 0 to 4294967295", reflect.Map: `an object such as {"branch":"main"}`,
	}[x.Type.Kind()]
	return fmt.Errorf("%s: has a JSON %s: want %s", strings.TrimPrefix(x.Field, "Line."), x.Value, cmp.Or(want, "text in double quotes"))
}

// parseCreatedAt reads the time of an exported line. An export's times are in UTC, so this one may lack its zone.
func parseCreatedAt(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, err := apijson.ParseTime(text)
	if err != nil {
		at, err = apijson.ParseTime(text + "Z")
	}
	if err != nil {
		return at, fmt.Errorf("created_at: %.40q: want a time such as 2026-12-01T08:00:00Z or 2026-12-01 09:00:00+01:00", text)
	}
	return at, nil
}

// checkFields refuses a line that has neither content nor text, or that has a field twice, of which
// the decoder would keep only the last. Like the decoder, it ignores the case of names.
func checkFields(line []byte) error {
	in := json.NewDecoder(bytes.NewReader(line))
	values := make(map[string]string)
	_, err := in.Token() // the opening brace
	for err == nil && in.More() {
		var name json.Token
		if name, err = in.Token(); err != nil {
			break
		}
		field := strings.ToLower(fmt.Sprint(name))
		if values[field] != "" {
			return fmt.Errorf("has the field %s twice: leave one of them out", field)
		}
		var value json.RawMessage
		err = in.Decode(&value)
		values[field] = string(value)
	}
	content, text := values["content"], values["text"]
	// An export writes "content":null for an empty packet, but never writes text.
	if err == nil && (content == "" && text == "" || text == "null" && cmp.Or(content, "null") == "null") {
		err = errors.New(`has neither content nor text: for an empty packet, write "text":""`)
	}
	return err
}
