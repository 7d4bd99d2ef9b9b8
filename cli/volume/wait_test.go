package volume

import (
	"strings"
	"testing"

	"shoal/cli/command"
	"shoal/cluster/api"
)

func TestOutcomeOfAGroupBackup(t *testing.T) {
	for _, marker := range []string{"", api.PartialGroup} {
		var out, warnings strings.Builder
		p := &progress{cli: &command.CLI{Out: &out, Err: &warnings}, names: "data"}
		p.showOutcome("saved as b1" + marker + "; volume log was saved")
		want := "data: saved as b1" + marker + "\n  volume log was saved\n"
		if out.String() != want || (warnings.Len() > 0) != (marker != "") {
			t.Errorf("got %q and the warnings %q, want %q", &out, &warnings, want)
		}
	}
}
