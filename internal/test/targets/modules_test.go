package targets

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestPeersModule type-checks the benchmarks of `make bench-peers`. Compiling etcd and Docker Swarm would take minutes,
// so the test reads only their declarations.
func TestPeersModule(t *testing.T) {
	testenv.Need(t, testenv.Request) // Go downloads the module's dependencies.
	dir, err := filepath.Abs(filepath.Join(root, "internal/test/peers"))
	if err != nil {
		t.Fatal(err)
	}
	parse := func(files *token.FileSet, name string, src []byte) (*ast.File, error) {
		file, err := parser.ParseFile(files, name, src, parser.SkipObjectResolution)
		if err != nil || strings.HasPrefix(name, dir) {
			return file, err
		}
		for _, declaration := range file.Decls {
			if function, ok := declaration.(*ast.FuncDecl); ok {
				function.Body = nil
			}
		}
		return file, nil
	}
	config := &packages.Config{Mode: packages.LoadAllSyntax, Dir: dir, Tests: true, ParseFile: parse}
	for _, p := range load(t, config, "./...") {
		isGeneratedMain := strings.HasSuffix(p.ID, ".test")
		if !isGeneratedMain && len(p.Errors) > 0 {
			t.Errorf("%s: %v", p.ID, p.Errors)
		}
	}
}

// TestComposeModule checks that the module from which the Makefile builds Docker Compose provides all imported
// packages. The module has no code of its own.
func TestComposeModule(t *testing.T) {
	testenv.Need(t, testenv.Request) // Go downloads the module's dependencies.
	config := &packages.Config{
		Mode: packages.NeedImports | packages.NeedDeps,
		Dir:  filepath.Join(root, "internal/test/comparecompose/tool"),
	}
	packages.Visit(load(t, config, "github.com/docker/compose/v5/cmd"), nil, func(p *packages.Package) {
		if len(p.Errors) > 0 {
			t.Errorf("%s: %v", p.ID, p.Errors)
		}
	})
}

func load(t *testing.T, config *packages.Config, pattern string) []*packages.Package {
	t.Helper()
	loaded, err := packages.Load(config, pattern)
	if err != nil || len(loaded) == 0 {
		t.Fatalf("found no packages for %s: %v", pattern, err)
	}
	return loaded
}
