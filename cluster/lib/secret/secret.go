// Package secret provides types for passwords, keys and tokens that cannot be printed by accident. Every fmt
// verb prints a placeholder or a memory address instead of the content, even for an unexported field. Only
// Reveal and JSON encoding expose the content.
package secret

import (
	"encoding/json"
	"fmt"
	"io"
	"unique"
)

// Placeholder is shown instead of a secret.
const Placeholder = "[redacted]"

// Value is a secret string. Its zero value is the empty string, values can be compared with ==, and it is
// encoded in JSON as a string. An optional JSON field of this type needs the option omitzero, because
// omitempty has no effect on a struct.
type Value struct {
	// Package fmt does not call the methods of an unexported field, but it also never dereferences a pointer
	// to a string. A unique.Handle is such a pointer, and equal strings have equal handles.
	text unique.Handle[string]
}

// New wraps a string as a secret.
func New(text string) Value {
	if text == "" {
		return Value{}
	}
	return Value{unique.Make(text)}
}

// Reveal returns the secret string. Call it only where the secret is used, and do not store the result.
func (v Value) Reveal() string {
	if v.IsZero() {
		return ""
	}
	return v.text.Value()
}

// IsZero reports whether the text is empty.
func (v Value) IsZero() bool { return v == Value{} }

// Equal reports whether two secrets have the same text.
func (v Value) Equal(other Value) bool { return v == other }

// String returns Placeholder.
func (Value) String() string { return Placeholder }

// Format prints Placeholder for every verb.
func (Value) Format(to fmt.State, _ rune) { _, _ = io.WriteString(to, Placeholder) }

// MarshalJSON encodes the actual secret string, so that it can be stored and sent.
func (v Value) MarshalJSON() ([]byte, error) { return json.Marshal(v.Reveal()) }

// UnmarshalJSON implements json.Unmarshaler.
func (v *Value) UnmarshalJSON(data []byte) error {
	text := v.Reveal() // Start with the current value, so that JSON null changes nothing, as for a plain string.
	err := json.Unmarshal(data, &text)
	*v = New(text)
	return err
}

// NewAll wraps each string as a secret. A nil slice stays nil.
func NewAll(texts []string) []Value { return convert(texts, New) }

// RevealAll returns the plain strings of the given secrets. A nil slice stays nil.
func RevealAll(values []Value) []string { return convert(values, Value.Reveal) }

// Bytes is the equivalent of Value for secret binary data. It is encoded in JSON like a []byte, and its zero
// value represents a nil slice.
type Bytes struct {
	data unique.Handle[string]
}

// NewBytes returns a copy of data as a secret.
func NewBytes(data []byte) Bytes {
	if data == nil {
		return Bytes{}
	}
	return Bytes{unique.Make(string(data))}
}

// Reveal returns a copy of the data. Writing to the copy does not change the secret.
func (b Bytes) Reveal() []byte {
	if b.IsZero() {
		return nil
	}
	return []byte(b.data.Value())
}

// IsZero reports whether the data is nil.
func (b Bytes) IsZero() bool { return b == Bytes{} }

// Equal reports whether two secrets have the same data.
func (b Bytes) Equal(other Bytes) bool { return b == other }

// String returns Placeholder.
func (Bytes) String() string { return Placeholder }

// Format prints Placeholder for every verb.
func (Bytes) Format(to fmt.State, _ rune) { _, _ = io.WriteString(to, Placeholder) }

// MarshalJSON encodes the actual secret data, so that it can be stored and sent.
func (b Bytes) MarshalJSON() ([]byte, error) { return json.Marshal(b.Reveal()) }

// UnmarshalJSON implements json.Unmarshaler.
func (b *Bytes) UnmarshalJSON(text []byte) error {
	var data []byte
	err := json.Unmarshal(text, &data)
	*b = NewBytes(data)
	return err
}

// NewAllBytes wraps each byte slice as a secret. A nil slice stays nil.
func NewAllBytes(keys [][]byte) []Bytes { return convert(keys, NewBytes) }

// RevealAllBytes returns the data of secrets. A nil list stays nil.
func RevealAllBytes(keys []Bytes) [][]byte { return convert(keys, Bytes.Reveal) }

// MapValues converts the values of a map, as in MapValues(logins, New) or MapValues(logins, Value.Reveal). A nil map
// stays nil.
func MapValues[From, To any](byName map[string]From, to func(From) To) map[string]To {
	if byName == nil {
		return nil
	}
	out := make(map[string]To, len(byName))
	for name, value := range byName {
		out[name] = to(value)
	}
	return out
}

func convert[From, To any](list []From, to func(From) To) []To {
	if list == nil {
		return nil
	}
	out := make([]To, len(list))
	for i, element := range list {
		out[i] = to(element)
	}
	return out
}
