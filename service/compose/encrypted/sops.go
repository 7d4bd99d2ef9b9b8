package encrypted

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// entry is a key and its value in a SOPS file. The key is empty for a list item. A value is a table, a list,
// a comment or a scalar.
type entry struct {
	key   string
	value any
}

// Tables and lists preserve the order of their entries and their comments. The MAC depends on the order, and
// the decrypted output depends on both.
type (
	table []entry
	list  []entry
)

type comment struct {
	text   string
	inline bool // true if the comment is on the same line as the next value, not above it
}

// maxDepth limits how deeply the values of a SOPS file may be nested.
const maxDepth = 200

var errDeep = fmt.Errorf("values are nested more than %d levels deep", maxDepth)

// document is a parsed SOPS file.
type document struct {
	parts []table // the documents of the file; only a YAML file can have more than one
	meta  metadata
	write func([]table) ([]byte, error)
}

// readSOPS parses a SOPS file. SOPS itself detects the format from the file name. readSOPS also detects the
// format from the content, for names that do not reveal it, such as secrets.env.enc.
func readSOPS(name string, data []byte) (document, error) {
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")) // On Windows, git checks out text files with CRLF line endings.
	hasLine := func(start string) bool {
		return bytes.HasPrefix(data, []byte(start)) || bytes.Contains(data, []byte("\n"+start))
	}
	read, write := readYAML, writeYAML
	switch ext := filepath.Ext(name); {
	case hasLine("sops_lastmodified="):
		read, write = readDotenv, writeDotenv
	case hasLine("[sops]\n"):
		read, write = readINI, writeINI
	case ext == ".yaml" || ext == ".yml":
	case ext == ".json":
		read, write = readJSON, writeJSON
	case bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")):
		read, write = readJSON, writeBinary
	}
	parts, err := read(data)
	if err != nil {
		return document{}, err
	}
	meta, err := takeMetadata(parts)
	return document{parts, meta, write}, err
}

func decryptSOPS(name string, data []byte, keys Keys) ([]byte, error) {
	doc, err := readSOPS(name, data)
	if err != nil {
		return nil, fmt.Errorf("the file is damaged: %w", err)
	}
	key, err := doc.meta.dataKey(keys)
	if err != nil {
		return nil, err
	}
	d := decrypter{sum: sha512.New(), onlyEncrypted: doc.meta["mac_only_encrypted"] == "true"}
	if d.block, err = aes.NewCipher(key); err != nil {
		return nil, fmt.Errorf("invalid SOPS data key: %w", err)
	}
	if d.covers, err = doc.meta.rule(); err != nil {
		return nil, err
	}
	// With mac_only_encrypted, the MAC input starts with a constant, so that a change to this setting is detected.
	if d.onlyEncrypted {
		start := sha256.Sum256([]byte("sops"))
		d.sum.Write(start[:])
	}
	for _, part := range doc.parts {
		if err := d.entries(part, nil, true); err != nil {
			return nil, err
		}
	}
	modified, err := time.Parse(time.RFC3339, doc.meta["lastmodified"])
	if err != nil {
		return nil, fmt.Errorf("the lastmodified field of the SOPS metadata, %q, is not a valid timestamp", doc.meta["lastmodified"])
	}
	if mac, ok := d.open(doc.meta["mac"], modified.Format(time.RFC3339)); !ok || mac != fmt.Sprintf("%X", d.sum.Sum(nil)) {
		return nil, errors.New("the MAC does not match: the file was changed or merged without sops; restore the file, and edit it with sops")
	}
	plain, err := doc.write(doc.parts)
	if err != nil { // Do not return the encoder's error, because it may quote a decrypted value.
		return nil, errors.New(`a decrypted value cannot be written in the format of the file: check the file with "sops -d"`)
	}
	return plain, nil
}

// decrypter decrypts values in place, and computes their MAC.
type decrypter struct {
	block         cipher.Block
	sum           hash.Hash
	onlyEncrypted bool // if true, the MAC does not cover unencrypted values
	// covers reports whether the value at a path must be encrypted.
	covers func(path []string) bool
}

func (d decrypter) entries(all []entry, parent []string, keyed bool) (err error) {
	for i, e := range all {
		path := parent
		if _, isComment := e.value.(comment); keyed && !isComment {
			path = append(slices.Clip(parent), e.key)
		}
		switch v := e.value.(type) {
		case nil:
		case table:
			err = d.entries(v, path, true)
		case list:
			err = d.entries(v, path, false)
		case comment:
			if plain, ok := d.open(v.text, place(path)); ok {
				all[i].value = comment{text: scalarText(plain)}
			}
		default:
			all[i].value, err = d.scalar(v, path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// place returns the additional authenticated data that SOPS uses to encrypt a value. This data binds the
// value to its key path in the file.
func place(path []string) string { return strings.Join(path, ":") + ":" }

func (d decrypter) scalar(value any, path []string) (any, error) {
	text, _ := value.(string)
	plain, opened := d.open(text, place(path))
	switch {
	case opened:
		value = plain
	case value != "" && d.covers(path), d.onlyEncrypted && strings.HasPrefix(text, valuePrefix):
		return nil, fmt.Errorf("the value of %s was changed, moved or added without sops: restore the file, and edit it with sops", strings.Join(path, "."))
	}
	if _, isComment := value.(comment); !isComment && (opened || !d.onlyEncrypted) {
		d.sum.Write([]byte(scalarText(value)))
	}
	return value, nil
}

const valuePrefix = "ENC[AES256_GCM,"

// open decrypts a text of the form ENC[AES256_GCM,data:…,iv:…,tag:…,type:…], and reports whether it is authentic.
func (d decrypter) open(text, place string) (value any, ok bool) {
	text, ok = strings.CutPrefix(text, valuePrefix)
	fields := strings.Split(strings.TrimSuffix(strings.TrimSpace(text), "]"), ",")
	if !ok || len(fields) != 4 {
		return nil, false
	}
	var raw [3][]byte
	for i, name := range []string{"data:", "iv:", "tag:"} {
		var err error
		if raw[i], err = base64.StdEncoding.DecodeString(strings.TrimPrefix(fields[i], name)); err != nil {
			return nil, false
		}
	}
	gcm, err := cipher.NewGCMWithNonceSize(d.block, len(raw[1]))
	if err != nil {
		return nil, false
	}
	plain, err := gcm.Open(nil, raw[1], append(raw[0], raw[2]...), []byte(place))
	if err != nil {
		return nil, false
	}
	value, err = parseTypedValue(string(plain), strings.TrimPrefix(fields[3], "type:"))
	return value, err == nil
}

func parseTypedValue(text, kind string) (any, error) {
	switch kind {
	case "str", "bytes":
		return text, nil
	case "int":
		return strconv.ParseInt(text, 10, 64)
	case "float":
		return strconv.ParseFloat(text, 64)
	case "bool":
		return strconv.ParseBool(text)
	case "time":
		return time.Parse(time.RFC3339Nano, text)
	case "comment":
		return comment{text: text}, nil
	}
	return nil, fmt.Errorf("unknown type %q", kind)
}

// scalarText returns the string form of a value that SOPS uses as input to the MAC.
func scalarText(value any) string {
	switch v := value.(type) {
	case bool:
		if v {
			return "True"
		}
		return "False"
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case time.Time:
		return v.Format(time.RFC3339Nano)
	case comment:
		return v.text
	}
	return fmt.Sprint(value)
}
