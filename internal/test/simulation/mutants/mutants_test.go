package mutants

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
)

// TestMutantsStillApply fails when a change to shoal touches the old text of a mutant. Update the mutant then.
func TestMutantsStillApply(t *testing.T) {
	root, err := runner.RepositoryRoot()
	if err != nil {
		t.Fatal(err)
	}
	all, err := Load(root)
	if err != nil {
		t.Fatal(err)
	}
	if files, _ := filepath.Glob("testdata/*"); len(files) != len(all) {
		t.Errorf("testdata has %d files, but %d mutants were loaded", len(files), len(all))
	}
	if _, err := apply(root, all); err != nil {
		t.Error(err)
	}
}

func editText(file, before, after string) string {
	return "@@ file " + file + "\n@@ old\n" + before + "\n@@ new\n" + after + "\n\n"
}

func TestParse(t *testing.T) {
	got, err := parse("lost-write", "A write\nwas lost.\ntheme: volumes\n\n"+editText("a/b.go", "\tx()\n\n\ty()", "\tz(MUTANT)")+editText("c.go", "old", ""))
	want := Mutant{Name: "lost-write", Description: "A write\nwas lost.", Theme: "volumes", Edits: []Edit{
		{File: "a/b.go", Old: "\tx()\n\n\ty()", New: "\tz(MUTANT)"},
		{File: "c.go", Old: "old"},
	}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestParseErrors(t *testing.T) {
	valid := editText("a.go", "x", "MUTANT")
	for text, want := range map[string]string{
		valid:    "the description is missing",
		"Bug.\n": "no edit uses the word MUTANT",
		"Bug.\n" + editText("a.go", "x", "MUTANTS"):     "no edit uses the word MUTANT",
		"Bug.\n" + editText("a.go", "", "MUTANT"):       "line 2: the old text is empty",
		"Bug.\n" + editText("../a.go", "x", "MUTANT"):   "line 2: invalid file",
		"Bug.\n" + editText("a_test.go", "x", "MUTANT"): "line 2: invalid file",
		"Bug.\n" + valid + "@@ old\ny\n@@ new\nz\n":     "line 8: an edit consists of",
		"Bug.\n@@ file a.go\n@@ old\nx\n":               "line 2: an edit consists of",
	} {
		if _, err := parse("bug", text); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", text, err, want)
		}
	}
	if _, err := parse("Two_Words", "Bug.\n"+valid); err == nil {
		t.Error("an invalid name was accepted")
	}
}

// writeModule creates a program that prints "1 2 3", with the given mutants.
func writeModule(t *testing.T, mutants map[string]string) (string, []Mutant) {
	t.Helper()
	root := t.TempDir()
	files := map[string]string{
		"go.mod":     "module example\n\ngo 1.26\n",
		"main.go":    "package main\n\nimport \"example/lib\"\n\nfunc main() {\n\ta := 1\n\tb := 2\n\tprint(a, \" \", b, \" \", lib.C())\n}\n",
		"lib/lib.go": "package lib\n\nfunc C() int {\n\treturn 3\n}\n",
	}
	for name, edits := range mutants {
		files[filepath.Join(directory, name+extension)] = "Bug.\n" + edits
	}
	for file, text := range files {
		path := filepath.Join(root, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	all, err := Load(root)
	if err != nil {
		t.Fatal(err)
	}
	return root, all
}

func TestApplyErrors(t *testing.T) {
	for want, mutants := range map[string]map[string]string{
		"mutant a: the old text occurs 0 times": {"a": editText("main.go", "a := 5", "MUTANT")},
		"mutant a: the old text occurs 2 times": {"a": editText("main.go", ":=", "MUTANT")},
		"mutant a: open ":                       {"a": editText("missing.go", "x", "MUTANT")},
		"syntax error after applying a":         {"a": editText("main.go", "a := 1", "if MUTANT {")},
		"mutants a and b overlap":               {"a": editText("main.go", "a := 1\n\tb", "MUTANT"), "b": editText("main.go", "b := 2", "MUTANT")},
	} {
		if _, err := apply(writeModule(t, mutants)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}

func TestOneBinaryHasAllMutants(t *testing.T) {
	root, all := writeModule(t, map[string]string{
		"one":     editText("main.go", "b := 2", "b := 2\nif MUTANT { b = 0 }"),
		"one-two": editText("main.go", "a := 1", "a := 1\nif MUTANT { a = 0 }") + editText("lib/lib.go", "return 3", "if MUTANT { return 0 }\nreturn 3"),
	})
	overlay, err := WriteOverlay(root, all, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	binary := filepath.Join(t.TempDir(), "example")
	build := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-ldflags", "-s -w", "-overlay", overlay, "-o", binary, ".")
	build.Dir = root
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	for mutant, want := range map[string]string{"": "1 2 3", "one": "1 0 3", "one-two": "0 2 0"} {
		run := exec.CommandContext(t.Context(), binary)
		run.Env = []string{runner.MutantVariable + "=" + mutant}
		if output, err := run.CombinedOutput(); err != nil || string(output) != want {
			t.Errorf("mutant %q: got %q, %v, want %q", mutant, output, err, want)
		}
	}
	if err := CheckBinary(binary, "one", "one-two"); err != nil {
		t.Error(err)
	}
	if err := CheckBinary(binary, "one", "on"); err == nil {
		t.Error("CheckBinary found a mutant that does not exist")
	}
}
