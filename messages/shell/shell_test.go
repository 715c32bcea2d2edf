package shell

import "testing"

func TestWord(t *testing.T) {
	for in, want := range map[string]string{
		"acme/api": "acme/api", "": "''", "a b": "'a b'", "a$(x)b": "'a$(x)b'", "it's": `'it'\''s'`, "größe": "'größe'",
		"a\n'1": `$'a\012\0471'`, "\u009b": `$'\302\233'`,
	} {
		if got := Quote(in); got != want {
			t.Errorf("%q: got %s, want %s", in, got, want)
		}
	}
}
