package stack

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestStatusFitsTheTerminal(t *testing.T) {
	row := healthRow{Name: "shop_web", Replicas: "0/1", Summary: health.Summary{Health: "down", Reason: strings.Repeat("why ", 40)}}
	release := &api.Release{Result: "failed", Problem: strings.Repeat("cause ", 40)}
	var out strings.Builder
	if err := (stackStatus{Release: release, Services: []healthRow{row}}).print(&command.CLI{Out: &out, TableWidth: 60}); err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(out.String(), "\n") {
		if format.Width(line) > 60 {
			t.Errorf("the line is too wide: %q", line)
		}
	}
	if strings.Count(out.String(), "why") != 40 || strings.Count(out.String(), "cause") != 40 {
		t.Errorf("the reason was cut:\n%s", &out)
	}
}
