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

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Kind is the program that encrypted a file.
type Kind string

// These constants say which program, if any, encrypted a file.
const (
	Plain Kind = ""
	Age   Kind = "age"
	SOPS  Kind = "SOPS"
)

const ageHeader = "age-encryption.org/v1"

// KindOf detects from a file's content how the file is encrypted. Text must be in UTF-8, without a byte-order mark.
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
		return Plain // The file contains SOPS keywords but has no SOPS metadata, so it is not encrypted.
	}
	return SOPS // A damaged SOPS file also counts as encrypted with SOPS.
}

func armored(data []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(data), []byte(armor.Header)) }

// Decrypt returns the content of an encrypted file, as "age -d" or "sops -d" print it. The returned errors do
// not include the file name, and never quote decrypted data.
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
		return nil, errors.New(
			`the file is corrupted because its line endings were converted: mark the file as "binary" in .gitattributes, or encrypt it with "age --armor"`,
		)
	}
	plain, err := decryptAge(data, keys)
	if none, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		return nil, keys.noMatchingKeyError(fmt.Sprintf("recipients of type %s (age does not record their public keys)", strings.Join(none.StanzaTypes, ", ")))
	}
	return plain, err
}

func decryptAge(data []byte, keys Keys) ([]byte, error) {
	var in io.Reader = bytes.NewReader(data)
	if armored(data) {
		var text bytes.Buffer
		for line := range bytes.Lines(bytes.TrimSpace(data)) { // Trim each line, because pasted text may be indented.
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

// noIdentity is an age identity that matches no file. Passing it makes age report a file's recipients even if
// the user has no keys.
type noIdentity struct{}

func (noIdentity) Unwrap([]*age.Stanza) ([]byte, error) { return nil, age.ErrIncorrectIdentity }
