// Package volume is a node's part in the volumes that have a home: it does the jobs of the leader with
// the directories of its engine, and keeps tasks from starting without their data.
package volume

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/task"
)

// Engine has the volumes. Errors of kind errdefs.ErrUnavailable mean that it could not be asked.
type Engine interface {
	Volume(ctx context.Context, name string) (task.Volume, error)
	Volumes(ctx context.Context) ([]task.Volume, error)
	ContainerVolumes(ctx context.Context, containerID string) ([]string, error)
	CreateVolume(ctx context.Context, name string, labels map[string]string) (task.Volume, error)
	RemoveVolume(ctx context.Context, name string) error
	VolumeUsers(ctx context.Context, name string) ([]task.VolumeUser, error)
	RootDir(ctx context.Context) (string, error)
	Shell(ctx context.Context, taskID, line string) error
}

// Config is what an Agent needs.
type Config struct {
	Engine Engine
	State  func() *api.NodeState // the last one from the managers
	// Exchange sends a request to another node, and returns the answer while its body is still being sent.
	Exchange func(ctx context.Context, nodeID, addr, path string, body io.Reader) (io.ReadCloser, error)
	// Caller returns the ID of the node that sent a request.
	Caller func(*http.Request) (string, error)
	// Permit asks the leader whether another node may write this one's copy of a volume.
	Permit func(context.Context, api.CopyPermission) error
	Log    *zap.Logger
}

// Agent works with the volumes of one engine.
type Agent struct {
	Config
	locks   locks
	commits meetings
	pausing turn // one pause at a time: the end of one would end the other
	opening turn // one repository at a time: its passphrase takes 256 MiB for a second

	trashing     sync.RWMutex // held for reading while data moves to the trash
	trashChanged notify.Chan
	usedPercent  func(dir string) float64
}

// New returns an Agent.
func New(c Config) *Agent {
	c.Log = c.Log.Named("volumes")
	return &Agent{Config: c, pausing: newTurn(), opening: newTurn(), trashChanged: notify.NewChan(), usedPercent: usedPercent}
}

// Run does a job, and adds the bytes that it transfers to progress.
func (a *Agent) Run(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (r api.JobResult, err error) {
	if len(job.Volumes) == 0 {
		return r, fmt.Errorf("job %s has no volume", job.Kind)
	}
	switch job.Kind { // these do not change volumes
	case api.JobSend:
		return a.send(ctx, job, progress)
	case api.JobBackup:
		return a.backUp(ctx, job, progress)
	case api.JobListBackup:
		return a.listBackups(ctx, job)
	case api.JobRemoveBackup:
		return a.removeBackups(ctx, job)
	}
	for _, v := range job.Volumes { // sorted by name
		var unlock func()
		if ctx, unlock, err = a.locks.take(ctx, v.Name, false); err != nil {
			return r, err
		}
		defer unlock()
	}
	v := job.Volumes[0]
	givesUpData := job.Kind == api.JobKeepAsCopy || job.Kind == api.JobSetAside || job.Kind == api.JobDelete && !job.Purge
	if givesUpData {
		if err := a.mayGiveUp(ctx, v.Name, v.Data); err != nil {
			return r, err
		}
	}
	switch job.Kind {
	case api.JobIdentify:
		return a.identify(ctx, v)
	case api.JobActivate:
		if job.Undelete != "" {
			return a.undelete(ctx, job)
		}
		return a.activate(ctx, job)
	case api.JobRestore:
		return a.restore(ctx, job, progress)
	case api.JobDropCopy:
		return r, a.dropCopy(ctx, job)
	case api.JobKeepAsCopy:
		return a.keepAsCopy(ctx, job)
	case api.JobSetAside:
		if r.Aside, err = a.setAside(ctx, v, job.Until); err == nil {
			a.removeEmpty(ctx, v.Name)
		}
		return r, err
	case api.JobDelete:
		return r, a.delete(ctx, job)
	}
	return r, fmt.Errorf("this version of shoal does not know the job %q", job.Kind)
}
