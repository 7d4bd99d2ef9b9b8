package projectfiles

import (
	"context"
	"errors"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/task"
)

// Executor downloads the project files of a task before its container is created. It delegates all other operations to
// the embedded task.Executor.
type Executor struct {
	task.Executor
	Store *Store
	State func() *api.NodeState
	// Managers returns the managers in the order in which to ask them.
	Managers func() []content.Source
}

// Pull implements task.Executor. The download counts as part of the pull, which may take long and reports its progress.
func (x Executor) Pull(ctx context.Context, a *api.Assignment, note func(string)) error {
	err := x.download(ctx, x.State(), a)
	if errdefs.IsUnavailable(err) {
		note(err.Error())
	}
	if err != nil {
		return err
	}
	return x.Executor.Pull(ctx, a, note)
}

// Create implements task.Executor. It downloads the blobs that have been found damaged, or have been moved to the content
// store, since the pull.
func (x Executor) Create(ctx context.Context, s *api.NodeState, a *api.Assignment) (string, []api.Note, error) {
	if err := x.download(ctx, s, a); err != nil {
		return "", nil, err
	}
	return x.Executor.Create(ctx, s, a)
}

func (x Executor) download(ctx context.Context, s *api.NodeState, a *api.Assignment) error {
	spec := &a.Revision.Spec
	if s == nil || spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	for _, m := range api.ProjectMounts(spec.Labels) {
		for _, ref := range api.ProjectParts(spec.TaskTemplate.ContainerSpec, m) {
			f := s.Files[ref.SecretID]
			if f == nil || f.Content == nil {
				continue
			}
			err := x.Store.Download(ctx, *f.Content, x.Managers())
			if errors.Is(err, content.ErrLost) {
				return fmt.Errorf(`project files %s: no manager has them: deploy the project again with "shoal up"`, m.Source)
			}
			if err != nil {
				return fmt.Errorf("project files %s: %w", m.Source, err)
			}
		}
	}
	return nil
}
