package volume

import (
	"context"
	"errors"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// In a joint pause, the backups of several nodes pause their containers at the same time. The leader coordinates them:
// at each api.PauseStep, a backup and a job of the leader wait for each other.

// takePauseSteps waits at each step until the other side has reached that step, too. It does nothing if id is "".
func (a *Agent) takePauseSteps(ctx context.Context, id string, steps ...api.PauseStep) error {
	if id == "" {
		return nil
	}
	for _, step := range steps {
		if _, err := a.pauseSteps.wait(ctx, id+"/"+string(step), 2, 0); err != nil {
			return err
		}
	}
	return nil
}

// pauseJointly is like pause. In a joint pause, it resumes the containers only when all nodes have paused theirs. The
// limit applies to that wait, too, so a node that does not answer cannot keep the containers paused.
func (a *Agent) pauseJointly(ctx context.Context, volumes []api.JobVolume, limit pauseLimit) (func() error, error) {
	if err := a.takePauseSteps(ctx, limit.jointPause, api.PauseReady, api.PauseFreeze); err != nil {
		return nil, err
	}
	resume, err := a.pause(ctx, volumes, limit)
	if err != nil {
		return nil, err
	}
	if err := a.takePauseSteps(ctx, limit.jointPause, api.PauseFrozen); err != nil {
		return nil, errors.Join(err, resume())
	}
	return func() error {
		err := a.takePauseSteps(ctx, limit.jointPause, api.PauseResume)
		return errors.Join(err, resume())
	}, nil
}
