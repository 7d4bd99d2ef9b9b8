package compose

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// These tests check that the table of supported Compose fields matches the actual behavior. For each support
// level, testdata/fields has a file that contains all fields of that level.

// occurrence is one use of a Compose field in a stack file.
type occurrence struct {
	in    *yaml.Node // the YAML mapping that contains the field
	path  string
	line  int
	field Field
}

// occurrences returns every field in a stack file that is listed in the table of Compose fields.
func occurrences(n *yaml.Node, path, pattern string, t table) (found []occurrence) {
	switch n.Kind {
	case yaml.DocumentNode:
		return occurrences(n.Content[0], path, pattern, t)
	case yaml.SequenceNode:
		for i, child := range n.Content {
			found = append(found, occurrences(child, fmt.Sprintf("%s[%d]", path, i), pattern+"[]", t)...)
		}
	case yaml.MappingNode:
		for i := 0; i < len(n.Content); i += 2 {
			key := n.Content[i]
			step := key.Value
			if t.named[pattern] {
				step = "*"
			}
			if f, ok := t.field[join(pattern, step)]; ok {
				found = append(found, occurrence{n, join(path, key.Value), key.Line, f})
			}
			found = append(found, occurrences(n.Content[i+1], join(path, key.Value), join(pattern, step), t)...)
		}
	}
	return found
}

// fieldsFile reads a stack file from testdata/fields, and checks that the file contains every field with the
// given support level.
func fieldsFile(t *testing.T, name string, kind Support) (*yaml.Node, []occurrence) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata/fields", name))
	if err != nil {
		t.Fatal(err)
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(data, &doc); err != nil {
		t.Fatal(err)
	}
	fields := fieldsFor(SwarmSemantics)
	table := newTable(fields)
	found := slices.DeleteFunc(occurrences(&doc, "", "", table), func(o occurrence) bool { return o.field.Support != kind })
	for _, f := range fields {
		if kind == Refused && inBuild(f.Path) {
			continue // Build fields are only rejected when the service is built; see TestRefusedFieldsOfBuilds.
		}
		if f.Support == kind && !slices.ContainsFunc(found, func(o occurrence) bool { return o.field == f }) {
			t.Errorf("%s has no %s", name, f.Path)
		}
	}
	return &doc, found
}

// outcome loads a stack file and returns the resulting stack and warnings, or an error.
func outcome(t *testing.T, file string) (stack string, warnings []string, err error) {
	t.Helper()
	dir, err := filepath.Abs("testdata/fields")
	if err != nil {
		t.Fatal(err)
	}
	p, err := Load(t.Context(), Input{Name: "st", Files: []string{file}, Dir: dir, Env: map[string]string{"GIVEN": "given"}})
	if err != nil {
		return "", nil, err
	}
	made, err := p.Stack("st")
	if err != nil {
		return "", nil, err
	}
	raw, err := json.Marshal(made)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw), p.Warnings, nil
}

// TestHonored removes each supported field in turn from a stack file that contains all supported fields, and
// checks that the result changes.
func TestHonored(t *testing.T) {
	if testing.Short() {
		t.Skip("loads a large stack file once for each of its fields")
	}
	// The test writes next to the stack file, and the source may be read-only.
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "testdata"), os.DirFS("testdata")); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	doc, found := fieldsFile(t, "every.yml", Honored)
	stack, warnings, err := outcome(t, "every.yml")
	if err != nil {
		t.Fatal(err)
	}
	if len(warnings) != 2 || !strings.Contains(warnings[0], "name is ignored: the stack is named st") || !strings.Contains(warnings[1], "skipped the optional env file") {
		t.Errorf("warnings: %q", warnings)
	}
	// Exempt "version", which is documented to have no effect, and fields with only one valid value.
	matters := map[string]bool{"version": true}
	for _, list := range gpuRequests {
		matters[list+".driver"] = true
	}
	temp := "testdata/fields/without.yml"
	for _, o := range found {
		if matters[o.field.Path] {
			continue
		}
		was := slices.Clone(o.in.Content)
		i := slices.IndexFunc(o.in.Content, func(n *yaml.Node) bool { return n.Line == o.line && strings.HasSuffix("."+o.path, "."+n.Value) })
		o.in.Content = slices.Delete(o.in.Content, i, i+2)
		data, err := yaml.Marshal(doc)
		if err != nil {
			t.Fatal(err)
		}
		o.in.Content = was
		if err := os.WriteFile(temp, data, 0o600); err != nil {
			t.Fatal(err)
		}
		without, told, err := outcome(t, filepath.Base(temp))
		matters[o.field.Path] = err != nil || without != stack || len(told) != len(warnings)
	}
	for _, f := range Fields {
		if f.Support == Honored && !matters[f.Path] {
			t.Errorf("%s is honored, says the table, and nothing changes without it", f.Path)
		}
	}
}

// TestIgnored checks that each ignored Compose field has no effect and causes a warning with the field's file
// and line.
func TestIgnored(t *testing.T) {
	doc, found := fieldsFile(t, "ignored.yml", Warned)
	stack, warnings, err := outcome(t, "ignored.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range found {
		want := fmt.Sprintf("ignored.yml:%d: %s is ignored: %s", o.line, o.path, o.field.Note)
		if !slices.Contains(warnings, want) {
			t.Errorf("not told: %s", want)
		}
		i := slices.IndexFunc(o.in.Content, func(n *yaml.Node) bool { return n.Line == o.line && strings.HasSuffix("."+o.path, "."+n.Value) })
		o.in.Content = slices.Delete(o.in.Content, i, i+2)
	}
	if len(warnings) != len(found) {
		t.Errorf("%d warnings for %d fields: %q", len(warnings), len(found), warnings)
	}
	data, err := yaml.Marshal(doc)
	if err != nil {
		t.Fatal(err)
	}
	temp := filepath.Join(t.TempDir(), "without.yml")
	if err := os.WriteFile(temp, data, 0o600); err != nil {
		t.Fatal(err)
	}
	without, told, err := outcome(t, temp)
	if err != nil || len(told) > 0 || without != stack {
		t.Errorf("without them: %v, %q\n%s\n%s", err, told, without, stack)
	}
}

// TestNotSupported checks that one error reports all unsupported Compose fields, each with its file and line.
func TestNotSupported(t *testing.T) {
	_, found := fieldsFile(t, "refused.yml", Refused)
	_, _, err := outcome(t, "refused.yml")
	if err == nil {
		t.Fatal("accepted")
	}
	said := strings.Split(err.Error(), "\n")
	for _, o := range found {
		want := fmt.Sprintf("refused.yml:%d: %s is not supported: %s", o.line, o.path, o.field.Note)
		if !slices.Contains(said, want) {
			t.Errorf("not told: %s", want)
		}
	}
	if len(said) != len(found) {
		t.Errorf("%d errors for %d fields: %q", len(said), len(found), said)
	}
	if !regexp.MustCompile(`^refused\.yml:2: jobs is not supported`).MatchString(said[0]) {
		t.Errorf("in the order of the file, the first is %q", said[0])
	}
}
