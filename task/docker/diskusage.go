package docker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// diskUsageMinTTL is the minimum time for which a disk usage measurement is cached. A slow measurement is
	// cached longer, for diskUsageTTLFactor times its own duration.
	diskUsageMinTTL    = 10 * time.Second
	diskUsageTTLFactor = 5
	// diskUsageTimeout is the timeout for a disk usage measurement, which walks all files of containers and volumes.
	diskUsageTimeout = 10 * time.Minute
)

// DiskMeter measures the engine's disk usage. Each object type is measured separately. A measurement
// continues even if no request is waiting for it any more, so that the next request can use the result.
type DiskMeter struct {
	conn    *Connection
	volumes *LocalVolumes

	mu      sync.Mutex
	parts   map[types.DiskUsageObject]*diskPart
	running sync.WaitGroup
	life    context.Context
	end     context.CancelFunc
}

func newDiskMeter(conn *Connection, volumes *LocalVolumes) *DiskMeter {
	d := &DiskMeter{conn: conn, volumes: volumes, parts: map[types.DiskUsageObject]*diskPart{}}
	d.life, d.end = context.WithCancel(context.Background())
	return d
}

// close cancels all running disk usage measurements.
func (d *DiskMeter) close() {
	d.end()
	d.running.Wait()
}

type diskPart struct {
	mu      sync.Mutex
	running chan struct{} // closed when the running measurement finishes; nil if no measurement is running
	last    *types.DiskUsage
	at      time.Time // when the last successful measurement finished
	fresh   time.Duration
	err     error // error of the last measurement
}

// allDiskObjects requests the disk usage of all object types at once. Engines before API 1.42 cannot measure the
// types separately.
const allDiskObjects types.DiskUsageObject = ""

func (d *DiskMeter) part(kind types.DiskUsageObject) *diskPart {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.parts[kind] == nil {
		d.parts[kind] = &diskPart{}
	}
	return d.parts[kind]
}

// get returns a recent disk usage measurement. If ctx is canceled before a new measurement finishes, it
// returns the previous measurement.
func (d *DiskMeter) get(
	ctx context.Context,
	kind types.DiskUsageObject,
	measure func(context.Context) (types.DiskUsage, error),
) (*types.DiskUsage, time.Time, error) {
	p := d.part(kind)
	p.mu.Lock()
	if p.last != nil && time.Since(p.at) < p.fresh {
		defer p.mu.Unlock()
		return p.last, p.at, nil
	}
	running := p.running
	if running == nil {
		running = make(chan struct{})
		p.running = running
		d.running.Go(func() { p.measure(d.life, running, measure) })
	}
	p.mu.Unlock()
	select {
	case <-running:
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last, p.at, p.err
}

func (p *diskPart) measure(ctx context.Context, done chan struct{}, measure func(context.Context) (types.DiskUsage, error)) {
	defer close(done)
	ctx, cancel := context.WithTimeout(ctx, diskUsageTimeout)
	defer cancel()
	start := time.Now()
	found, err := measure(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running, p.err = nil, translateError(err)
	if err == nil {
		p.last, p.at, p.fresh = &found, time.Now(), max(diskUsageMinTTL, diskUsageTTLFactor*time.Since(start))
	}
}

// DiskUsage returns the engine's disk usage. If ctx is canceled before an object type has been measured, the
// result for that type is missing or outdated. A later call returns the finished measurement.
func (d *DiskMeter) DiskUsage(ctx context.Context) (api.NodeDisk, error) {
	u, err := d.measureEngine(ctx)
	if err != nil {
		return api.NodeDisk{}, err
	}
	out := api.NodeDisk{Age: u.age, HungVolume: u.hungVolume}
	u.summarize(&out)
	if root, err := d.conn.DataDir(ctx); err == nil {
		logs := logSizes(root)
		for _, size := range logs {
			out.Logs += size
		}
		out.Services = u.services(logs)
	}
	return out, nil
}

// measureEngine returns the measurements of all object types that are available when ctx is canceled.
func (d *DiskMeter) measureEngine(ctx context.Context) (engineDisk, error) {
	c, err := d.conn.engine(ctx)
	if err != nil {
		return engineDisk{}, err
	}
	kinds := []types.DiskUsageObject{types.ImageObject, types.ContainerObject, types.VolumeObject, types.BuildCacheObject}
	if versions.LessThan(c.ClientVersion(), "1.42") {
		kinds = []types.DiskUsageObject{allDiskObjects}
	}
	volumes, err := d.volumes.scanVolumes(ctx)
	if err != nil {
		return engineDisk{}, err
	}
	var u engineDisk
	if i := slices.IndexFunc(volumes, isHung); i >= 0 {
		u.hungVolume = volumes[i].Name
		kinds = slices.DeleteFunc(kinds, includesVolumes)
	}
	found, at, errs := make([]*types.DiskUsage, len(kinds)), make([]time.Time, len(kinds)), make([]error, len(kinds))
	var all sync.WaitGroup
	for i, kind := range kinds {
		all.Go(func() {
			found[i], at[i], errs[i] = d.get(ctx, kind, func(ctx context.Context) (types.DiskUsage, error) { return measureDisk(ctx, c, kind) })
		})
	}
	all.Wait()
	for i, f := range found {
		if f == nil {
			err = firstOf(err, errs[i])
			continue
		}
		u.age = max(u.age, time.Since(at[i]))
		u.add(f, kinds[i])
	}
	if u.has == nil && err != nil {
		return u, err
	}
	return u, nil
}

func includesVolumes(kind types.DiskUsageObject) bool {
	return kind == allDiskObjects || kind == types.VolumeObject
}

func firstOf(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

func measureDisk(ctx context.Context, c *client.Client, kind types.DiskUsageObject) (types.DiskUsage, error) {
	var o types.DiskUsageOptions
	if kind != allDiskObjects {
		o.Types = []types.DiskUsageObject{kind}
	}
	usage, err := c.DiskUsage(ctx, o)
	if err != nil || !includesVolumes(kind) {
		return usage, err
	}
	guarded, err := measureGuardedVolumes(ctx, c)
	usage.Volumes = append(usage.Volumes, guarded...)
	return usage, err
}
