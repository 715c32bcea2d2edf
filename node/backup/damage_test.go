package backup

import (
	"bytes"
	"errors"
	"testing"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestEveryFlippedBitOfAHeadIsFound(t *testing.T) {
	var file bytes.Buffer
	if err := writeHead(&file, &waystationv1.GroupHead{Group: 3, Index: 7}); err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * file.Len() {
		b, want := bytes.Clone(file.Bytes()), ErrDamaged
		b[bit/8] ^= 0x80 >> (bit % 8)
		if bit < 9*8+12 { // the magic, or a length of more than 1 MiB
			want = ErrFormat
		}
		if _, err := readHead(bytes.NewReader(b)); !errors.Is(err, want) {
			t.Errorf("bit %d: %v, want %v", bit, err, want)
		}
	}
}

func TestDamagedCompletionMarkIsRefused(t *testing.T) {
	for _, before := range []string{"", "log", beforeDir + "1/below"} {
		if err := swapDatabases(t.TempDir(), before); !errors.Is(err, ErrDamaged) {
			t.Errorf("%q: %v", before, err)
		}
	}
}
