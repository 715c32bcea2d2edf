package httpapi

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/waystation/waystation/internal/testkit"
)

// Every string of up to three pieces has the value that encoding/json reads. It is refused if
// encoding/json refuses it or replaces a character.
func TestStringsAreReadAsByTheStandardLibrary(t *testing.T) {
	pieces := []string{
		``, `a`, `ä`, ` `, "\x1f", "\n", "\r", "\xff", `\"`, `\\`, `\/`, `\b`, `\f`, `\n`, `\r`, `\t`, `\x`, `\`,
		`\u00e4`, `\u00E`, `\u00g4`, `\ud83d`, `\ude00`, `xude00`, `\nde00`,
	}
	for _, a := range pieces {
		for _, b := range pieces {
			for _, c := range []string{``, `a`, `\t`, `\ude00`} {
				text := []byte(`"` + a + b + c + `"`)
				var got, want string
				valid := json.Unmarshal(text, &want) == nil && !strings.ContainsRune(want, utf8.RuneError)
				if fault := readJSON(text, func(r *jsonReader) { got = r.text() }); (fault == nil) != valid || valid && got != want {
					t.Errorf("%q: got %q, %v; want %q, valid: %v", text, got, fault, want, valid)
				}
			}
		}
	}
}

func TestEveryFormOfBase64IsRead(t *testing.T) {
	for text, want := range map[string]string{
		`"+/8="`: "\xfb\xff", `"+\/8"`: "\xfb\xff", `"-_8="`: "\xfb\xff", `"-w"`: "\xfb", `"_w=="`: "\xff", `" aGk= "`: "hi", `"aG\r\nk"`: "hi", `""`: "",
	} {
		var got []byte
		testkit.Equal(t, text, readJSON([]byte(text), func(r *jsonReader) { got = r.base64Bytes("text") }), nil)
		testkit.Equal(t, text, string(got), want)
	}
	for text, want := range map[string]string{
		`"+_8="`: "is not valid base64", `"aGl="`: "is not valid base64", `5`: "want a string of base64", `"aG\qk"`: "invalid escape",
		"\"aG\tk\"": "non-control character", `"aGk`: "unexpected EOF",
	} {
		if fault := readJSON([]byte(text), func(r *jsonReader) { r.base64Bytes("text") }); fault == nil || !strings.Contains(fault.Message, want) {
			t.Errorf("%s: %v, want %q", text, fault, want)
		}
	}
}
