package golden

import (
	"encoding"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"net/netip"
	"reflect"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// value holds a sample value whose JSON encoding is checked. The function empty returns a new value to decode
// into, and is nil for values that are only compared and never decoded.
type value struct {
	filled any
	empty  func() any
}

func newValue(v any) value {
	p := reflect.ValueOf(v)
	if p.Kind() != reflect.Pointer {
		return value{filled: v}
	}
	empty := func() any { return reflect.New(p.Type().Elem()).Interface() }
	filled := empty()
	fill(reflect.ValueOf(filled).Elem(), "value", map[reflect.Type]bool{})
	return value{filled, empty}
}

// fill sets every field of v to a sample value. Each value is derived only from the field's name, so renaming
// types or reordering fields does not change the values.
func fill(v reflect.Value, name string, within map[reflect.Type]bool) {
	if v.CanInterface() && special(v, name) {
		return
	}
	number := 1 + int64(hash(name)%99)
	switch v.Kind() {
	case reflect.Pointer:
		if !within[v.Type().Elem()] {
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem(), name, within)
		}
	case reflect.Struct:
		if within[v.Type()] {
			return // recursive types are filled once
		}
		within[v.Type()] = true
		defer delete(within, v.Type())
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() || f.Anonymous && f.Type.Kind() == reflect.Struct {
				fill(v.Field(i), nameOf(f), within)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), name, within)
	case reflect.Array:
		for i := range v.Len() {
			fill(v.Index(i), name, within)
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, name, within)
		fill(element, name, within)
		v.SetMapIndex(key, element)
	case reflect.String:
		v.SetString(name)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(number)
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(number))
	case reflect.Float32, reflect.Float64:
		v.SetFloat(float64(number) + 0.5)
	case reflect.Interface:
		v.Set(reflect.ValueOf(name))
	default:
		panic(fmt.Sprintf("field %s: no value of a %s can be sent", name, v.Type()))
	}
}

// special sets sample values for byte slices and for types that cannot be filled by reflection, such as time.Time.
func special(v reflect.Value, name string) bool {
	n := byte(1 + hash(name)%99)
	address := netip.AddrFrom4([4]byte{10, 0, n, n})
	var x any
	switch v.Interface().(type) {
	case time.Time:
		x = time.Date(2026, 1, 2, 3, 4, int(n), int(n), time.UTC)
	case netip.Addr:
		x = address
	case netip.Prefix:
		x = netip.PrefixFrom(address, 24)
	case netip.AddrPort:
		x = netip.AddrPortFrom(address, uint16(n))
	case secret.Value:
		x = secret.New(name)
	case secret.Bytes:
		x = secret.NewBytes([]byte(name))
	case json.RawMessage:
		x = json.RawMessage(fmt.Sprintf("%q", name))
	default:
		if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes([]byte(name))
			return true
		}
		if _, ok := v.Interface().(encoding.TextMarshaler); ok && v.Kind() == reflect.Struct {
			panic(fmt.Sprintf("field %s: teach special what a %s may be", name, v.Type()))
		}
		return false
	}
	v.Set(reflect.ValueOf(x).Convert(v.Type()))
	return true
}

// nameOf returns the field's name in JSON.
func nameOf(f reflect.StructField) string {
	if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
		return name
	}
	return f.Name
}

func hash(name string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name)) // Writing to a hash never fails.
	return h.Sum32()
}
