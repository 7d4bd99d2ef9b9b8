package executor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/stacks/pointapi"
)

func (d *execution) copiesData() bool { return d.request != nil && d.request.Options.CopyData }

// copyData gives a preview environment a new copy of the data of its original stack, and leaves its services stopped.
func (d *execution) copyData(ctx context.Context) error {
	if !d.checkpoint.Data.IsReplaced {
		if err := d.replaceByCopy(ctx); err != nil {
			return err
		}
	}
	running, err := observe.ServicesOf(ctx, d.cluster, observe.StackFilter(d.stack.Name))
	for _, had := range running {
		i := slices.IndexFunc(d.stack.Services, func(s compose.Service) bool { return s.Spec.Name == had.Spec.Name })
		// The new data needs the migration even if the service has not changed.
		if i >= 0 && decide.HasCommand(&d.stack.Services[i]) && had.Spec.Labels[api.RestoringDataLabel] != "" {
			d.stack.Services[i].Spec.TaskTemplate.ForceUpdate = had.Spec.TaskTemplate.ForceUpdate + 1
		}
	}
	return err
}

func (d *execution) replaceByCopy(ctx context.Context) error {
	preview, exists := d.cluster.Leader.View().StackPreviews.One(store.ByName, d.stack.Name)
	if !exists {
		return fmt.Errorf("cannot find the preview %s", d.stack.Name)
	}
	of := preview.Of
	originals, err := observe.ServicesOf(ctx, d.cluster, observe.StackFilter(of))
	if err != nil {
		return err
	}
	if len(originals) == 0 {
		return fmt.Errorf("stack %s has no services, so there is no data to copy: deploy it first, or leave out --with-data", of)
	}
	copies := matchVolumes(of, originals, d.stack)
	request := api.PointRequest{Deployment: d.id, Policy: api.PointsAlways, Purpose: api.PointForPreview}
	for _, c := range copies {
		request.Volumes = append(request.Volumes, c.From)
	}
	d.emit(events.Notice("Copying the data of stack " + of))
	result, err := d.cluster.MakeRestorePoint(ctx, d.stack.Name, request)
	switch {
	case err != nil:
		return fmt.Errorf("failed to copy the data of stack %s: %w", of, err)
	case result.Skipped != "":
		return fmt.Errorf("failed to copy the data of stack %s: %s", of, result.Skipped)
	case result.Point == nil:
		d.warn(strings.Join(append([]string{"stack " + of + " has no data that the preview could get"}, result.LeftOut...), "; not copied: "))
		return nil
	}
	d.emit(events.Notice("The preview gets " + events.DescribePoint(result.Point)))
	copies = slices.DeleteFunc(copies, func(c pointapi.Copy) bool { return !slices.Contains(result.Point.Volumes, c.From) })
	return d.replaceData(ctx, result.Point.ID, copies, func(context.Context) error { return nil })
}

// matchVolumes pairs each volume of a preview environment with the volume that the same files would give the original
// stack. If the original has no volume of that name, it takes the one that the same service mounts at the same path.
func matchVolumes(of string, originals []swarm.Service, preview *compose.Stack) (copies []pointapi.Copy) {
	type place struct {
		key, target string
		slot        int
	}
	byName, byPlace := map[string]string{}, map[place]string{}
	for _, s := range originals {
		eachNamedMount(s.ID, &s.Spec, func(slot int, m api.VolumeMount) {
			byPlace[place{strings.TrimPrefix(s.Spec.Name, of+"_"), m.Target, slot}] = m.Name
			byName[identityOf(m, of+"_", "")] = m.Name
			byName["-"+m.Name] = m.Name // See previewConverter.own.
		})
	}
	for _, s := range preview.Services {
		eachNamedMount("", &s.Spec, func(slot int, m api.VolumeMount) {
			isOwn := m.Type == api.DataProjectFiles || api.IsPreviewVolume(preview.Name, m.Name)
			from, isMatched := byName[identityOf(m, preview.Name+"_", api.PreviewVolumeSuffix)]
			if !isMatched {
				from, isMatched = byPlace[place{strings.TrimPrefix(s.Spec.Name, preview.Name+"_"), m.Target, slot}]
			}
			isSameType := api.IsProjectFilesName(from) == (m.Type == api.DataProjectFiles)
			isListed := slices.ContainsFunc(copies, func(c pointapi.Copy) bool { return c.To == m.Name })
			if isOwn && isMatched && isSameType && !isListed {
				copies = append(copies, pointapi.Copy{From: from, To: m.Name, ProjectPath: m.Labels[api.ProjectPathLabel]})
			}
		})
	}
	return copies
}

// identityOf returns the part of a volume's name that does not depend on its stack.
func identityOf(m api.VolumeMount, prefix, suffix string) string {
	if m.Type == api.DataProjectFiles {
		return "files " + m.Labels[api.ProjectPathLabel]
	}
	return strings.TrimSuffix(strings.TrimPrefix(m.Name, prefix), suffix)
}

// eachNamedMount calls visit for the volumes and the writable project files of each slot of a service. id is "" for a
// service that is yet to be deployed.
func eachNamedMount(id string, spec *swarm.ServiceSpec, visit func(slot int, m api.VolumeMount)) {
	slots := max(1, min(api.Replicas(spec.Mode), planner.MaxListedSlots))
	if id != "" && spec.Labels[api.AutoscaleLabel] != "" {
		slots = planner.MaxListedSlots // The replicas that the autoscaler has removed keep their data.
	}
	for slot := 1; slot <= slots; slot++ {
		for _, m := range slices.Concat(api.VolumeMounts(id, spec, slot), api.ProjectFileMounts(spec)) {
			visit(slot, m)
		}
	}
}
