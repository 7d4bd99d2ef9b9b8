package leanjson

import (
	"cmp"
	"encoding"
	"encoding/json"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// form is the way in which a Go type is encoded as JSON.
type form int

const (
	unusual form = iota // a type that only encoding/json can handle
	asBool
	asInt
	asUint
	asFloat
	asString
	asBytes
	asSecret
	asSecretBytes
	asTime
	asText
	asPointer
	asList
	asMap
	asStruct
)

// shape holds the information about a Go type that the JSON encoder and decoder need.
type shape struct {
	form   form
	elem   *shape  // the element type of a pointer, slice or map
	fields []field // the fields of a struct, including the fields of embedded structs
}

type field struct {
	*shape
	name   string
	index  []int
	option string // the option in the field's json tag, such as omitempty
}

// maxFields is the maximum number of fields in a struct, because the decoder tracks the fields that it has
// seen in a 64-bit mask.
const maxFields = 64

// shapes caches the results of shapeOf by type.
var shapes sync.Map

func shapeOf(t reflect.Type) *shape {
	s, known := shapes.Load(t)
	if !known {
		s, _ = shapes.LoadOrStore(t, describe(t, nil))
	}
	return s.(*shape)
}

// describe computes the shape of a type. outer lists the types that contain it, so that recursive types can
// be detected.
func describe(t reflect.Type, outer []reflect.Type) *shape {
	switch t {
	case reflect.TypeFor[time.Time]():
		return &shape{form: asTime}
	case reflect.TypeFor[netip.Addr](), reflect.TypeFor[netip.Prefix](), reflect.TypeFor[netip.AddrPort]():
		return &shape{form: asText}
	case reflect.TypeFor[[]byte]():
		return &shape{form: asBytes}
	case reflect.TypeFor[secret.Value]():
		return &shape{form: asSecret}
	case reflect.TypeFor[secret.Bytes]():
		return &shape{form: asSecretBytes}
	}
	if isIntWithText(t) {
		return &shape{form: asText}
	}
	if ownFormat(t) || slices.Contains(outer, t) {
		return &shape{}
	}
	outer = append(outer, t)
	switch k := t.Kind(); {
	case k == reflect.Bool:
		return &shape{form: asBool}
	case k >= reflect.Int && k <= reflect.Int64:
		return &shape{form: asInt}
	case k >= reflect.Uint && k <= reflect.Uint64:
		return &shape{form: asUint}
	case k == reflect.Float32 || k == reflect.Float64:
		return &shape{form: asFloat}
	case k == reflect.String:
		return &shape{form: asString}
	case k == reflect.Pointer:
		return &shape{form: asPointer, elem: describe(t.Elem(), outer)}
	case k == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return &shape{form: asList, elem: describe(t.Elem(), outer)}
	case k == reflect.Map && t.Key().Kind() == reflect.String && !ownFormat(t.Key()):
		return &shape{form: asMap, elem: describe(t.Elem(), outer)}
	case k == reflect.Struct:
		if s := (&shape{form: asStruct}); s.addFields(t, nil, outer) {
			return s
		}
	}
	return &shape{}
}

// isIntWithText reports whether encoding/json writes and reads an integer type as text, such as a version.
func isIntWithText(t reflect.Type) bool {
	has := reflect.PointerTo(t).Implements
	hasText := t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) && has(reflect.TypeFor[encoding.TextUnmarshaler]())
	hasJSON := has(reflect.TypeFor[json.Marshaler]()) || has(reflect.TypeFor[json.Unmarshaler]())
	return t.Kind() == reflect.Int && hasText && !hasJSON
}

func ownFormat(t reflect.Type) bool {
	return t == reflect.TypeFor[json.Number]() || slices.ContainsFunc([]reflect.Type{
		reflect.TypeFor[json.Marshaler](), reflect.TypeFor[json.Unmarshaler](),
		reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
	}, reflect.PointerTo(t).Implements)
}

// addFields adds the fields of a struct that is embedded at the given index path. It reports whether this
// package supports all of the fields.
func (s *shape) addFields(t reflect.Type, at []int, outer []reflect.Type) bool {
	for f := range t.Fields() {
		tag, index := f.Tag.Get("json"), slices.Concat(at, f.Index)
		name, option, _ := strings.Cut(tag, ",")
		switch {
		case tag == "-" || !f.IsExported() && !f.Anonymous:
		case f.Anonymous && name == "":
			if f.Type.Kind() != reflect.Struct || !s.addFields(f.Type, index, outer) {
				return false
			}
		default:
			name = cmp.Or(name, f.Name)
			if !f.IsExported() || !usualName(name) || !usualOption(option, f.Type) || !s.add(field{describe(f.Type, outer), name, index, option}) {
				return false
			}
		}
	}
	return true
}

// add adds a struct field. If two fields have the same name, the more deeply embedded field is hidden.
func (s *shape) add(f field) bool {
	i := slices.IndexFunc(s.fields, func(o field) bool { return o.name == f.name })
	switch {
	case i < 0:
		s.fields = append(s.fields, f)
	case len(f.index) < len(s.fields[i].index):
		s.fields[i] = f
	case len(f.index) == len(s.fields[i].index):
		return false
	}
	return len(s.fields) <= maxFields
}

func usualName(name string) bool {
	return plainLength(name) == len(name) && !strings.ContainsAny(name, "'`")
}

func usualOption(option string, t reflect.Type) bool {
	if option == "omitzero" { // A type may define its own IsZero method, which omitzero must respect.
		zeroer := reflect.TypeFor[interface{ IsZero() bool }]()
		known := []reflect.Type{reflect.TypeFor[time.Time](), reflect.TypeFor[secret.Value](), reflect.TypeFor[secret.Bytes]()}
		return slices.Contains(known, t) || !t.Implements(zeroer) && !reflect.PointerTo(t).Implements(zeroer)
	}
	return option == "" || option == "omitempty"
}

// of returns the value of this field in the struct value v.
func (f *field) of(v reflect.Value) reflect.Value {
	for _, i := range f.index {
		v = v.Field(i)
	}
	return v
}
