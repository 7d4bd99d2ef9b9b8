package reconcile

import (
	"context"
	"testing"
)

func TestJobName(t *testing.T) {
	var name string
	Supervise(t.Context(), nil, Job{Name: "alerts", Run: func(ctx context.Context) error {
		name = JobName(ctx)
		return nil
	}})
	if outside := JobName(t.Context()); name != "alerts" || outside != "" {
		t.Errorf("JobName is %q inside the job alerts, and %q outside", name, outside)
	}
}
