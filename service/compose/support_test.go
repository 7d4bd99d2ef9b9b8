package compose

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"

	manual "github.com/shoal-cluster/shoal/internal/test/generated"
)

const docs = "../../docs/reference/compose.md"

// TestDocsShowTheTable checks that the table of Compose fields in docs/reference/compose.md matches the tables in the code.
func TestDocsShowTheTable(t *testing.T) {
	var table strings.Builder
	table.WriteString(manual.Header("field", "`shoal up`", "`shoal stack deploy`"))
	for i, up := range fieldsFor(ComposeSemantics) {
		switch stack := Fields[i]; {
		case up != stack:
			table.WriteString(manual.Row("`"+up.Path+"`", docsCell(up), docsCell(stack)))
		case up.Support != Honored || up.Note != "":
			table.WriteString(manual.Row("`"+up.Path+"`", docsCell(up), "the same"))
		}
	}
	section := manual.Section{File: docs, Name: "fields", Package: "./service/compose"}
	section.Check(t, table.String(), *update)
}

func docsCell(f Field) string {
	support := f.Support.String()
	if f.Support != Honored {
		support = "**" + support + "**"
	}
	if f.Note == "" {
		return support
	}
	return support + ": " + f.Note
}

// TestTableKnowsTheSpecification compares the table of Compose fields with the Compose library's JSON schema,
// to detect fields that were added to the schema.
func TestTableKnowsTheSpecification(t *testing.T) {
	var root map[string]any
	if err := json.Unmarshal([]byte(schema.Schema), &root); err != nil {
		t.Fatal(err)
	}
	s := specification{root: root, table: newTable(Fields), seen: map[string]bool{}}
	s.properties(root, "", 0)
	for path := range s.seen {
		if _, ok := s.table.field[path]; !ok {
			t.Errorf("%s is in the specification, and not in the table", path)
		}
	}
	ofDocker := []string{"services.*.cgroupns_mode"} // Only "docker stack deploy" supports these fields.
	for _, f := range Fields {
		if !s.seen[f.Path] && !slices.Contains(ofDocker, f.Path) {
			t.Errorf("%s is in the table, and not in the specification", f.Path)
		}
	}
	if len(s.seen) < 200 {
		t.Fatalf("only %d fields found: this test looks in the wrong place", len(s.seen))
	}
}

// specification walks the Compose JSON schema down to the depth that the table of Compose fields covers.
type specification struct {
	root  map[string]any
	table table
	seen  map[string]bool
}

func (s specification) properties(n map[string]any, path string, depth int) {
	if depth > 40 {
		return
	}
	if ref, ok := n["$ref"].(string); ok {
		target := any(s.root)
		for _, step := range strings.Split(strings.TrimPrefix(ref, "#/"), "/") {
			target = target.(map[string]any)[step]
		}
		s.properties(target.(map[string]any), path, depth+1)
	}
	for _, key := range []string{"oneOf", "anyOf", "allOf"} {
		list, _ := n[key].([]any)
		for _, one := range list {
			if one, ok := one.(map[string]any); ok {
				s.properties(one, path, depth+1)
			}
		}
	}
	properties, _ := n["properties"].(map[string]any)
	for name, child := range properties {
		p := join(path, name)
		s.seen[p] = true
		if f, ok := s.table.field[p]; ok && f.Support != Honored {
			continue // The table entry for this field also covers its nested fields.
		}
		if child, ok := child.(map[string]any); ok {
			s.properties(child, p, depth+1)
		}
	}
	patterns, _ := n["patternProperties"].(map[string]any)
	for pattern, child := range patterns {
		if child, ok := child.(map[string]any); ok && !strings.HasPrefix(pattern, "^x-") {
			s.properties(child, path+".*", depth+1)
		}
	}
	if child, ok := n["additionalProperties"].(map[string]any); ok {
		s.properties(child, path+".*", depth+1)
	}
	if child, ok := n["items"].(map[string]any); ok {
		s.properties(child, path+"[]", depth+1)
	}
}
