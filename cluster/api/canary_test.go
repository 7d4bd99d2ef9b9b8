package api

import (
	"maps"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// TestPromotionTakesProjectFiles checks that the list of project files follows the task template, and that the
// service keeps its other labels.
func TestPromotionTakesProjectFiles(t *testing.T) {
	spec := func(team, files string) swarm.ServiceSpec {
		labels := map[string]string{"team": team}
		if files != "" {
			labels[ProjectFilesLabel] = files
		}
		return swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: labels}}
	}
	for _, files := range []struct{ stable, canary string }{{"old", "new"}, {"", "new"}, {"old", ""}, {"", ""}} {
		stable := spec("shop", files.stable)
		promoted := Promoted(stable, spec("test", files.canary))
		if want := spec("shop", files.canary).Labels; !maps.Equal(promoted.Labels, want) {
			t.Errorf("%+v: labels %v, want %v", files, promoted.Labels, want)
		}
		if !maps.Equal(stable.Labels, spec("shop", files.stable).Labels) {
			t.Errorf("%+v: the labels of the stored service were modified: %v", files, stable.Labels)
		}
	}
}
