package httpapi

import (
	"testing"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestFirstErrorOfABodyIsExplained(t *testing.T) {
	limits := wire.DefaultLimits()
	limits.MetadataPairs = 2
	for body, want := range map[string]string{
		" \t\r\n{ \"kind\" : \"k\" , \"position\" : null } \n":                                    "",
		`{"position":{},"content_crc32c":null,"priority":null,"time_to_live":"","created_at":""}`: "",
		`{"metadata":{"a":"1","b":"2"}}`:                                                          "",
		`{"metadata":{"a":"1","b":"2","c":"3"}}`:                                                  "metadata: has more than 2 pairs, the most that are allowed",
		`{"metadata":{"a":null}}`:                                                                 "metadata.a: want a string",
		`{"metadata":5}`:                                                                          "metadata: want an object of strings",
		`{"kind":"k" "x":1}`:                                                                      `body: is not valid JSON at byte 12: invalid character '"' after object value (expecting ',' or '}')`,
		``:                                                                                        "body: want a JSON object",
		`{1:"k"}`:                                                                                 "body: is not valid JSON at byte 1: object member name must be a string",
		`{}{}`:                                                                                    "body: is not valid JSON at byte 2: want nothing more",
		`{"position":5}`:                                                                          "position: want a JSON object",
		`{"position":{"x":5}}`:                                                                    "position.x: is not a field that this call knows",
		`{"position":{"epoch":1}}`:                                                                "position.producer: is missing: a position with an epoch or a sequence needs a producer",
		`{"position":{"sequence":1}}`:                                                             "position.producer: is missing: a position with an epoch or a sequence needs a producer",
		`{"position":{"producer":""}}`:                                                            "position.producer: is empty: give the producer's name, in 1 to 128 bytes of UTF-8",
		`{"position":{"epoch":1e3}}`:                                                              `position.epoch: "1e3": want a whole number from 0 to 18446744073709551615`,
		`{"position":{"epoch":-1}}`:                                                               `position.epoch: "-1": want a whole number from 0 to 18446744073709551615`,
		`{"position":{"epoch":[]}}`:                                                               "position.epoch: want a whole number",
		`{"position":{"epoch":".0"}}`:                                                             `position.epoch: ".0": want a whole number from 0 to 18446744073709551615`,
		`{"text":"a","content_encoding":"gzip"}`:                                                  "content_encoding: the content is not compressed with gzip: compress it before it is sent, or leave the encoding out",
		`{"position":{"epoch":1e+3}}`:                                                             `position.epoch: "1e+3": want a whole number from 0 to 18446744073709551615`,
		`{"content":5}`:                                                                           "content: want a string of base64; text goes into the field text",
		`{"time_to_live":"soon"}`:                                                                 `time_to_live: "soon": want a duration such as "90s", "1h30m" or "7d"`,
		`{"created_at":"today"}`:                                                                  `created_at: "today": want a time such as "2026-01-31T12:00:00Z"`,
		`{"priority":"urgent"}`:                                                                   `priority: "urgent" is unknown: want normal, high, low`,
		`{"priority":true}`:                                                                       "priority: want a whole number",
		`{"text":"a","content":"aGk="}`:                                                           "content: is given together with text: both are the same data, so leave one of them out",
	} {
		got := ""
		if fault := readJSON([]byte(body), func(r *jsonReader) { r.packet(&wire.PacketFields{}, &limits) }); fault != nil {
			got = fault.Error()
		}
		testkit.Equal(t, body, got, want)
	}
}

// Only an invalid value leaves the other elements readable.
func TestSyntaxErrorFailsAWholeList(t *testing.T) {
	for body, whole := range map[string]bool{
		`{"settlements":[{"outcome":"x"},{}]}`:                   false,
		`{"settlements":[{"outcome":"x","error":a},{}]}`:         true,
		`{"settlements":[5,{}]}`:                                 false,
		`{"settlements":[{"next":[{"x":[{}]}],"error":"e"},{}]}`: false,
		`{"settlements":[{"error":"\ud800"},{}]}`:                false,
		`{"settlements":[{"error" "e"},{}]}`:                     true,
		`{"settlements":[{} {}]}`:                                true,
		`{"settlements":{}}`:                                     true,
	} {
		faults := map[int]*refuse.Refusal{}
		fault := readJSON([]byte(body), func(r *jsonReader) { r.settle(&waystationv1.SettleRequest{}, faults, new(wire.DefaultLimits())) })
		testkit.Equal(t, body, []bool{fault != nil, len(faults) == 0}, []bool{whole, whole})
	}
}
