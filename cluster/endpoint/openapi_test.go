package endpoint

import (
	"bytes"
	"encoding"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/filters"
)

var update = flag.Bool("update", false, "write docs/openapi.json")

// object is a JSON object of the OpenAPI document.
type object = map[string]any

// TestOpenAPIIsCurrent generates the OpenAPI document from the declarations, and compares it with docs/openapi.json.
func TestOpenAPIIsCurrent(t *testing.T) {
	const file = "../../docs/openapi.json"
	var want bytes.Buffer
	encoder := json.NewEncoder(&want)
	encoder.SetIndent("", " ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(openAPI()); err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(file, want.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, _ := os.ReadFile(file); !bytes.Equal(got, want.Bytes()) {
		t.Error("docs/openapi.json is stale: run go test ./cluster/endpoint -run OpenAPI -update")
	}
}

func TestRightsAndPlacementsAreDescribed(t *testing.T) {
	for _, s := range All() {
		if describeRights(s.Rights) == "" || placements[s.RunsOn] == "" {
			t.Errorf("the rights or the placement of %s have no description", s.Name)
		}
	}
}

func openAPI() object {
	text := object{"type": "string"}
	types := schemas{"Error": object{"type": "object", "properties": object{"message": text, "Code": text, "Kind": text, "Name": text}}}
	paths := map[string]object{}
	for _, spec := range All() {
		if paths[spec.Path] == nil {
			paths[spec.Path] = object{}
		}
		paths[spec.Path][strings.ToLower(spec.Method)] = operation(spec, types)
	}
	return object{
		"openapi": "3.1.0",
		"info": object{
			"title":       "shoal API",
			"version":     "1",
			"description": "The endpoints that shoal adds to the Docker Engine API. See api.md.",
		},
		"paths":    paths,
		"security": []object{{"token": []string{}}, {"certificate": []string{}}, {}},
		"components": object{
			"schemas": types,
			"securitySchemes": object{
				"token":       object{"type": "http", "scheme": "bearer"},
				"certificate": object{"type": "mutualTLS"},
			},
		},
	}
}

func operation(s *Spec, types schemas) object {
	success := object{"description": http.StatusText(s.Status)}
	if content := types.content(s.Response, s.ResponseMedia); content != nil {
		success["content"] = content
	}
	failure := object{
		"description": "Error",
		"content":     object{"application/json": object{"schema": object{"$ref": "#/components/schemas/Error"}}},
	}
	op := object{
		"operationId": s.Name,
		"summary":     s.Name + " " + s.Summary + ".",
		"description": describeRights(s.Rights) + " " + placements[s.RunsOn],
		"responses":   object{strconv.Itoa(s.Status): success, "default": failure},
	}
	if content := types.content(s.Request, s.RequestMedia); content != nil {
		op["requestBody"] = object{"content": content}
	}
	var parameters []object
	if name := s.Variable(); name != "" {
		parameters = append(parameters, object{"name": name, "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	for field := range s.Params.Fields() {
		parameter := object{"name": field.Tag.Get("query"), "in": "query", "schema": types.of(field.Type)}
		if name := field.Tag.Get("header"); name != "" {
			parameter["name"], parameter["in"] = name, "header"
		}
		parameters = append(parameters, parameter)
	}
	if s.AllowsStale {
		parameters = append(parameters, object{"name": AllowStaleHeader, "in": "header", "schema": object{"type": "boolean"}})
	}
	if parameters != nil {
		op["parameters"] = parameters
	}
	return op
}

var placements = map[Placement]string{
	AnyNode:       "The node that gets the request answers it.",
	Leader:        "Managers forward the request to the leader.",
	AnyManager:    "The manager that gets the request answers it.",
	LeaderOrLocal: "Managers forward the request to the leader, or answer it themselves if there is no leader.",
	LeaderDuplex:  "Managers forward the request to the leader. The request body continues during the response.",
}

func describeRights(r Rights) string {
	if r.OrVerb != "" {
		return fmt.Sprintf(`Requires the right "%s %s" or "%s %[2]s".`, r.Verb, r.Kind, r.OrVerb)
	}
	return map[Rule]string{
		SomeObjects:   fmt.Sprintf("Requires the right \"%s %s\".", r.Verb, r.Kind),
		AllObjects:    fmt.Sprintf("Requires the right \"%s %s\" in all stacks.", r.Verb, r.Kind),
		Admin:         "Requires the admin role.",
		LocalAdmin:    "Requires the admin role, and works only on the node's own socket.",
		Authenticated: "Any authenticated caller may use it.",
		Public:        "Requires no API credentials.",
	}[r.Rule]
}

// schemas has the JSON schemas of named struct types.
type schemas map[string]object

// content describes a body. It returns nil if there is no body.
func (s schemas) content(t reflect.Type, media string) object {
	switch t {
	case reflect.TypeFor[None]():
		return nil
	case reflect.TypeFor[Stream]():
		return object{media: object{}}
	}
	return object{"application/json": object{"schema": s.of(t)}}
}

// of returns the schema of the JSON that encoding/json writes for a type.
func (s schemas) of(t reflect.Type) object {
	switch {
	case t.Kind() == reflect.Pointer:
		return nullable(s.of(t.Elem()))
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[time.Duration]():
		return object{"type": "integer", "description": "nanoseconds"}
	case t == reflect.TypeFor[filters.Args]():
		return object{"type": "string", "description": "filters as a JSON object, as in the Docker Engine API"}
	case t.PkgPath() == "github.com/shoal-cluster/shoal/cluster/lib/secret":
		return object{"type": []string{"string", "null"}, "format": "password"}
	case t.Implements(reflect.TypeFor[json.Marshaler]()):
		return object{} // The type writes its own JSON.
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return object{"type": "string"}
	}
	switch t.Kind() {
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Interface:
		return object{}
	case reflect.Map:
		return nullable(object{"type": "object", "additionalProperties": s.of(t.Elem())})
	case reflect.Slice, reflect.Array:
		if t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 {
			return nullable(object{"type": "string", "contentEncoding": "base64"})
		}
		return nullable(object{"type": "array", "items": s.of(t.Elem())})
	case reflect.Struct:
		return s.ofStruct(t)
	}
	return object{"type": "integer"}
}

func (s schemas) ofStruct(t reflect.Type) object {
	if t.Name() == "" {
		return object{"type": "object", "properties": s.properties(t)}
	}
	name := t.String()
	if s[name] == nil {
		s[name] = object{"type": "object"} // A type that contains itself finds this entry.
		s[name]["properties"] = s.properties(t)
	}
	return object{"$ref": "#/components/schemas/" + name}
}

func (s schemas) properties(t reflect.Type) object {
	embedded, own := object{}, object{}
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		inner := field.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		switch {
		case field.Anonymous && name == "" && inner.Kind() == reflect.Struct:
			maps.Copy(embedded, s.properties(inner))
		case name == "-" || !field.IsExported():
		case name == "":
			own[field.Name] = s.of(field.Type)
		default:
			own[name] = s.of(field.Type)
		}
	}
	maps.Copy(embedded, own)
	return embedded
}

// nullable also allows null, which is how encoding/json writes a nil pointer, slice or map.
func nullable(schema object) object {
	switch kind := schema["type"].(type) {
	case string:
		schema["type"] = []string{kind, "null"}
	case nil:
		if len(schema) > 0 {
			return object{"anyOf": []object{schema, {"type": "null"}}}
		}
	}
	return schema
}
