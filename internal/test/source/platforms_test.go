package source

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

// TestPlatforms type-checks and vets shoal's own code for other platforms, because nodes may be 32-bit and the client
// runs on every operating system. "go vet" would take minutes, because it compiles and analyzes all libraries.
func TestPlatforms(t *testing.T) {
	t.Chdir(repositoryTop)
	if os.Getenv("SHOAL_CROSS") == "" {
		t.Skip(`reads the source of all libraries; "make cross" runs it`)
	}
	root, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for _, platform := range []string{"linux/arm", "windows/amd64", "darwin/arm64"} {
		system, arch, _ := strings.Cut(platform, "/")
		all, err := packages.Load(&packages.Config{
			Mode: packages.LoadAllSyntax | packages.NeedModule,
			Env:  append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0"),
			ParseFile: func(files *token.FileSet, name string, src []byte) (*ast.File, error) {
				f, err := parser.ParseFile(files, name, src, parser.SkipObjectResolution)
				// For dependencies, only the declarations are needed, so drop the function bodies.
				if f != nil && !strings.HasPrefix(name, root) {
					for _, d := range f.Decls {
						if fn, ok := d.(*ast.FuncDecl); ok {
							fn.Body = nil
						}
					}
				}
				return f, err
			},
		}, ".")
		if err != nil {
			t.Fatal(err)
		}
		var own []*packages.Package
		packages.Visit(all, nil, func(p *packages.Package) {
			if p.Name != "main" && !strings.HasPrefix(p.PkgPath, module) {
				return
			}
			own = append(own, p)
			for _, e := range p.Errors {
				t.Errorf("%s: %s", platform, e)
			}
		})
		if len(own) < 10 {
			t.Errorf("%s: only %d packages were checked", platform, len(own))
		}
		if !t.Failed() {
			vetPackages(t, platform, own)
		}
	}
}

// vetPackages runs the analyzers of "go vet" on packages that have no type errors.
func vetPackages(t *testing.T, platform string, own []*packages.Package) {
	// Libraries have type errors without their function bodies, so they must be hidden from the analyzers.
	for _, p := range own {
		p.IllTyped = false
		maps.DeleteFunc(p.Imports, func(path string, _ *packages.Package) bool { return !strings.HasPrefix(path, module) })
	}
	graph, err := checker.Analyze(vetAnalyzers(t), own, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, action := range graph.Roots {
		if action.Err != nil {
			t.Errorf("%s: %s: %v", platform, action, action.Err)
		}
		for _, finding := range action.Diagnostics {
			t.Errorf("%s: %s: %s", platform, action.Package.Fset.Position(finding.Pos), finding.Message)
		}
	}
}

// vetAnalyzers returns the analyzers that "make lint" runs for Linux. The library also has those of later versions of Go.
func vetAnalyzers(t *testing.T) []*analysis.Analyzer {
	help, err := exec.Command("go", "tool", "vet", "help").Output()
	analyzers := slices.DeleteFunc(slices.Clone(vet.Suite), func(a *analysis.Analyzer) bool {
		return !strings.Contains(string(help), " "+a.Name+" ")
	})
	if err != nil || len(analyzers) < 30 {
		t.Fatalf("go tool vet help names %d analyzers: %v", len(analyzers), err)
	}
	return analyzers
}
