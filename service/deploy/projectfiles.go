package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// PathMounted says what has become of a relative path that services mount: project files or a volume.
type PathMounted struct{ compose.MountedPath }

func (e PathMounted) String() string { return e.Text }

// attachFiles adds the files of a Compose project to the stack. It must run before anything else changes the stack.
// deployed has the fields for questions, and attachFiles adds the state of the cluster.
func (d *deployment) attachFiles(ctx context.Context, deployed compose.Deployed) error {
	if !d.stack.MountsProjectPaths() {
		return nil
	}
	var services []swarm.Service
	var down map[string]swarm.ServiceSpec
	err := client.Together(
		func() (err error) {
			services, down, err = d.servicesAndDown(ctx, true)
			return err
		},
		func() error { return d.addVolumes(ctx, &deployed) },
	)
	if err != nil {
		return err
	}
	for _, s := range services {
		deployed.Services = append(deployed.Services, s.Spec)
	}
	for _, name := range slices.Sorted(maps.Keys(down)) {
		deployed.Down = append(deployed.Down, down[name])
	}
	deployed.OneOff = d.OneOff
	deployed.Match = func(secrets []string, archive *projectdir.Archive) (api.ProjectArchive, error) {
		if d.SendsExactFiles {
			return api.ProjectArchive{Blobs: archive.Blobs}, nil
		}
		return d.cluster.MatchContent(ctx, d.stack.Name, endpoint.ContentComparison{Secrets: secrets, Packed: archive.Blobs, Files: archive.Digest})
	}
	mounted, warnings, err := d.stack.AttachFiles(deployed)
	d.mounted = mounted
	d.warnOfFiles(warnings...)
	if err != nil {
		return err
	}
	return d.checkLocalWriters(ctx, deployed.Ask)
}

// addVolumes tells deployed which data the cluster has.
func (d *deployment) addVolumes(ctx context.Context, deployed *compose.Deployed) error {
	if d.asPreview != nil {
		return nil // The volumes of a preview are removed with its services.
	}
	volumes, err := d.cluster.Volumes(ctx, endpoint.VolumeParams{})
	if err != nil && !errdefs.IsPermissionDenied(err) {
		// Project files must not take the place of a volume that may hold data.
		return fmt.Errorf("cannot tell which volumes exist: %w", err)
	}
	slices.SortStableFunc(volumes, func(a, b api.VolumeStatus) int { return a.CreatedAt.Compare(b.CreatedAt) })
	byName := map[string]api.VolumeStatus{}
	for _, v := range volumes {
		if v.State == string(api.VolumeRemoving) {
			continue
		}
		if v.Type == api.DataVolume {
			byName[v.Name] = v
		}
		if v.Stack == d.stack.Name {
			deployed.Data = append(deployed.Data, v)
		}
	}
	deployed.HasVolume = func(name string) bool { return byName[name].Name != "" }
	deployed.IsEmpty = func(name string) bool {
		if byName[name].Bytes != nil {
			return false // The volume has had data, and measuring it again could take seconds.
		}
		v, err := d.cluster.Volume(ctx, name, endpoint.VolumeParams{Size: true})
		return err == nil && (v.State == "empty" || v.Bytes != nil && *v.Bytes == 0)
	}
	return nil
}

// markPreviewFiles puts the ID of a preview environment into its writable mounts of project files.
func (d *deployment) markPreviewFiles(id string) error {
	for _, s := range d.stack.Services {
		mounts := api.ProjectMounts(s.Spec.Labels)
		if len(mounts) == 0 {
			continue
		}
		for i := range mounts {
			if !mounts[i].Unwritten {
				mounts[i].Preview = id
			}
		}
		value, err := json.Marshal(mounts)
		if err != nil {
			return err
		}
		s.Spec.Labels[api.ProjectFilesLabel] = string(value)
	}
	return nil
}

// planPreviewFiles calls markPreviewFiles for a dry run, which does not create the preview environment.
func (d *deployment) planPreviewFiles(ctx context.Context) error {
	hasFiles := func(s compose.Service) bool { return s.Spec.Labels[api.ProjectFilesLabel] != "" }
	if !slices.ContainsFunc(d.stack.Services, hasFiles) {
		return nil
	}
	previews, err := d.cluster.StackPreviews(ctx)
	if err != nil {
		return err
	}
	for _, p := range previews {
		if p.Stack == d.stack.Name {
			return d.markPreviewFiles(p.ID)
		}
	}
	return nil
}

// announceFiles attaches the files of a Compose project, and reports what has become of each path.
func (d *deployment) announceFiles(ctx context.Context) error {
	var open []error
	ask := func(q api.Question) (api.Answer, error) {
		isYes := func(c api.Choice) bool { return c.Answer == api.AnswerYes }
		if d.Ask == nil && len(q.Choices) > 0 && !slices.ContainsFunc(q.Choices, isYes) {
			// No answer is safe for every project, so only the Compose file can choose, and --yes cannot.
			open = append(open, errdefs.ErrFailedPrecondition.WithMessage(q.Text))
			return "", nil
		}
		return d.askOrWarn(ctx, q)
	}
	err := d.attachFiles(ctx, compose.Deployed{Ask: ask, Interactive: d.Ask != nil})
	if err := errors.Join(append(open, err)...); err != nil {
		return err
	}
	for _, m := range d.mounted {
		d.emit(PathMounted{MountedPath: m})
	}
	return nil
}
