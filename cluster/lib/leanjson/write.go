package leanjson

import (
	"encoding"
	"encoding/base64"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// writer appends JSON to a buffer. Its methods return false for values that they cannot encode.
type writer struct{ out []byte }

func (w *writer) add(text string) { w.out = append(w.out, text...) }

// end closes a JSON array or object with the given bracket, and removes the trailing comma if there is one.
func (w *writer) end(bracket byte) {
	if last := len(w.out) - 1; w.out[last] == ',' {
		w.out = w.out[:last]
	}
	w.out = append(w.out, bracket)
}

func (w *writer) value(s *shape, v reflect.Value) bool {
	if s.elem != nil && v.IsNil() {
		w.add("null")
		return true
	}
	switch s.form {
	case asBool:
		w.out = strconv.AppendBool(w.out, v.Bool())
	case asInt:
		w.out = strconv.AppendInt(w.out, v.Int(), 10)
	case asUint:
		w.out = strconv.AppendUint(w.out, v.Uint(), 10)
	case asFloat:
		text, err := json.Marshal(v.Interface())
		w.out = append(w.out, text...)
		return err == nil
	case asString:
		w.out = AppendString(w.out, v.String())
	case asBytes:
		w.bytes(v.Bytes())
	case asSecret:
		text, _ := reflect.TypeAssert[secret.Value](v)
		w.out = AppendString(w.out, text.Reveal())
	case asSecretBytes:
		data, _ := reflect.TypeAssert[secret.Bytes](v)
		w.bytes(data.Reveal())
	case asTime, asText:
		return w.text(v)
	case asPointer:
		return w.value(s.elem, v.Elem())
	case asList:
		return w.list(s, v)
	case asMap:
		return w.entries(s, v)
	case asStruct:
		return w.fields(s, v)
	default:
		return false
	}
	return true
}

func (w *writer) bytes(data []byte) {
	if data == nil {
		w.add("null")
		return
	}
	w.add(`"`)
	w.out = append(base64.StdEncoding.AppendEncode(w.out, data), '"')
}

// AppendString appends a string as json.Marshal writes it.
func AppendString(out []byte, s string) []byte {
	if plainLength(s) < len(s) {
		text, _ := json.Marshal(s) // json.Marshal never fails for a string.
		return append(out, text...)
	}
	return append(append(append(out, '"'), s...), '"')
}

func (w *writer) text(v reflect.Value) bool {
	if v.CanAddr() {
		v = v.Addr() // Use a pointer, because putting the value itself into an interface would copy it.
	}
	out, err := appendText(append(w.out, '"'), v.Interface().(encoding.TextMarshaler))
	if err != nil || plainLength(out[len(w.out)+1:]) < len(out)-len(w.out)-1 {
		return false
	}
	w.out = append(out, '"')
	return true
}

func appendText(out []byte, value encoding.TextMarshaler) ([]byte, error) {
	if appender, ok := value.(encoding.TextAppender); ok {
		return appender.AppendText(out)
	}
	text, err := value.MarshalText()
	return append(out, text...), err
}

func (w *writer) list(s *shape, v reflect.Value) bool {
	w.add("[")
	for i := range v.Len() {
		if !w.value(s.elem, v.Index(i)) {
			return false
		}
		w.add(",")
	}
	w.end(']')
	return true
}

func (w *writer) entries(s *shape, v reflect.Value) bool {
	w.add("{")
	keys := v.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
	for _, key := range keys {
		w.out = append(AppendString(w.out, key.String()), ':')
		if !w.value(s.elem, v.MapIndex(key)) {
			return false
		}
		w.add(",")
	}
	w.end('}')
	return true
}

func (w *writer) fields(s *shape, v reflect.Value) bool {
	w.add("{")
	for i := range s.fields {
		f := &s.fields[i]
		v := f.of(v)
		if f.omitted(v) {
			continue
		}
		start := len(w.out)
		w.out = append(append(append(w.out, '"'), f.name...), `":`...)
		named := len(w.out)
		if !w.value(f.shape, v) {
			return false
		}
		// All fields of the nested struct were omitted, so omit the struct too.
		if f.form == asStruct && len(w.out) == named+len("{}") {
			w.out = w.out[:start]
			continue
		}
		w.add(",")
	}
	w.end('}')
	return true
}

// omitted reports whether a field can be left out of the JSON without changing the decoded result.
func (f *field) omitted(v reflect.Value) bool {
	switch f.form {
	case asStruct:
		return false // Empty structs are omitted by writer.fields instead.
	case asBytes, asList, asMap:
		return v.IsNil() || f.option == "omitempty" && v.Len() == 0
	case asTime:
		if t, _ := reflect.TypeAssert[time.Time](v); t.IsZero() {
			return f.option == "omitzero" || t.Location() == time.UTC
		}
		return false
	case unusual:
		return f.option == "omitzero" && v.IsZero()
	}
	return v.IsZero()
}
