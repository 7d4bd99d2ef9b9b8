package volume

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// firstPassLifetime is how long the result of a first pass waits for a deployment, whose build may have failed.
const firstPassLifetime = 15 * time.Minute

// firstPasses has the first passes that run during a build, for the restore point of the deployment that follows.
type firstPasses struct {
	mu       sync.Mutex
	byVolume map[string]*pendingPass
}

type pendingPass struct {
	spoolDir string
	cancel   context.CancelFunc
	// result hands the finished pass to one receiver. It is closed when the pass was taken, has failed or has expired.
	result chan *tree.FirstPass
}

// add returns false if the volume already has a first pass.
func (f *firstPasses) add(volume string, p *pendingPass) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byVolume[volume] != nil {
		return false
	}
	if f.byVolume == nil {
		f.byVolume = map[string]*pendingPass{}
	}
	f.byVolume[volume] = p
	return true
}

func (f *firstPasses) remove(volume string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.byVolume[volume].cancel()
	close(f.byVolume[volume].result)
	delete(f.byVolume, volume)
}

func (f *firstPasses) list() map[string]*pendingPass {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.byVolume)
}

// take waits for the first pass of a volume, and returns it or nil. The caller must close it.
func (f *firstPasses) take(ctx context.Context, volume string) *tree.FirstPass {
	p := f.list()[volume]
	if p == nil {
		return nil
	}
	select {
	case pass := <-p.result:
		return pass
	case <-ctx.Done():
		return nil
	}
}

func (f *firstPasses) dirs() (dirs []string) {
	for _, p := range f.list() {
		dirs = append(dirs, p.spoolDir)
	}
	return slices.Compact(slices.Sorted(slices.Values(dirs)))
}

// dropAll returns when the spools are closed.
func (f *firstPasses) dropAll(ctx context.Context) error {
	for volume, p := range f.list() {
		p.cancel()
		f.take(ctx, volume).Close()
	}
	return ctx.Err()
}

// startFirstPasses begins to copy the changes of volumes since their last point, and does not wait for that.
func (a *Agent) startFirstPasses(ctx context.Context, job api.VolumeJob) error {
	for _, v := range job.Volumes {
		source, err := a.backupSourceOf(ctx, v)
		if err != nil {
			return err
		}
		// Beside this spool, the point must still find twice its size, and the build needs space, too.
		if !a.spaceAt(source.spoolDir).fits(3 * job.PointBytes) {
			continue
		}
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), firstPassLifetime)
		pending := &pendingPass{spoolDir: source.spoolDir, cancel: cancel, result: make(chan *tree.FirstPass)}
		if !a.points.firstPasses.add(v.Name, pending) {
			cancel()
			continue
		}
		work := func(agent context.Context) {
			defer a.points.firstPasses.remove(v.Name)
			defer context.AfterFunc(agent, cancel)()
			pass, err := a.makeFirstPass(limited, v.Name, source)
			if err != nil {
				a.Log.Debug("cannot prepare a restore point", zap.String("volume", v.Name), zap.Error(err))
				return
			}
			select {
			case pending.result <- pass:
			case <-limited.Done():
				pass.Close()
			}
		}
		select {
		case a.points.background <- work:
		case <-ctx.Done():
			a.points.firstPasses.remove(v.Name)
			return ctx.Err()
		}
	}
	return nil
}

func (a *Agent) makeFirstPass(ctx context.Context, volume string, source backupSource) (*tree.FirstPass, error) {
	// The lock waits for a point that is still being stored, with which the next point is compared.
	unlock, err := a.points.repositories.takeAll(ctx, []string{volume})
	if err != nil {
		return nil, err
	}
	options := tree.Options{SpoolDir: source.spoolDir, SkipUnsupported: true}
	err = a.withPoints(ctx, volume, func(repository *backup.Repository, _ []backup.Snapshot) (err error) {
		options.Known, err = repository.KnownFiles(ctx)
		return err
	})
	unlock()
	if err != nil {
		return nil, err
	}
	return tree.MakeFirstPass(ctx, source.dir, options)
}
