package deploy

import (
	"fmt"
	"strings"
	"testing"

	"shoal/service/compose"
)

// A stack that is deployed from the web console or from an OCI artifact has no local files to build from, but
// its services can still name an image to use.
func TestBuildWithoutFiles(t *testing.T) {
	for service, want := range map[string]string{
		"{build: ., image: x, pull_policy: build}": "warning: <stdin>:1: services.web.build is ignored",
		"{build: .}": "error: <stdin>:1: service st_web cannot be built",
	} {
		for _, source := range []string{"", "oci://a.example/st"} {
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
			stack.Source = source
			d := &deployment{Deployer: Deployer{OnEvent: func(e Event) { fmt.Fprintln(&warnings, e) }}, stack: stack}
			builds, err := d.wantedBuilds()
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
