package encrypted

import (
	"errors"
	"fmt"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Keys are the private keys that files are decrypted with.
type Keys struct {
	// Hint tells the user how to provide a key. It is added to the error when no key can decrypt a file.
	Hint       string
	identities []age.Identity
	// tried lists the locations that were searched for keys. A location that had no keys includes the reason.
	tried []string
}

// Add adds the private keys in text, which is an age key file or an SSH private key. Text without a key is
// harmless as long as another key can decrypt the file, so Add also saves its error for Decrypt to report.
// The error never quotes the text.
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

// opaqueKey wraps a private key in a function, so that package fmt cannot print the key.
type opaqueKey func([]*age.Stanza) ([]byte, error)

func (k opaqueKey) Unwrap(stanzas []*age.Stanza) ([]byte, error) { return k(stanzas) }

// Skip records the reason why no keys could be read from a location.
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
	problem := errors.New("no line begins with AGE-SECRET-KEY-")
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for word := range strings.FieldsSeq(line) { // An environment variable may contain several keys on one line.
			keys, err := age.ParseIdentities(strings.NewReader(word))
			switch {
			case err == nil:
				found = append(found, keys...)
			case strings.HasPrefix(word, "AGE-PLUGIN-"):
				problem = errors.New("keys of age plugins are not supported")
			case strings.HasPrefix(word, "AGE-SECRET-KEY-"):
				return nil, errors.New("an age private key is incomplete or mistyped")
			case strings.HasPrefix(word, "age1"):
				problem = errors.New("found a public key instead of a private key, which begins with AGE-SECRET-KEY-")
			}
		}
	}
	if len(found) == 0 {
		return nil, problem
	}
	return found, nil
}

func (k Keys) noMatchingKeyError(recipients string) error {
	text := "no private key was found"
	if len(k.tried) > 0 {
		text = "no matching private key was found in " + strings.Join(k.tried, ", ")
	}
	if k.Hint != "" {
		text += ": " + k.Hint
	}
	return fmt.Errorf("the file is encrypted for %s, and %s", recipients, text)
}
