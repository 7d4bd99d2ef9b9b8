package encrypted

import (
	"errors"
	"fmt"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"

	"shoal/internal/secret"
)

// Keys are the private keys that files are decrypted with.
type Keys struct {
	// Hint says how to provide a key, for the error if none fits.
	Hint       string
	identities []age.Identity
	// tried has the places that keys were read from, with the reason if they had none.
	tried []string
}

// Add adds the keys in a text: a key file of age, or a private key of SSH. A text that has none is no error as long as
// another key fits, so the error is also kept for Decrypt to report. It never quotes the text.
func (k *Keys) Add(place string, text secret.Value) error {
	found, err := parseKeys(text.Reveal())
	if err != nil {
		k.Skip(place, err)
		return err
	}
	for _, key := range found {
		k.identities = append(k.identities, opaqueKey(key.Unwrap))
	}
	k.tried = append(k.tried, place)
	return nil
}

// opaqueKey is a private key that fmt cannot print.
type opaqueKey func([]*age.Stanza) ([]byte, error)

func (k opaqueKey) Unwrap(stanzas []*age.Stanza) ([]byte, error) { return k(stanzas) }

// Skip records why a place provides no keys.
func (k *Keys) Skip(place string, why error) {
	k.tried = append(k.tried, fmt.Sprintf("%s (%v)", place, why))
}

func parseKeys(text string) (found []age.Identity, err error) {
	switch {
	case KindOf("", []byte(text)) == Age:
		return nil, errors.New("key files with a passphrase are not supported")
	case strings.Contains(text, "PRIVATE KEY-----"):
		key, err := agessh.ParseIdentity([]byte(text))
		if err != nil {
			return nil, errors.New("an SSH key must be Ed25519 or RSA, without a passphrase")
		}
		return []age.Identity{key}, nil
	}
	problem := errors.New("it has no line that begins with AGE-SECRET-KEY-")
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for word := range strings.FieldsSeq(line) { // a variable may have several keys in one line
			keys, err := age.ParseIdentities(strings.NewReader(word))
			switch {
			case err == nil:
				found = append(found, keys...)
			case strings.HasPrefix(word, "AGE-PLUGIN-"):
				problem = errors.New("keys of age plugins are not supported")
			case strings.HasPrefix(word, "AGE-SECRET-KEY-"):
				return nil, errors.New("a key is incomplete or mistyped")
			case strings.HasPrefix(word, "age1"):
				problem = errors.New("it has a public key; the private one begins with AGE-SECRET-KEY-")
			}
		}
	}
	if len(found) == 0 {
		return nil, problem
	}
	return found, nil
}

func (k Keys) noneFits(recipients string) error {
	text := "no key was found"
	if len(k.tried) > 0 {
		text = "no key fits from " + strings.Join(k.tried, ", ")
	}
	if k.Hint != "" {
		text += ": " + k.Hint
	}
	return fmt.Errorf("it is encrypted for %s, and %s", recipients, text)
}
