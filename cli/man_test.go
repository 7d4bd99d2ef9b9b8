package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/build"
)

func TestManual(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man1")
	app := App{Build: build.Info{Version: "1.2.3", Time: "2026-01-02T03:04:05Z"}}
	var out, complaints strings.Builder
	if code := app.Run(t.Context(), []string{"shoal", "man", dir}, strings.NewReader(""), &out, &complaints); code != 0 {
		t.Fatal(code, complaints.String())
	}
	pages, err := os.ReadDir(dir)
	if err != nil || len(pages) < 80 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	page, err := os.ReadFile(filepath.Join(dir, "shoal-service-scale.1"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`.TH "SHOAL-SERVICE-SCALE" 1 "2026-01-02" "shoal 1.2.3"`, `shoal\-service\-scale \- Scale one or multiple`,
		".SH EXAMPLES\n.PP\nSet the replicas of two services:\n.RS 4\n.nf\nshoal service scale web=5 worker=2\n.fi\n",
		"\\fB\\-d\\fR, \\fB\\-\\-detach\\fR", ".SH SEE ALSO\n\\fBshoal\\-service\\fR(1)",
	} {
		if !strings.Contains(string(page), want) {
			t.Errorf("%q is not in:\n%s", want, page)
		}
	}
	if got := roff("a\\b\n.c -d"); got != "a\\eb\n.br\n\\&.c \\-d" {
		t.Errorf("%q", got)
	}
}
