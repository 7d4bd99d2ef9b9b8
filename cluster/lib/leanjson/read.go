package leanjson

import (
	"bytes"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"reflect"
	"strconv"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// reader decodes JSON without whitespace into zero values. Its methods return false for input that they
// cannot handle.
type reader struct{ rest []byte }

// skip consumes the given character if it comes next in the input, and reports whether it did.
func (r *reader) skip(c byte) bool {
	if len(r.rest) == 0 || r.rest[0] != c {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

// word consumes the given string if it comes next in the input, and reports whether it did.
func (r *reader) word(w string) bool {
	if len(r.rest) < len(w) || string(r.rest[:len(w)]) != w {
		return false
	}
	r.rest = r.rest[len(w):]
	return true
}

func (r *reader) take(n int) (text []byte) {
	text, r.rest = r.rest[:n], r.rest[n:]
	return text
}

func (r *reader) value(s *shape, v reflect.Value) bool {
	if (s.elem != nil || s.form == asBytes || s.form == asSecretBytes) && r.word("null") {
		return true
	}
	switch s.form {
	case asBool:
		v.SetBool(r.word("true"))
		return v.Bool() || r.word("false")
	case asInt:
		n, err := strconv.ParseInt(string(r.integer()), 10, 64)
		v.SetInt(n)
		return err == nil && v.Int() == n
	case asUint:
		n, err := strconv.ParseUint(string(r.integer()), 10, 64)
		v.SetUint(n)
		return err == nil && v.Uint() == n
	case asFloat:
		n := len(r.rest) - len(bytes.TrimLeft(r.rest, "+-.0123456789Ee"))
		return json.Unmarshal(r.take(n), v.Addr().Interface()) == nil
	case asString:
		text, ok := r.string()
		v.SetString(text)
		return ok
	case asBytes:
		data, ok := r.bytes()
		v.SetBytes(data)
		return ok
	case asSecret:
		text, ok := r.string()
		*v.Addr().Interface().(*secret.Value) = secret.New(text)
		return ok
	case asSecretBytes:
		data, ok := r.bytes()
		*v.Addr().Interface().(*secret.Bytes) = secret.NewBytes(data)
		return ok
	case asTime, asText:
		text, ok := r.plainString()
		return ok && v.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText(text) == nil
	case asPointer:
		v.Set(reflect.New(v.Type().Elem()))
		return r.value(s.elem, v.Elem())
	case asList:
		return r.skip('[') && r.list(s, v)
	case asMap:
		return r.skip('{') && r.entries(s, v)
	case asStruct:
		return r.skip('{') && r.fields(s, v)
	}
	return false
}

// integer consumes an integer and returns its text. The result is empty if no valid integer comes next.
func (r *reader) integer() []byte {
	first := 0
	if len(r.rest) > 0 && r.rest[0] == '-' {
		first++
	}
	end := first
	for end < len(r.rest) && r.rest[end] >= '0' && r.rest[end] <= '9' {
		end++
	}
	if end > first+1 && r.rest[first] == '0' {
		return nil
	}
	return r.take(end)
}

// plainString consumes a JSON string and returns its content, if the string has no escapes or special
// characters. Otherwise it consumes nothing.
func (r *reader) plainString() ([]byte, bool) {
	if len(r.rest) == 0 || r.rest[0] != '"' {
		return nil, false
	}
	end := 1 + plainLength(r.rest[1:])
	if end == len(r.rest) || r.rest[end] != '"' {
		return nil, false
	}
	return r.take(end + 1)[1:end], true
}

func (r *reader) bytes() ([]byte, bool) {
	text, ok := r.plainString()
	data, err := base64.StdEncoding.AppendDecode([]byte{}, text)
	return data, ok && err == nil
}

func (r *reader) string() (string, bool) {
	if text, ok := r.plainString(); ok {
		return string(text), true
	}
	for i := 1; i < len(r.rest) && r.rest[0] == '"'; i++ {
		switch r.rest[i] {
		case '\\':
			i++
		case '"':
			var s string
			err := json.Unmarshal(r.take(i+1), &s)
			return s, err == nil
		}
	}
	return "", false
}

func (r *reader) list(s *shape, v reflect.Value) bool {
	if r.skip(']') {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		return true
	}
	for i := 0; i == 0 || r.skip(','); i++ {
		v.Grow(1)
		if v.SetLen(i + 1); !r.value(s.elem, v.Index(i)) {
			return false
		}
	}
	return r.skip(']')
}

func (r *reader) entries(s *shape, v reflect.Value) bool {
	if v.Set(reflect.MakeMap(v.Type())); r.skip('}') {
		return true
	}
	key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	for more := true; more; more = r.skip(',') {
		name, ok := r.string()
		if elem.SetZero(); !ok || !r.skip(':') || !r.value(s.elem, elem) {
			return false
		}
		key.SetString(name)
		v.SetMapIndex(key, elem)
	}
	return r.skip('}')
}

func (r *reader) fields(s *shape, v reflect.Value) bool {
	if r.skip('}') {
		return true
	}
	at, seen := -1, uint64(0)
	for more := true; more; more = r.skip(',') {
		name, _ := r.plainString()
		if at = s.find(name, at+1); at < 0 || seen&(1<<at) != 0 || !r.skip(':') {
			return false
		}
		seen |= 1 << at
		if f := &s.fields[at]; !r.value(f.shape, f.of(v)) {
			return false
		}
	}
	return r.skip('}')
}

// find returns the index of the struct field with the given name, or -1. The search starts at the index from,
// because JSON fields usually come in declaration order.
func (s *shape) find(name []byte, from int) int {
	for i := from; i < from+len(s.fields); i++ {
		at := i
		if at >= len(s.fields) {
			at -= len(s.fields)
		}
		if s.fields[at].name == string(name) {
			return at
		}
	}
	return -1
}
