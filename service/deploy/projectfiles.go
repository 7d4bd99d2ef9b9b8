package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/client"
	"shoal/cluster/endpoint"
	"shoal/service/compose"
)

// PathMounted says what has become of a relative path that services mount: project files or a volume.
type PathMounted struct{ compose.MountedPath }

func (e PathMounted) String() string { return e.Text }
func (PathMounted) event()           {}

// attachFiles adds the files of a Compose project to the stack. It must run before anything else changes the stack.
func (d *deployment) attachFiles(ctx context.Context) ([]compose.MountedPath, error) {
	if !d.stack.MountsProjectPaths() {
		return nil, nil
	}
	services, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: StackFilter(d.stack.Name)})
	if err != nil {
		return nil, err
	}
	var lookupErr error
	deployed := compose.Deployed{HasVolume: func(name string) bool {
		if d.asPreview != nil {
			return false // The volumes of a preview are removed with its services.
		}
		_, err := d.cluster.Volume(ctx, name, endpoint.VolumeParams{})
		if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(err) {
			lookupErr = fmt.Errorf("cannot tell whether volume %s exists: %w", name, err)
		}
		return err == nil
	}}
	for _, s := range services {
		deployed.Services = append(deployed.Services, s.Spec)
	}
	mounted, warnings, err := d.stack.AttachFiles(deployed)
	if lookupErr != nil {
		return nil, lookupErr // Project files must not take the place of a volume that may hold data.
	}
	d.warn(warnings...)
	return mounted, err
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
		return olderManagers(err, "previews")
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
	mounted, err := d.attachFiles(ctx)
	if err != nil {
		return err
	}
	for _, m := range mounted {
		d.emit(PathMounted{MountedPath: m})
	}
	return nil
}

// describePaths adds a note to each service of the plan for each relative path that the service mounts.
func (p *Plan) describePaths(mounted []compose.MountedPath) {
	for i := range p.Changes {
		c := &p.Changes[i]
		for _, m := range mounted {
			if c.Kind == string(api.KindService) && slices.Contains(m.Services, c.Name) {
				c.Notes = append(c.Notes, m.Text)
			}
		}
	}
}

// explainOlderLeader replaces the errors with which a leader of an earlier release refuses hooks or project files.
// It knows neither their labels, nor the size limit of the secrets. labels are those of the refused object.
func explainOlderLeader(refusal string, labels map[string]string) string {
	for _, stage := range api.LifecycleStages() {
		if strings.Contains(refusal, fmt.Sprintf("label %q: no such setting", stage.Label())) {
			return fmt.Sprintf("the leader runs an older version of shoal, which has no %s hooks: upgrade all nodes first", stage)
		}
	}
	tooLarge := labels[api.ProjectPathLabel] != "" && strings.Contains(refusal, "data must be larger than 0 and less than")
	if tooLarge || strings.Contains(refusal, fmt.Sprintf("label %q: no such setting", api.ProjectFilesLabel)) {
		return "the leader runs an older version of shoal, which cannot mount the files of a Compose project: upgrade all nodes first"
	}
	return refusal
}

// hiddenFileWarnings returns the nodes' warnings that files which containers wrote hide newer files of the project.
func hiddenFileWarnings(ctx context.Context, cluster *client.Client, s swarm.Service) (warnings []string) {
	if !slices.ContainsFunc(api.ProjectMounts(s.Spec.Labels), func(m api.ProjectMount) bool { return !m.Unwritten }) {
		return nil
	}
	// An error is ignored, because the service has converged.
	tasks, _ := cluster.TasksWithReasons(ctx, filters.NewArgs(filters.Arg("service", s.ID)))
	for _, t := range tasks {
		_, text, found := strings.Cut(api.Warning(t.Status), api.HiddenFilesNotice)
		warning := fmt.Sprintf("service %s: %s%s", s.Spec.Name, api.HiddenFilesNotice, text)
		if found && t.Status.State == swarm.TaskStateRunning && !slices.Contains(warnings, warning) {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}
