package compose

import (
	"fmt"
	"strings"

	"shoal/cli/compose/encrypted"
	"shoal/internal/secret"
)

// Files are only decrypted on request (Input.Keys): a stack may hand an encrypted file to tasks that have the key.

// encryption returns how a file is encrypted, and its content in UTF-8 if it is a text.
func encryption(path string, data []byte) (encrypted.Kind, []byte) {
	if text, err := Text(path, data); err == nil {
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

// staysEncrypted warns if a file that is used as it is turns out to be encrypted.
func (d disk) staysEncrypted(path string, data []byte, advice string) {
	if kind, _ := encryption(path, data); kind != encrypted.Plain && d.warn != nil {
		d.warn(fmt.Sprintf("%s is encrypted with %s, and its values stay encrypted: %s", unpacked(path), kind, advice))
	}
}

// plainVariables returns the content of a file of variables, and whether it had to be decrypted.
func (d disk) plainVariables(path string, data []byte) (content []byte, wasEncrypted bool, err error) {
	kind, text := encryption(path, data)
	switch {
	case kind == encrypted.Plain:
		return data, false, nil
	case d.keys == nil && (kind == encrypted.Age || !strings.Contains("\n"+string(text), "\nsops_lastmodified=")):
		return nil, false, fmt.Errorf("%s is encrypted with %s: add %s", unpacked(path), kind, d.keysFlag)
	case d.keys == nil: // it still consists of variables
		d.staysEncrypted(path, data, "add "+d.keysFlag+", unless the tasks decrypt them")
		return data, false, nil
	}
	plain, err := d.decrypt(path, text)
	if err == nil && d.warn != nil {
		d.warn(unpacked(path) + ` is decrypted: "service inspect" shows its values wherever they do not become a secret`)
	}
	return plain.Reveal(), true, err
}

// plainObject returns the data of a secret or config, given the content of its file.
func (c converter) plainObject(where, path string, data []byte) ([]byte, error) {
	kind, text := encryption(path, data)
	advice := "add " + c.disk.keysFlag + ", unless the tasks decrypt it"
	switch {
	case kind == encrypted.Plain:
		return data, nil
	case strings.HasPrefix(where, "configs."):
		advice = "configs can be read back, so only secrets are decrypted"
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
