package deploy

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/tunnel"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// Copying is the progress of copying a local directory into its new volume.
type Copying struct {
	Path, Volume, Node string
	Sent, Total        int64
	Done               bool
}

func (e Copying) String() string {
	what := fmt.Sprintf("%s into volume %s on node %s", e.Path, e.Volume, e.Node)
	if e.Done {
		return fmt.Sprintf("Copied %s (%s)", what, units.HumanSize(float64(e.Total)))
	}
	return fmt.Sprintf("Copying %s: %s of %s", what, units.HumanSize(float64(e.Sent)), units.HumanSize(float64(e.Total)))
}

// copyProgressInterval is the time between two Copying events of one directory.
const copyProgressInterval = 2 * time.Second

// copyLocalContent fills new volumes from local directories. It runs before any service changes, so that a failure leaves
// no service that could start with an empty volume.
func (d *deployment) copyLocalContent(ctx context.Context, plan *Plan) error {
	for _, local := range d.stack.Copies {
		volume, options := plan.importOf(local)
		if volume == "" {
			continue // A preview environment may leave out the services that mount the path.
		}
		if local.Layout != nil && d.asPreview != nil && d.asPreview.withData {
			continue // The volume is a copy of the original stack's volume.
		}
		err := d.wrote(d.importVolume(ctx, local, volume, options))
		// The leader refuses the import if a node has data in the volume, which the services must still get.
		if local.Layout != nil && errdefs.IsInvalidArgument(err) {
			d.warn(fmt.Sprintf("volume %s does not get the owner, mode and subdirectories of %s: %s", volume, local.Path, d.explain(err)))
		} else if err != nil {
			return fmt.Errorf("failed to copy %s into volume %s, so no service was changed: %w", local.Path, volume, err)
		}
	}
	return nil
}

// importOf returns the volume of a local directory, and asks for the node on which the dry run has placed its services.
func (p *Plan) importOf(local compose.LocalCopy) (volume string, options api.VolumeImport) {
	options.Bytes = uint64(local.Content.Bytes)
	for _, step := range p.Steps {
		if step.Spec == nil {
			continue
		}
		mounts := api.VolumeMounts(step.ID, step.Spec, 1)
		i := slices.IndexFunc(mounts, func(m api.VolumeMount) bool { return m.Labels[api.ProjectPathLabel] == local.Path })
		if i < 0 {
			continue
		}
		volume = mounts[i].Name
		options.Labels = mounts[i].Labels
		declared, _ := writers.Find(p.volumes, volume)
		options.Constraints = append(options.Constraints, declared.Group.Constraints...)
		if placement := step.Spec.TaskTemplate.Placement; placement != nil {
			options.Constraints = append(options.Constraints, placement.Constraints...)
		}
		for _, c := range p.Changes {
			if c.Name == step.Name && c.Preview != nil {
				options.Nodes = append(options.Nodes, slices.Sorted(maps.Keys(c.Preview.Nodes))...)
			}
		}
	}
	return volume, options
}

func (d *deployment) importVolume(ctx context.Context, local compose.LocalCopy, volume string, options api.VolumeImport) error {
	stream, target, err := tunnel.Open(ctx, d.cluster, endpoint.ImportVolume, volume, options)
	if err != nil {
		return err
	}
	defer stream.Close()
	progress := &copyProgress{to: stream, emit: d.emit}
	progress.state = Copying{Path: local.Path, Volume: volume, Node: target.Node, Total: local.Content.Bytes}
	out := bufio.NewWriterSize(progress, tunnel.ChunkSize)
	if local.Layout != nil {
		progress.emit = func(events.Event) {}
		err = local.Layout.Pack(out)
	} else {
		err = local.Content.Pack(out, func(path string) { d.warn(path + " is not copied: it is a socket, a pipe or a device") })
	}
	if err == nil {
		err = out.Flush()
	}
	if err == nil {
		err = stream.CloseWrite() // The node keeps the content only after this call.
	}
	if err != nil && !errors.Is(err, tunnel.ErrLost) {
		return err
	}
	if _, result := stream.Wait(); result != nil || err != nil {
		return cmp.Or(ctx.Err(), result, err)
	}
	progress.state.Done = true
	progress.emit(progress.state)
	return nil
}

// copyProgress reports the bytes that are written through it.
type copyProgress struct {
	to       io.Writer
	emit     func(events.Event)
	state    Copying
	reported time.Time
}

func (c *copyProgress) Write(p []byte) (int, error) {
	if time.Since(c.reported) >= copyProgressInterval {
		c.reported = time.Now()
		c.emit(c.state)
	}
	n, err := c.to.Write(p)
	c.state.Sent = min(c.state.Sent+int64(n), c.state.Total) // The archive is larger than its files.
	return n, err
}
