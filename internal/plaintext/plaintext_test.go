package plaintext

import "testing"

func TestUTF8(t *testing.T) {
	for text, want := range map[string]string{
		"":                                   "",
		"größe":                              "größe",
		"\ufeffgröße\r\n":                    "größe\r\n",
		"\xff\xfeg\x00\xf6\x00=\xd8\x00\xde": "gö😀",
		"\xfe\xff\x00g\x00\xf6":              "gö",
		"\xff\xfe":                           "",
		"\xff\xfeg":                          "\ufffd",
		"\xf6":                               "\xf6",
	} {
		if got := string(UTF8([]byte(text))); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
