package api

import (
	"bytes"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// The names under which clients send JSON.
var jsonTypes = []string{"application/json", "text/json", "application/x-json", "text/x-json", "json"}

// isJSON says whether a body that may be a packet in JSON, or the content itself, is JSON. Which it is must not depend on
// how a client spells the header: as content, the JSON text would reach the workers.
func isJSON(r *http.Request) (bool, error) {
	types := mediaTypes(r.Header.Values("Content-Type"))
	for _, t := range types {
		if strings.HasPrefix(t, "multipart/") {
			return false, invalid("Content-Type", t+": a form would be stored with its boundaries and headers: "+
				"send the file alone, as curl --data-binary @FILE does; "+octetStreamHint)
		}
	}
	if len(types) > 1 {
		return false, invalid("Content-Type", "names several types: "+strings.Join(types, ", ")+": send one")
	}
	return len(types) == 1 && slices.Contains(jsonTypes, types[0]), nil
}

const octetStreamHint = "with Content-Type: application/octet-stream any body is taken as it is"

// quotedParameter may hold commas and types of its own.
var quotedParameter = regexp.MustCompile(`="[^"]*"`)

// mediaTypes are the different types that the Content-Type headers name, in lower case and without parameters. Clients and
// proxies repeat parameters, types and the whole header, and some leave the semicolon out: mime.ParseMediaType refuses that.
func mediaTypes(headers []string) (types []string) {
	for _, header := range headers {
		for part := range strings.SplitSeq(quotedParameter.ReplaceAllString(header, "="), ",") {
			t := strings.ToLower(strings.Trim(part, " \t\"'"))
			if end := strings.IndexAny(t, "; \t"); end >= 0 {
				t = t[:end]
			}
			if t == "" || strings.Contains(t, "=") || slices.Contains(types, t) { // = is in a parameter behind a comma
				continue
			}
			types = append(types, t)
		}
	}
	return types
}

// CheckEncoding refuses a content that is not compressed as its sender says: workers could not decode it. encoding has the
// wire's numbers.
func CheckEncoding(encoding uint8, content []byte) error {
	matches := true
	switch encoding {
	case 1: // gzip, RFC 1952
		matches = bytes.HasPrefix(content, []byte{0x1f, 0x8b})
	case 2: // zstd, RFC 8878: a frame, or one to be skipped, whose first byte has four free bits
		matches = bytes.HasPrefix(content, []byte{0x28, 0xb5, 0x2f, 0xfd}) ||
			len(content) > 0 && content[0]&0xf0 == 0x50 && bytes.HasPrefix(content[1:], []byte{0x2a, 0x4d, 0x18})
	}
	if matches {
		return nil
	}
	return invalid("content_encoding", "the content is not compressed with "+encodingNames[encoding]+
		": compress it before it is sent, or leave the encoding out")
}
