package volume

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestOutcomeOfAGroupBackup(t *testing.T) {
	for _, isPartial := range []bool{false, true} {
		var out, warnings strings.Builder
		p := &progress{cli: &command.CLI{Out: &out, Err: &warnings}, names: "data"}
		outcome := &api.VolumeOutcome{Text: "saved as b1; volume log was saved", PartialGroup: isPartial}
		p.showOutcome(&api.VolumeStatus{Outcome: outcome, OutcomeNotes: api.NewNotes("", "saved as b1", "volume log was saved")})
		want := "data: saved as b1\n  volume log was saved\n"
		if out.String() != want || (warnings.Len() > 0) != isPartial {
			t.Errorf("got %q and the warnings %q, want %q", &out, &warnings, want)
		}
	}
}
