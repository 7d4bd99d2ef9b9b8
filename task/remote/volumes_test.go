package remote

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// failingVolumes fails each job with the same error.
type failingVolumes struct {
	Volumes
	err error
}

func (v failingVolumes) Run(context.Context, api.VolumeJob, *atomic.Uint64) (api.JobResult, error) {
	return api.JobResult{}, v.err
}

func TestFailedVolumeJobKeepsItsReason(t *testing.T) {
	reason := api.Reason{Code: api.ReasonVolumeInUse, Name: "data"}
	for name, cause := range map[string]error{
		"temporary": errdefs.ErrUnavailable.WithMessage("failure"),
		"permanent": errors.New("failure"),
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, &api.Node{Meta: api.Meta{ID: "home"}})
			node := &Node{Volumes: failingVolumes{err: api.WithReason(cause, reason)}}
			r.connect("home", node.Methods())

			_, err := r.RunVolumeJob(t.Context(), "home", api.VolumeJob{Kind: api.JobDelete}, func(uint64) {})
			if err == nil || err.Error() != "node home: failure" {
				t.Fatalf("the error is %v", err)
			}
			if got := api.ErrorReason(err); got == nil || got.Code != reason.Code || got.Name != reason.Name {
				t.Errorf("the reason is %+v, want %+v", got, reason)
			}
			if got, want := errdefs.IsUnavailable(err), errdefs.IsUnavailable(cause); got != want {
				t.Errorf("a retry may succeed: %v, want %v", got, want)
			}
		})
	}
}
