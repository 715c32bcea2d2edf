package apikey

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"
)

// A scanner relies on this format.
func TestKeyHasPrefixRandomBitsAndChecksum(t *testing.T) {
	key := New()
	if !regexp.MustCompile(`^wsk_[0-9a-f]{72}$`).MatchString(key) || len(key) != Len || Check(key) != nil {
		t.Fatalf("%q: %v", key, Check(key))
	}
	if want := fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(key[:68]))); key[68:] != want {
		t.Errorf("checksum %s, want %s", key[68:], want)
	}
	if other := New(); other == key || HashOf(other) == HashOf(key) {
		t.Error("two keys are equal")
	}
}

func TestDamagedKeyIsNamedAndNotRepeated(t *testing.T) {
	key := New()
	damaged := map[string]string{
		"": "not a key", `"` + key + `"`: "without quotes", "Bearer " + key: "not a key", strings.ToUpper(key): "not a key",
		key[:40]: "cut off", key[:Len-1]: "cut off", key + "0": "remove what follows", key[:Len-1] + "g": "checksum",
	}
	for i := len(Prefix); i < Len; i++ {
		digit := "0"
		if key[i] == '0' {
			digit = "1"
		}
		damaged[key[:i]+digit+key[i+1:]] = "checksum"
	}
	for text, want := range damaged {
		if err := Check(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(strings.ToLower(err.Error()), key[8:16]) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestRedact(t *testing.T) {
	key := New()
	for text, want := range map[string]string{
		"no key":                  "no key",
		"wsk_tools/wsk_abc":       "wsk_tools/wsk_abc",
		key:                       "wsk_…",
		key[:12]:                  "wsk_…",
		"?a=" + key + "&b=" + key: "?a=wsk_…&b=wsk_…",
	} {
		if got := Redact(text); got != want || Contains(text) != (text != want) {
			t.Errorf("%q: %q, Contains %v", text, got, Contains(text))
		}
	}
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

func TestKeyFilesAsPeopleSaveThem(t *testing.T) {
	key, path := New(), filepath.Join(t.TempDir(), "key")
	for name, x := range map[string]struct{ content, fault string }{
		"bare":       {content: key},
		"CRLF":       {content: key + "\r\n"},
		"CR":         {content: "# ci\r" + key + "\r"},
		"BOM":        {content: "\ufeff" + key + "\n"},
		"UTF-16 LE":  {content: inUTF16(binary.LittleEndian, "# für ci\r\n"+key+"\r\n")},
		"UTF-16 BE":  {content: inUTF16(binary.BigEndian, key)},
		"comments":   {content: "# old: " + New() + "\n\n  " + key + " \t\n  # end"},
		"empty":      {"\n# nothing\n", "is empty"},
		"two keys":   {key + "\n" + New(), "more than one line"},
		"assignment": {"WAYSTATION_KEY=" + key, "not a key"},
		"cut off":    {key[:50], "cut off"},
		"huge":       {strings.Repeat("#\n", maxFileBytes) + key, "want a file with one key"},
	} {
		if err := os.WriteFile(path, []byte(x.content), 0o600); err != nil {
			t.Fatal(err)
		}
		switch got, err := ReadFile(path); {
		case x.fault == "" && (err != nil || got != key):
			t.Errorf("%s: %q, %v", name, got, err)
		case x.fault != "" && (err == nil || got != "" || !strings.Contains(err.Error(), x.fault) || strings.Contains(err.Error(), key[8:16])):
			t.Errorf("%s: %q, %v, want %q", name, got, err, x.fault)
		}
	}
	// Somebody has given the key instead of a file's name.
	if _, err := ReadFile(filepath.Join(t.TempDir(), key)); err == nil || !strings.Contains(err.Error(), "cannot be read") || Contains(err.Error()) {
		t.Error(err)
	}
}

func FuzzKeyText(f *testing.F) {
	key := New()
	for _, seed := range []string{"", key, key[:20], Prefix + key, "# x\r\n" + key, inUTF16(binary.LittleEndian, key), "\xff\xfe\x00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := Parse([]byte(text)); err == nil && Check(got) != nil || err != nil && (got != "" || Contains(err.Error())) {
			t.Errorf("parsed %q, %v", got, err)
		}
		if Check(text) == nil && Redact(text) != Prefix+"…" {
			t.Errorf("a valid key became %q", Redact(text))
		}
		if got := Redact(text + key + text); Contains(got) || strings.Contains(got, key) {
			t.Errorf("a key is left in %q", got)
		}
	})
}
