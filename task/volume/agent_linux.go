// Package volume implements the node side of volumes that have a home node (primary). It runs the leader's
// volume jobs on the engine's volume directories, and prevents tasks from starting without their data.
package volume

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"
	"golang.org/x/sync/singleflight"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/reclaim"
)

// Engine is the container engine that stores the volumes. An error of kind errdefs.ErrUnavailable means that
// the engine could not be reached.
type Engine interface {
	Volume(ctx context.Context, name string) (task.Volume, error)
	Volumes(ctx context.Context) ([]task.Volume, error)
	ContainerVolumes(ctx context.Context, containerID string) ([]string, error)
	CreateVolume(ctx context.Context, name string, labels map[string]string) (task.Volume, error)
	RemoveVolume(ctx context.Context, name string) error
	VolumeUsers(ctx context.Context, name string) ([]task.VolumeUser, error)
	PathUsers(ctx context.Context, hostPath string) ([]task.VolumeUser, error)
	RootDir(ctx context.Context) (string, error)
	// CheckRunning fails if the engine has stopped, or is stopping.
	CheckRunning(ctx context.Context) error
	Shell(ctx context.Context, taskID, line string) error
	// HoldExecs keeps commands from starting in the containers until release is called.
	HoldExecs(ctx context.Context, containerIDs []string) (release func())
}

// Config configures an Agent.
type Config struct {
	Engine Engine
	State  func() *api.NodeState // returns the last node state received from the managers
	// Exchange sends a volume replication request (CopyStream) to another node. It returns the response while
	// the request body is still being sent.
	Exchange func(ctx context.Context, nodeID, addr string, body io.Reader) (io.ReadCloser, error)
	// Caller returns the ID of the node that sent a request.
	Caller func(*http.Request) (string, error)
	// Permit asks the leader whether another node may write to this node's replica of a volume.
	Permit func(context.Context, api.CopyPermission) error
	Log    *zap.Logger
	// ExchangePoint and PermitPoint are like Exchange and Permit, for a restore point (PointStream).
	ExchangePoint func(ctx context.Context, nodeID, addr string, body io.Reader) (io.ReadCloser, error)
	PermitPoint   func(context.Context, api.PointPermission) error
	// HostPath returns where the daemon finds a path of the engine's host. If it is nil, both see the same paths.
	HostPath func(path string) string
	// PollsFiles makes the agent read watched host paths periodically, instead of using inotify.
	PollsFiles bool
	Disks      PathDisks
	// AdoptFiles turns a folder of written project files into a volume of the Engine.
	AdoptFiles func(folder, volume string) error
	Images     Images
	// Reclaimer, if set, frees caches for a new restore point. It gets its sources from Reclaimable.
	Reclaimer *reclaim.Reclaimer
	// Host and Gate are needed for the last rounds; see UntilReplicated.
	Host Host
	Gate *StartGate
}

// Agent runs jobs on the volumes of one engine.
type Agent struct {
	Config
	locks    locks
	commits  namedBarriers
	streams  streams
	chains   chains
	last     lastRounds
	sequence transferSequence
	replicas openReplicas
	pausing  contextMutex // Only one job may pause containers at a time, because ending one pause would also end the other.
	// Only one repository with a passphrase is opened at a time, because deriving its key from the passphrase takes 256
	// MiB of memory for a second.
	opening locks

	hostPaths    singleflight.Group // the inspections of host paths that are in progress
	measurements singleflight.Group // the measurements of directories that are in progress
	pathWatches  atomic.Int32       // the number of host paths that are being watched

	trashing     sync.RWMutex // read-locked while volume data is being moved to the trash
	trashChanged notify.Chan
	trash        atomic.Pointer[[]trashed] // the entries at the last look
	asideChanged notify.Chan
	usedPercent  func(dir string) float64

	// commandLocks has a lock for each volume whose backup commands are in effect.
	commandLocks locks
	pauseSteps   namedBarriers
	points       points
	spaceAt      func(dir string) diskSpace
}

// New returns an Agent.
func New(c Config) *Agent {
	c.Log = c.Log.Named("volumes")
	a := &Agent{Config: c, pausing: newContextMutex(), trashChanged: notify.NewChan(), usedPercent: usedPercent}
	a.points = points{background: make(chan func(context.Context)), changed: notify.NewChan(), saves: map[*pointSave]bool{}}
	a.spaceAt = spaceAt
	a.asideChanged = notify.NewChan()
	a.trash.Store(new([]trashed))
	a.streams = streams{interval: roundInterval, longestPause: shortPause, all: map[streamKey]*stream{}}
	a.last.of = map[*stream]*lastRound{}
	a.sequence.sender = api.NewID()
	a.replicas.all = map[string]openReplica{}
	return a
}

// Run runs a volume job and adds the number of transferred bytes to progress.
func (a *Agent) Run(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (r api.JobResult, err error) {
	if len(job.Volumes) == 0 {
		return r, fmt.Errorf("job %s has no volume", job.Kind)
	}
	if job.Kind == api.JobPauseStep {
		return r, a.takePauseSteps(ctx, job.JointPause, job.PauseStep)
	}
	if isPointJob(job) {
		return a.runPointJob(ctx, job, progress)
	}
	return a.runJob(ctx, job, progress)
}

func (a *Agent) runJob(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (r api.JobResult, err error) {
	if err := a.Disks.Mounts.Check(hostPathsOf(job)...); err != nil {
		return r, err
	}
	switch job.Kind { // These jobs do not change volumes, so they need no lock here.
	case api.JobSend:
		return a.send(ctx, job, progress)
	case api.JobStandBy:
		return r, a.standBy(ctx, job)
	case api.JobAwaitLastRound:
		a.awaitLastRound(ctx, job)
		return r, nil
	case api.JobBackup:
		return a.backUp(ctx, job, &groupCapture{agent: a, progress: progress})
	case api.JobSaveBase:
		return a.saveBase(ctx, job, progress)
	case api.JobSaveChanges:
		return a.saveChanges(ctx, job)
	case api.JobBackUpImage:
		return a.backUpImage(ctx, job, progress)
	case api.JobRestoreImage:
		return r, a.restoreImage(ctx, job, progress)
	case api.JobWatchPath:
		return r, a.watchPath(ctx, job.Volumes[0].HostPath, job.Version)
	case api.JobConfirmPath:
		return r, a.Disks.remember(job.Volumes[0].HostPath, mountTable())
	case api.JobListBackup:
		return a.listBackups(ctx, job)
	case api.JobRemoveBackup:
		return a.removeBackups(ctx, job)
	}
	for _, v := range job.Volumes { // The volumes are sorted by name, so locks are always taken in the same order.
		var unlock func()
		if ctx, unlock, err = a.locks.take(ctx, v.Name, false); err != nil {
			return r, err
		}
		defer unlock()
	}
	v := job.Volumes[0]
	givesUpData := job.Kind == api.JobKeepAsCopy || job.Kind == api.JobSetAside || job.Kind == api.JobDelete && !job.Purge
	if givesUpData {
		if err := a.checkDiscardable(ctx, v.Name, v.Data); err != nil {
			return r, err
		}
	}
	switch job.Kind {
	case api.JobAdoptFiles:
		return r, a.AdoptFiles(v.Folder, v.Name)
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
		if v.HostPath != "" {
			return r, os.RemoveAll(a.stagingOf(v.HostPath).dir)
		}
		return r, a.dropCopy(ctx, job)
	case api.JobKeepAsCopy:
		return a.convertToReplica(ctx, job)
	case api.JobSetAside:
		if r.Aside, err = a.setAside(ctx, v, job.Until); err == nil {
			a.noteReplacement(ctx, v, job.Until, job.ReplacedBy)
			a.removeEmpty(ctx, v.Name)
		}
		return r, err
	case api.JobDelete:
		return r, a.delete(ctx, job)
	}
	return r, fmt.Errorf("this version of shoal does not know the job %q", job.Kind)
}

// hostPathsOf returns the paths outside the engine's volumes that a job uses.
func hostPathsOf(job api.VolumeJob) (paths []string) {
	usesOnlyBackups := job.Kind == api.JobListBackup || job.Kind == api.JobRemoveBackup
	for _, v := range job.Volumes {
		if v.HostPath != "" && !usesOnlyBackups {
			paths = append(paths, v.HostPath)
		}
	}
	return paths
}
