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

	"shoal/internal/secret"
)

// form is how a type is written.
type form int

const (
	unusual form = iota // only encoding/json knows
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

// shape is what writing and reading have to know of a type.
type shape struct {
	form   form
	elem   *shape  // of a pointer, list or map
	fields []field // of a struct, with those of embedded ones
}

type field struct {
	*shape
	name   string
	index  []int
	option string // of its tag
}

// maxFields is how many fields the reader can tell that it has seen.
const maxFields = 64

// shapes remembers the results of shapeOf, by type.
var shapes sync.Map

func shapeOf(t reflect.Type) *shape {
	s, known := shapes.Load(t)
	if !known {
		s, _ = shapes.LoadOrStore(t, describe(t, nil))
	}
	return s.(*shape)
}

// describe returns the shape of a type, which is a part of the outer ones.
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

func ownFormat(t reflect.Type) bool {
	return t == reflect.TypeFor[json.Number]() || slices.ContainsFunc([]reflect.Type{
		reflect.TypeFor[json.Marshaler](), reflect.TypeFor[json.Unmarshaler](),
		reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
	}, reflect.PointerTo(t).Implements)
}

// addFields adds the fields of a struct, which is embedded at an index. It reports whether all are usual ones.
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

// add adds a field. Of two with the same name, the one that is embedded deeper is hidden.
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
	if option == "omitzero" { // a type may have its own idea of zero
		zeroer := reflect.TypeFor[interface{ IsZero() bool }]()
		known := []reflect.Type{reflect.TypeFor[time.Time](), reflect.TypeFor[secret.Value](), reflect.TypeFor[secret.Bytes]()}
		return slices.Contains(known, t) || !t.Implements(zeroer) && !reflect.PointerTo(t).Implements(zeroer)
	}
	return option == "" || option == "omitempty"
}

// of returns the field of a struct.
func (f *field) of(v reflect.Value) reflect.Value {
	for _, i := range f.index {
		v = v.Field(i)
	}
	return v
}
