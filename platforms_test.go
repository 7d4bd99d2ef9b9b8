package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestPlatforms type-checks shoal's own code for other platforms, because nodes may be 32-bit and the client
// runs on every operating system.
func TestPlatforms(t *testing.T) {
	if testing.Short() {
		t.Skip("reads the source of all libraries")
	}
	root, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for _, platform := range []string{"linux/arm", "windows/amd64", "darwin/arm64"} {
		system, arch, _ := strings.Cut(platform, "/")
		all, err := packages.Load(&packages.Config{
			Mode: packages.NeedName | packages.NeedFiles | packages.NeedCompiledGoFiles | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesInfo,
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
		checked := 0
		packages.Visit(all, nil, func(p *packages.Package) {
			if p.Name != "main" && !strings.HasPrefix(p.PkgPath, module) {
				return
			}
			checked++
			for _, e := range p.Errors {
				t.Errorf("%s: %s", platform, e)
			}
		})
		if checked < 10 {
			t.Errorf("%s: only %d packages were checked", platform, checked)
		}
	}
}
