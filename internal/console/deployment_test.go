package console

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// A deployment is still running for some seconds after its services are healthy. The next one must not be dropped.
func TestDeploymentDuringAnother(t *testing.T) {
	for name, tt := range map[string]struct {
		first, second string
		starts        bool
	}{
		"a double click":           {"plan-1", "plan-1", false},
		"an edited file":           {"plan-1", "plan-2", true},
		"a rollback":               {"plan-1", noPlan, true},
		"two changes of variables": {noPlan, noPlan, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := consoleThatDeploys(t, tt.first)
				var second *run
				err := s.startRun(t.Context(), "shop", tt.second, func(_ context.Context, r *run) error {
					second = r
					return nil
				})
				if err != nil {
					t.Fatal(err)
				}
				if started := second != nil; started != tt.starts {
					t.Fatalf("the second deployment started: %v, want %v", started, tt.starts)
				}
				if tt.starts && s.runs.of("shop") != second {
					t.Error("the page shows the first deployment")
				}
			})
		})
	}
}

func TestRefusedDeploymentKeepsTheRunningOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := consoleThatDeploys(t, "plan-1")
		err := s.startRun(t.Context(), "shop", "plan-2", func(context.Context, *run) error { return errors.New("refused") })
		if shown := s.runs.of("shop").planID; err == nil || shown != "plan-1" {
			t.Errorf("the error is %v, and the page shows %s", err, shown)
		}
	})
}

// consoleThatDeploys returns a console with a deployment that runs until the test ends.
func consoleThatDeploys(t *testing.T, planID string) *console {
	s := &console{}
	err := s.startRun(t.Context(), "shop", planID, func(context.Context, *run) error {
		<-t.Context().Done()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}
