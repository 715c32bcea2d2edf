package apijson

import (
	"bytes"
	"encoding/json"
	"testing"

	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// The JSON form of each response is checked by the golden files in node/internal/httpapi.

// Every message must marshal without a panic. A panic means that an option in waystation.proto is wrong.
func TestEveryMessageHasAForm(t *testing.T) {
	messages := waystationv1.File_waystation_v1_waystation_proto.Messages()
	for i := range messages.Len() {
		kind := testkit.Must(protoregistry.GlobalTypes.FindMessageByName(messages.Get(i).FullName()))
		RequestKeys(kind.Descriptor())
		if text := Marshal(kind.Zero().Interface()); !json.Valid(text) {
			t.Errorf("%s: %s", kind.Descriptor().Name(), text)
		}
	}
}

func TestOptions(t *testing.T) {
	options := Options{Request: &waystationv1.CancelPacketRequest{RepoId: "r"}, Without: []string{"groups", "leased"}, Error: &waystationv1.Error{Code: "C"}}
	testkit.Equal(t, "cancel", string(options.Append(nil, &waystationv1.CancelPacketResponse{Sequence: 7})),
		`{"repo_id":"r","sequence":"7","cancelled":false,"error":{"code":"C","field":"","message":"","retry_after_ms":"0"}}`)
}

// FuzzMarshal checks that strings and maps are encoded exactly as encoding/json encodes them.
func FuzzMarshal(f *testing.F) {
	for _, seed := range []string{"", "plain <ä>", "\"\\\n\x00\x7f", "\xff\ufffd", "\u2028\u2029"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		metadata := map[string]string{text: text, "b": "", "a": ""}
		var want bytes.Buffer
		encoder := json.NewEncoder(&want)
		encoder.SetEscapeHTML(false)
		testkit.NoError(t, encoder.Encode(metadata))
		if got := Marshal(&waystationv1.CodePacket{Metadata: metadata}); !bytes.Contains(got, bytes.TrimSpace(want.Bytes())) {
			t.Errorf("got %s, want it to contain %s", got, &want)
		}
	})
}
