// Package leanjson writes and reads the JSON of the cluster's objects several times as fast as encoding/json,
// which remains the definition of the format. It knows only the usual cases, and leaves all others to that package.
package leanjson

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// Append appends a value in JSON, without fields that have their zero value. Decoded into a new value, the
// text gives the same as that of json.Marshal.
func Append(out []byte, v any) ([]byte, error) {
	if p := reflect.ValueOf(v); p.Kind() == reflect.Pointer && !p.IsNil() {
		w := writer{out: out}
		if w.value(shapeOf(p.Type().Elem()), p.Elem()) {
			return w.out, nil
		}
	}
	text, err := json.Marshal(v)
	return append(out, text...), err
}

// Unmarshal does what json.Unmarshal does.
func Unmarshal(text []byte, into any) error {
	if Read(text, into) {
		return nil
	}
	return json.Unmarshal(text, into)
}

// Read decodes a text as json.Unmarshal does, or changes nothing and returns false. It does so for any text that is
// invalid or has unknown fields, and for unusual ones, such as those with spaces. into must point to a zero value.
func Read(text []byte, into any) bool {
	p := reflect.ValueOf(into)
	if p.Kind() != reflect.Pointer || p.IsNil() || !p.Elem().IsZero() {
		return false
	}
	r := reader{rest: bytes.TrimSuffix(text, []byte("\n"))}
	if r.value(shapeOf(p.Type().Elem()), p.Elem()) && len(r.rest) == 0 {
		return true
	}
	p.Elem().SetZero()
	return false
}

// plainLength returns how many bytes at the start of a text stand for themselves in a string of JSON.
func plainLength[T string | []byte](text T) int {
	for i := range len(text) {
		if !plain[text[i]] {
			return i
		}
	}
	return len(text)
}

var plain = func() (is [256]bool) {
	for c := ' '; c <= '~'; c++ {
		is[c] = !bytes.ContainsRune([]byte(`"\<>&`), c)
	}
	return is
}()
