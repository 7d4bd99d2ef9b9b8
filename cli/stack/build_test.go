package stack

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"shoal/cli/command"
	"shoal/cli/compose"
)

// The console and artifacts have no files to build from, but may have an image.
func TestBuildWithoutFiles(t *testing.T) {
	for service, want := range map[string]string{
		"{build: ., image: x, pull_policy: build}": "warning: <stdin>:1: services.web.build is ignored",
		"{build: .}": "error: <stdin>:1: service st_web cannot be built",
	} {
		for source, cli := range map[string]*command.CLI{"": {Visitor: http.DefaultTransport}, "oci://a.example/st": {}} {
			project, err := compose.Load(t.Context(), compose.Input{
				Name: "st", Files: []string{"-"}, Stdin: strings.NewReader("services: {web: " + service + "}"), Dir: t.TempDir(),
			})
			if err != nil {
				t.Fatal(err)
			}
			stack, err := project.Stack("st")
			if err != nil {
				t.Fatal(err)
			}
			var warnings strings.Builder
			stack.Source, cli.Err = source, &warnings
			builds, err := (&deployment{CLI: cli, stack: stack}).wantedBuilds(command.Input{Set: buildFlags()})
			got := "warning: " + warnings.String()
			if err != nil {
				got = fmt.Sprint("error: ", err)
			}
			if len(builds) > 0 || !strings.HasPrefix(got, want) {
				t.Errorf("%s from %q: %d builds, %s", service, source, len(builds), got)
			}
		}
	}
}
