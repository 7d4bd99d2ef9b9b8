package httpapi

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/containerd/errdefs"
)

// Docker ignores unknown fields in requests, and clients rely on that: they repeat query parameters in the
// body, and add fields of their own. shoal therefore rejects only fields that belong to another version of
// Docker's API. Such fields would be lost because shoal does not store them, and the next client that reads
// the object and writes it back would remove them permanently.
//
// Requests to shoal's own endpoints must not contain any unknown field.

// otherVersions lists the fields of cluster requests that exist in some version of Docker's API from 1.24 to
// 1.56, but not in the SDK's types. The map value is true if 0 is a meaningful setting for the field, in
// which case clients omit the field when it is unset.
var otherVersions = map[string]bool{
	"tasktemplate.resources.swapbytes":               true,  // in API 1.52 and later
	"tasktemplate.resources.memoryswappiness":        true,  // in API 1.52 and later
	"tasktemplate.resources.limits.genericresources": false, // in API 1.32 to 1.40
}

func ofOtherVersion(path string, value json.RawMessage) bool {
	zeroIsSetting, ok := otherVersions[strings.ToLower(path)]
	return ok && (!isEmptyValue(value) || zeroIsSetting && string(value) != "null")
}

// notEmpty reports whether an unknown field has a non-empty value and must be rejected. The empty values
// null, "", 0, false, [] and {} are tolerated, because newer clients send them.
func notEmpty(_ string, value json.RawMessage) bool { return !isEmptyValue(value) }

func isEmptyValue(value json.RawMessage) bool {
	switch strings.Join(strings.Fields(string(value)), "") {
	case "null", `""`, "0", "false", "[]", "{}":
		return true
	}
	return false
}

func notSupported(field string) error {
	return errdefs.ErrNotImplemented.WithMessage(fmt.Sprintf("field %s is not supported by this version of shoal", field))
}

var unmarshaler = reflect.TypeFor[json.Unmarshaler]()

// checkFields returns an error for the first field in a request body that is not supported by the endpoint at
// the given path.
func checkFields(path string, raw json.RawMessage, t reflect.Type) error {
	refused := ofOtherVersion
	if _, path, _ := splitVersion(path); strings.HasPrefix(path, "/shoal/") {
		refused = notEmpty
	}
	if field := (strict{}).firstUnknown(raw, t, "", refused); field != "" {
		return notSupported(field)
	}
	return nil
}

// strict caches the JSON fields of the struct types that occur while one value is checked.
type strict map[reflect.Type]map[string]reflect.Type

// firstUnknown returns the path of the first field in a JSON value that the Go type does not have and that
// the refused function rejects. It returns "" if there is no such field. Like encoding/json, it ignores case.
func (s strict) firstUnknown(raw json.RawMessage, t reflect.Type, path string, refused func(path string, value json.RawMessage) bool) string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if reflect.PointerTo(t).Implements(unmarshaler) {
		return "" // The type has a custom JSON format, so its fields cannot be checked.
	}
	switch t.Kind() {
	case reflect.Struct:
		var object map[string]json.RawMessage
		if json.Unmarshal(raw, &object) != nil {
			return ""
		}
		known := s.fieldsOf(t)
		for name, value := range object {
			field, ok := known[strings.ToLower(name)]
			if !ok {
				if refused(path+name, value) {
					return path + name
				}
				continue
			}
			if at := s.firstUnknown(value, field, path+name+".", refused); at != "" {
				return at
			}
		}
	case reflect.Map:
		var object map[string]json.RawMessage
		if json.Unmarshal(raw, &object) != nil {
			return ""
		}
		for name, value := range object {
			if at := s.firstUnknown(value, t.Elem(), path+name+".", refused); at != "" {
				return at
			}
		}
	case reflect.Slice, reflect.Array:
		var list []json.RawMessage
		if t.Elem().Kind() == reflect.Uint8 || json.Unmarshal(raw, &list) != nil {
			return ""
		}
		for _, value := range list {
			if at := s.firstUnknown(value, t.Elem(), path, refused); at != "" {
				return at
			}
		}
	}
	return ""
}

// fieldsOf returns the types of a struct's fields by lower-case JSON name, including
// those of embedded structs.
func (s strict) fieldsOf(t reflect.Type) map[string]reflect.Type {
	if known, ok := s[t]; ok {
		return known
	}
	known := map[string]reflect.Type{}
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if !f.IsExported() || name == "-" || f.Anonymous && name == "" {
			continue
		}
		if name == "" {
			name = f.Name
		}
		known[strings.ToLower(name)] = f.Type
	}
	s[t] = known
	return known
}
