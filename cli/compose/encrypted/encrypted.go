// Package encrypted reads files that are encrypted with age, or with SOPS for age recipients.
package encrypted

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"shoal/internal/secret"
)

// Kind is the program that encrypted a file.
type Kind string

// The kinds of files.
const (
	Plain Kind = ""
	Age   Kind = "age"
	SOPS  Kind = "SOPS"
)

const ageHeader = "age-encryption.org/v1"

// KindOf tells from its content how a file is encrypted. Text must be in UTF-8, without a byte-order mark.
func KindOf(name string, data []byte) Kind {
	if bytes.HasPrefix(data, []byte(ageHeader+"\n")) || bytes.HasPrefix(data, []byte(ageHeader+"\r\n")) || armored(data) {
		return Age
	}
	for _, word := range []string{valuePrefix, "sops", "lastmodified"} {
		if !bytes.Contains(data, []byte(word)) {
			return Plain
		}
	}
	if _, err := readSOPS(name, data); errors.Is(err, errNoMetadata) {
		return Plain // it only quotes such a file
	}
	return SOPS // also if it is damaged
}

func armored(data []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(data), []byte(armor.Header)) }

// Decrypt returns the content of an encrypted file, as "age -d" or "sops -d" print it. Errors do not name the file.
// They never quote what was decrypted.
func Decrypt(name string, data []byte, keys Keys) (secret.Bytes, error) {
	plain, err := decrypt(name, data, keys)
	if err != nil {
		return secret.Bytes{}, err
	}
	return secret.NewBytes(plain), nil
}

func decrypt(name string, data []byte, keys Keys) ([]byte, error) {
	if KindOf(name, data) == SOPS {
		return decryptSOPS(name, data, keys)
	}
	if bytes.HasPrefix(data, []byte(ageHeader+"\r\n")) {
		return nil, errors.New(`its line ends were converted, which destroys a binary file: mark it as "binary" in .gitattributes, or encrypt it with "age --armor"`)
	}
	plain, err := decryptAge(data, keys)
	if none, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		return nil, keys.noneFits(fmt.Sprintf("recipients that age does not record, of type %s", strings.Join(none.StanzaTypes, ", ")))
	}
	return plain, err
}

func decryptAge(data []byte, keys Keys) ([]byte, error) {
	var in io.Reader = bytes.NewReader(data)
	if armored(data) {
		var text bytes.Buffer
		for line := range bytes.Lines(bytes.TrimSpace(data)) { // pasted text may be indented
			text.Write(bytes.TrimSpace(line))
			text.WriteByte('\n')
		}
		in = armor.NewReader(&text)
	}
	out, err := age.Decrypt(in, append([]age.Identity{noIdentity{}}, keys.identities...)...)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(out)
}

// noIdentity fits no file. With it, age reports the recipients of a file even if there are no keys.
type noIdentity struct{}

func (noIdentity) Unwrap([]*age.Stanza) ([]byte, error) { return nil, age.ErrIncorrectIdentity }
