package httpapi

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
)

// marshalOver encodes a request body that was decoded from sent and then modified. It preserves the fields in
// sent that the Go type does not have, because both the client and the Docker engine may be newer than these
// Go types.
func marshalOver(sent []byte, changed any) ([]byte, error) {
	text, err := json.Marshal(changed)
	if err != nil {
		return nil, err
	}
	var before, after any
	if err := decodeExactly(sent, &before); err != nil {
		return nil, err
	}
	if err := decodeExactly(text, &after); err != nil {
		return nil, err
	}
	return json.Marshal(addUnknown(strict{}, after, before, reflect.TypeOf(changed)))
}

// decodeExactly decodes JSON and keeps numbers exactly as they are written.
func decodeExactly(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(into)
}

// addUnknown copies the fields that the Go type t does not have from one JSON value to another. List elements
// are matched by position.
func addUnknown(types strict, to, from any, t reflect.Type) any {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if reflect.PointerTo(t).Implements(unmarshaler) {
		return to
	}
	switch from := from.(type) {
	case map[string]any:
		object, ok := to.(map[string]any)
		if !ok {
			return to
		}
		if t.Kind() == reflect.Map {
			for name, value := range from {
				if have, ok := object[name]; ok {
					object[name] = addUnknown(types, have, value, t.Elem())
				}
			}
			return to
		}
		if t.Kind() != reflect.Struct {
			return to
		}
		known := types.fieldsOf(t)
		for name, value := range from {
			field, ok := known[strings.ToLower(name)]
			if !ok {
				object[name] = value
				continue
			}
			for same, have := range object {
				if strings.EqualFold(same, name) {
					object[same] = addUnknown(types, have, value, field)
				}
			}
		}
	case []any:
		list, ok := to.([]any)
		if ok && t.Kind() == reflect.Slice && len(list) == len(from) {
			for i := range list {
				list[i] = addUnknown(types, list[i], from[i], t.Elem())
			}
		}
	}
	return to
}
