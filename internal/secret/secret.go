// Package secret has types for passwords, keys and tokens that cannot be printed by accident. Every verb of fmt shows
// a placeholder or an address instead of the content, even for an unexported field. Only Reveal and JSON have the content.
package secret

import (
	"encoding/json"
	"fmt"
	"io"
	"unique"
)

// Placeholder is shown instead of a secret.
const Placeholder = "[redacted]"

// Value is a secret text. Its zero value is the empty text, values can be compared with ==, and its JSON is that of a
// string. A field that may be missing in JSON needs the option omitzero, because omitempty has no effect on a struct.
type Value struct {
	// fmt calls no methods of an unexported field, but it never follows a pointer to a string. A handle is such a
	// pointer, and is the same for equal texts.
	text unique.Handle[string]
}

// New returns a text as a secret.
func New(text string) Value {
	if text == "" {
		return Value{}
	}
	return Value{unique.Make(text)}
}

// Reveal returns the text. Call it where the secret is used, and do not keep the result.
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

// MarshalJSON reveals the text, so that it can be stored and sent.
func (v Value) MarshalJSON() ([]byte, error) { return json.Marshal(v.Reveal()) }

// UnmarshalJSON implements json.Unmarshaler.
func (v *Value) UnmarshalJSON(data []byte) error {
	text := v.Reveal() // null changes nothing, as for a string
	err := json.Unmarshal(data, &text)
	*v = New(text)
	return err
}

// NewAll returns texts as secrets. A nil list stays nil.
func NewAll(texts []string) []Value { return convert(texts, New) }

// RevealAll returns the texts of secrets. A nil list stays nil.
func RevealAll(values []Value) []string { return convert(values, Value.Reveal) }

// Bytes is secret binary data, like Value. Its JSON is that of a []byte, and its zero value stands for nil.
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

// MarshalJSON reveals the data, so that it can be stored and sent.
func (b Bytes) MarshalJSON() ([]byte, error) { return json.Marshal(b.Reveal()) }

// UnmarshalJSON implements json.Unmarshaler.
func (b *Bytes) UnmarshalJSON(text []byte) error {
	var data []byte
	err := json.Unmarshal(text, &data)
	*b = NewBytes(data)
	return err
}

// NewAllBytes returns keys as secrets. A nil list stays nil.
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
