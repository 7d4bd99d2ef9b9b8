package service

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestAutoscaleStep checks the description of the autoscaler's last scaling step, including the case where a
// user has changed the replica count since that step.
func TestAutoscaleStep(t *testing.T) {
	a := api.Autoscaling{Replicas: 4, Last: &api.ScaleStep{At: time.Now(), From: 2, To: 4, Why: "the load"}}
	if got := autoscaleStep(a); !strings.HasSuffix(got, ": the load") {
		t.Error(got)
	}
	a.Replicas = 3
	if got := autoscaleStep(a); !strings.HasSuffix(got, ": the load; a user has since changed the replica count to 3") {
		t.Error(got)
	}
}
