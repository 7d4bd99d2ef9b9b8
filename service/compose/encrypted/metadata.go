package encrypted

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"filippo.io/age"
)

// metadata is what SOPS adds to a file, with nested names flattened as in its dotenv format: age__list_0__map_enc.
type metadata map[string]string

var errNoMetadata = errors.New("the file has no sops metadata section")

// takeMetadata removes the "sops" section from all documents of a file, and returns the section of the first
// document.
func takeMetadata(parts []table) (metadata, error) {
	m := metadata{}
	for i, part := range parts {
		parts[i] = slices.DeleteFunc(part, func(e entry) bool {
			if section, ok := e.value.(table); ok && e.key == "sops" && i == 0 {
				for _, field := range section {
					m.add(field.key, field.value)
				}
			}
			return e.key == "sops"
		})
	}
	if m["lastmodified"] == "" {
		return nil, errNoMetadata
	}
	return m, nil
}

func (m metadata) add(name string, value any) {
	switch v := value.(type) {
	case nil, comment:
	case table:
		for _, e := range v {
			m.add(name+"__map_"+e.key, e.value)
		}
	case list:
		for i, e := range v {
			m.add(name+"__list_"+strconv.Itoa(i), e.value)
		}
	case time.Time: // YAML parses a timestamp as a time if a formatter has removed its quotes.
		m[name] = v.Format(time.RFC3339)
	default:
		m[name] = fmt.Sprint(v)
	}
}

// dataKey decrypts the SOPS data key, which is the key that the file's values are encrypted with.
func (m metadata) dataKey(keys Keys) ([]byte, error) {
	var recipients, others []string
	var damaged error
	names := slices.Sorted(maps.Keys(m))
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "key_groups__list_1__") }) {
		return nil, errors.New("the file requires keys from several key_groups, which is not supported: " +
			"encrypt the file for a single group with an age recipient")
	}
	for _, name := range names {
		stem, ok := strings.CutSuffix(name, "__map_enc")
		if !ok {
			continue
		}
		if kind, _, _ := strings.Cut(strings.TrimPrefix(stem, "key_groups__list_0__map_"), "__"); kind != "age" {
			others = append(others, kind)
			continue
		}
		recipients = append(recipients, m[stem+"__map_recipient"])
		key, err := decryptAge([]byte(strings.ReplaceAll(m[name], `\n`, "\n")), keys)
		if err == nil {
			return key, nil
		}
		if _, none := errors.AsType[*age.NoIdentityMatchError](err); !none {
			damaged = fmt.Errorf("the file's data key for recipient %s is damaged: %w", recipients[len(recipients)-1], err)
		}
	}
	switch {
	case damaged != nil:
		return nil, damaged
	case len(recipients) > 0:
		return nil, keys.noMatchingKeyError(strings.Join(recipients, ", "))
	case len(others) > 0:
		return nil, fmt.Errorf(
			`the file is encrypted for %s, but only age keys are supported: add an age recipient with "sops rotate -i --add-age"`,
			strings.Join(slices.Compact(others), ", "),
		)
	}
	return nil, errors.New("the file is damaged: its metadata lists no recipient")
}

// rule returns a function that reports whether the value at a key path must be encrypted. If the file uses
// comments to select the encrypted values, only the MAC verifies the selection, and every value that can be
// decrypted is treated as encrypted.
func (m metadata) rule() (func(path []string) bool, error) {
	for _, field := range []string{"unencrypted_suffix", "encrypted_suffix", "unencrypted_regex", "encrypted_regex"} {
		text := m[field]
		if text == "" {
			continue
		}
		matches := func(key string) bool { return strings.HasSuffix(key, text) }
		if strings.HasSuffix(field, "_regex") {
			pattern, err := regexp.Compile(text)
			if err != nil {
				return nil, fmt.Errorf("invalid %s in the SOPS metadata: %w", field, err)
			}
			matches = pattern.MatchString
		}
		selects := strings.HasPrefix(field, "encrypted_")
		return func(path []string) bool { return slices.ContainsFunc(path, matches) == selects }, nil
	}
	return func([]string) bool { return false }, nil
}
