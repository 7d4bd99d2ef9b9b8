// Package leanjson encodes and decodes the JSON of the cluster's objects. It handles only the common cases and
// falls back to encoding/json, which remains the reference for the format.
//
// The package exists to save processor time. Compared with encoding/json/v2 of Go 1.27, it encodes and decodes
// tasks and revisions 1.5 to 2 times as fast, and encodes tasks without allocations. For nodes, it is only 1.2 times
// as fast. Its decoder allocates more. To repeat the measurement:
//
//	go test -run '^$' -bench Codecs -benchmem -count 5 ./cluster/lib/leanjson
package leanjson

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// Append appends the JSON encoding of a value, omitting fields that have their zero value. When decoded into
// a new value, the output gives the same result as the output of json.Marshal.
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

// Unmarshal behaves like json.Unmarshal, but uses the fast decoder where possible.
func Unmarshal(text []byte, into any) error {
	if Read(text, into) {
		return nil
	}
	return json.Unmarshal(text, into)
}

// Read decodes JSON like json.Unmarshal and returns true, or leaves into unchanged and returns false. It
// returns false for JSON that is invalid, has unknown fields, or is unusual, for example because it contains
// whitespace. into must point to a zero value.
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

// plainLength returns how many bytes at the start of a text need no escaping in a JSON string.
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
