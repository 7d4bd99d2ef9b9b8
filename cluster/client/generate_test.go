package client

import (
	"flag"
	"fmt"
	"go/format"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

var update = flag.Bool("update", false, "write methods.go")

// TestMethodsAreCurrent generates the client's methods from the declarations, and compares them with methods.go.
func TestMethodsAreCurrent(t *testing.T) {
	g := generator{imports: map[string]bool{"context": true, "io": true, "net/http": true, "github.com/shoal-cluster/shoal/cluster/endpoint": true}}
	for _, spec := range endpoint.All() {
		g.method(spec)
	}
	want, err := g.source()
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile("methods.go", want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, _ := os.ReadFile("methods.go"); string(got) != string(want) {
		t.Error("methods.go is stale: run go test ./cluster/client -run MethodsAreCurrent -update")
	}
}

type generator struct {
	imports map[string]bool
	methods strings.Builder
}

// typeName returns the name of a type in Go source, and records the import that it needs.
func (g *generator) typeName(t reflect.Type) string {
	named := t
	for named.Name() == "" {
		named = named.Elem()
	}
	if named.PkgPath() != "" {
		g.imports[named.PkgPath()] = true
	}
	return t.String()
}

func (g *generator) method(s *endpoint.Spec) {
	none, stream := reflect.TypeFor[endpoint.None](), reflect.TypeFor[endpoint.Stream]()
	signature := "ctx context.Context"
	ref, params, request := `""`, "endpoint.None{}", "endpoint.None{}"
	if s.Variable() != "" {
		ref = s.Variable()
		signature += ", " + ref + " string"
	}
	if s.Params != none {
		params = "params"
		signature += ", params " + g.typeName(s.Params)
	}
	switch {
	case s.Request == stream:
		request = "body"
		signature += ", body io.Reader"
	case s.Request != none:
		request = "request"
		signature += ", request " + g.typeName(s.Request)
	case s.Response == stream:
		request = "nil"
	}
	args := fmt.Sprintf("(ctx, c, endpoint.%s, %s, %s, %s)", s.Name, ref, params, request)

	result, body := "("+g.typeName(s.Response)+", error)", "return Call"+args
	switch {
	case s.Response == stream:
		result, body = "(*http.Response, error)", "return Open"+args
	case s.Request == stream:
		body = "return decode[" + g.typeName(s.Response) + "](Open" + args + ")"
	case s.Response == none:
		result, body = "error", "_, err := Call"+args+"\nreturn err"
	}
	fmt.Fprintf(&g.methods, "\n// %s %s.\n", s.Name, s.Summary)
	fmt.Fprintf(&g.methods, "func (c *Client) %s(%s) %s {\n%s\n}\n", s.Name, signature, result, body)
}

func (g *generator) source() ([]byte, error) {
	var standard, others string
	for _, path := range slices.Sorted(maps.Keys(g.imports)) {
		if strings.Contains(path, ".") {
			others += fmt.Sprintf("%q\n", path)
		} else {
			standard += fmt.Sprintf("%q\n", path)
		}
	}
	const header = "// Code generated from package endpoint by TestMethodsAreCurrent. DO NOT EDIT.\n\npackage client\n\n"
	return format.Source([]byte(header + "import (\n" + standard + "\n" + others + ")\n" + g.methods.String()))
}
