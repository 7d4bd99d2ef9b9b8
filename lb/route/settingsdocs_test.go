package route

import (
	"flag"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/generated"
)

var update = flag.Bool("update", false, "write the table in docs/reference/reverse-proxy.md")

// TestSettingsAreDocumented checks that the manual's table of shoal.http labels matches Settings.
func TestSettingsAreDocumented(t *testing.T) {
	var table strings.Builder
	table.WriteString(generated.Header("label", "value", "meaning"))
	for _, s := range Settings() {
		table.WriteString(generated.Row("`"+s.Label+"`", generated.Text(s.Value), generated.Text(s.Meaning)))
	}
	section := generated.Section{File: "../../docs/reference/reverse-proxy.md", Name: "labels", Package: "./lb/route"}
	section.Check(t, table.String(), *update)
}
