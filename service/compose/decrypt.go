package compose

import (
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
	"github.com/shoal-cluster/shoal/service/compose/encrypted"
)

// Files are decrypted only on request (Input.Keys), because a stack may deliberately pass an encrypted file
// to tasks that have the key.

// encryption returns how a file is encrypted. It also returns the file's content, converted to UTF-8 if the
// file is text.
func encryption(path string, data []byte) (encrypted.Kind, []byte) {
	if text, err := userfile.Text(path, data); err == nil {
		data = withLineFeeds(text)
	}
	return encrypted.KindOf(path, data), data
}

func (d disk) decrypt(path string, data []byte) (secret.Bytes, error) {
	plain, err := encrypted.Decrypt(path, data, *d.keys)
	if err != nil {
		return secret.Bytes{}, fmt.Errorf("cannot decrypt %s: %w", unpacked(path), err)
	}
	return plain, nil
}

// staysEncrypted adds a warning if a file that is used without decryption is encrypted.
func (d disk) staysEncrypted(path string, data []byte, advice string) {
	if kind, _ := encryption(path, data); kind != encrypted.Plain && d.warn != nil {
		d.warn(fmt.Sprintf("%s is encrypted with %s, and its values stay encrypted: %s", unpacked(path), kind, advice))
	}
}

// plainVariables returns the content of an env file, decrypted if necessary, and reports whether it was decrypted.
func (d disk) plainVariables(path string, data []byte) (content []byte, wasEncrypted bool, err error) {
	kind, text := encryption(path, data)
	switch {
	case kind == encrypted.Plain:
		return data, false, nil
	case d.keys == nil && (kind == encrypted.Age || !strings.Contains("\n"+string(text), "\nsops_lastmodified=")):
		return nil, false, fmt.Errorf("%s is encrypted with %s: add the flag %s to decrypt it", unpacked(path), kind, d.keysFlag)
	case d.keys == nil: // A SOPS dotenv file is still a valid env file without decryption.
		d.staysEncrypted(path, data, "add "+d.keysFlag+" to decrypt the values, unless the tasks decrypt them")
		return data, false, nil
	}
	plain, err := d.decrypt(path, text)
	if err == nil && d.warn != nil {
		d.warn(unpacked(path) + ` was decrypted: "service inspect" shows its values in plain text, except for values that are stored only in a secret`)
	}
	return plain.Reveal(), true, err
}

// plainObject returns the data to store for a secret or config, given the content of its file. It decrypts
// only secrets, and only if keys were given.
func (c converter) plainObject(where, path string, data []byte) ([]byte, error) {
	kind, text := encryption(path, data)
	advice := "add " + c.disk.keysFlag + " to decrypt the file, unless the tasks decrypt it"
	key, isSecret := strings.CutPrefix(where, "secrets.")
	if isSecret && kind != encrypted.Plain {
		c.noteEncryptedSecret(key, path)
	}
	switch {
	case kind == encrypted.Plain:
		return data, nil
	case !isSecret:
		advice = "only secrets are decrypted, because the content of a config can be read back from the cluster"
	case c.disk.keys != nil:
		plain, err := c.disk.decrypt(path, text)
		if err != nil {
			return nil, c.checker.errorAt(where+".file", "%v", err)
		}
		c.disk.decrypted.addFile(plain)
		return plain.Reveal(), nil
	}
	c.warn(where+".file", "%s is encrypted with %s, and is stored encrypted: %s", unpacked(path), kind, advice)
	return data, nil
}
