// Package targets checks the make targets and scripts that CI has no time to run.
package targets

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

const root = "../../.."

var (
	comment    = regexp.MustCompile(`(?m)(^|\s)#.*`)
	assignment = regexp.MustCompile(`(?m)^(\w+) *[:?]?= *(.*)`)
	selection  = regexp.MustCompile(`-(?:run|bench|skip) ([^\s/]+)|\bBenchmark[A-Z]\w+`)
	testName   = regexp.MustCompile(`[A-Z][a-z]\w+\$?`)
	testFunc   = regexp.MustCompile(`(?m)^func ((?:Test|Benchmark)\w+)`)
	repoPath   = regexp.MustCompile(`^(\./|\.ci/|scripts/|packaging/|internal/)[\w./-]+$|^\.$`)
)

func TestCommandsNameWhatExists(t *testing.T) {
	for _, file := range append(scripts(t), filepath.Join(root, "Makefile")) {
		for _, problem := range problems(t, read(t, file)) {
			t.Errorf("%s: %s", filepath.Base(file), problem)
		}
	}
}

func TestScriptSyntax(t *testing.T) {
	testenv.Need(t, testenv.Programs("bash"))
	for _, file := range scripts(t) {
		if out, err := exec.Command("bash", "-n", file).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}
}

func TestProblems(t *testing.T) {
	got := problems(t, `HERE := ./internal/test/targets
check: # ./not/a/command
	scripts/setup.sh && scripts/removed.sh
	go test ./scripts ./lb/... ./removed/...
	go test -run 'TestProblems$$|TestProblem$$|TestScript/Subtest' \
		$(HERE)
	compile BenchmarkRemoved ./cluster
`)
	want := []string{
		"scripts/removed.sh does not exist",
		"./scripts is not a Go package",
		"./removed/... does not exist",
		"TestProblem$ matches no test in [./internal/test/targets]",
		"BenchmarkRemoved matches no test in [./cluster]",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// problems returns the files, packages and tests that a Makefile or script names, but that do not exist.
func problems(t *testing.T, text string) (found []string) {
	for command := range strings.Lines(expand(text)) {
		var paths []string
		for _, word := range strings.Fields(command) {
			path := strings.Trim(word, `'"();`)
			if !repoPath.MatchString(path) {
				continue
			}
			paths = append(paths, path)
			dir, recursive := strings.CutSuffix(path, "/...")
			isPackage := strings.HasPrefix(path, "./") && !recursive
			switch {
			case len(glob(t, dir)) == 0:
				found = append(found, path+" does not exist")
			case isPackage && len(glob(t, dir+"/*.go")) == 0:
				found = append(found, path+" is not a Go package")
			}
		}
		selected := strings.Join(selection.FindAllString(command, -1), " ")
		for _, name := range testName.FindAllString(selected, -1) {
			if !slices.ContainsFunc(testsIn(t, paths), regexp.MustCompile(name).MatchString) {
				found = append(found, fmt.Sprintf("%s matches no test in %v", name, paths))
			}
		}
	}
	return found
}

// expand removes comments, joins continued lines, and replaces make's variables with their values.
func expand(text string) string {
	text = comment.ReplaceAllString(text, "")
	text = strings.ReplaceAll(text, "\\\n", " ")
	// Later variables may use earlier ones.
	for _, variable := range slices.Backward(assignment.FindAllStringSubmatch(text, -1)) {
		text = strings.ReplaceAll(text, "$("+variable[1]+")", variable[2])
	}
	return text
}

func testsIn(t *testing.T, packages []string) (names []string) {
	for _, dir := range packages {
		for _, file := range glob(t, dir+"/*_test.go") {
			for _, match := range testFunc.FindAllStringSubmatch(read(t, file), -1) {
				names = append(names, match[1])
			}
		}
	}
	return names
}

func scripts(t *testing.T) []string {
	return append(glob(t, "scripts/*.sh"), glob(t, ".ci/*")...)
}

func glob(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, pattern))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
