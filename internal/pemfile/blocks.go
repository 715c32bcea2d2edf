package pemfile

import (
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	comment  = regexp.MustCompile(`(?m)^[ \t]*#[^\r\n]*`)
	boundary = regexp.MustCompile(`-----(BEGIN|END) ([A-Z0-9 ]+)-----`)
)

// decode returns the PEM blocks of a file. Unlike pem.Decode, it tolerates mixed encodings and changed line breaks,
// which occur in joined or pasted files. A damaged block is an error.
func decode(data []byte) (blocks []*pem.Block, _ error) {
	if len(data) > 1 && data[0] == 0x30 && (data[1] >= 0x80 || int(data[1]) == len(data)-2) { // binary (DER) files start with an ASN.1 sequence
		return nil, errors.New("binary DER or PKCS #12 instead of PEM: convert it with `openssl x509 -inform der`, `openssl pkey -inform der` or `openssl pkcs12 -nodes`")
	}
	// PEM is ASCII. Dropping zero bytes and non-ASCII bytes removes byte order marks, and converts UTF-16 to ASCII.
	ascii := slices.DeleteFunc(data, func(b byte) bool { return b == 0 || b > '~' })
	text := strings.NewReplacer(`\n`, "\n", `\r`, "\n").Replace(comment.ReplaceAllString(string(ascii), ""))
	for pair := range slices.Chunk(boundary.FindAllStringSubmatchIndex(text, -1), 2) {
		begin, end := pair[0], pair[len(pair)-1]
		kind := text[begin[4]:begin[5]]
		damaged := func(why string) error {
			return fmt.Errorf("a damaged %s in block %d: %s; copy the file again", kind, len(blocks)+1, why)
		}
		switch {
		case text[begin[2]:begin[3]] != "BEGIN":
			return nil, damaged("its BEGIN line is missing")
		case text[end[2]:end[5]] != "END "+kind:
			return nil, damaged("its END line is missing")
		}
		body := text[begin[1]:end[0]]
		if strings.Contains(body, "Proc-Type: 4,ENCRYPTED") { // OpenSSL's older format for encrypted keys
			blocks = append(blocks, &pem.Block{Type: encryptedKey})
			continue
		}
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
		if err != nil {
			return nil, damaged("it is not base64")
		}
		blocks = append(blocks, &pem.Block{Type: kind, Bytes: der})
	}
	return blocks, nil
}
