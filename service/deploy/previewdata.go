package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/compose"
	"shoal/service/stacks/isolation"
)

// This file is about preview environments that have a copy of their original stack's data.

// checkCopy returns an error if a preview environment cannot get a copy of the data.
func (d *deployment) checkCopy(ctx context.Context) error {
	if !d.asPreview.withData {
		return nil
	}
	if d.stack.IsPartial {
		return errors.New("--with-data replaces the data of all services of the preview: do not name services")
	}
	index, err := d.cluster.StackIndex(ctx, d.asPreview.of)
	if err == nil && index.ClusterVersion < api.Version05 {
		return fmt.Errorf("--with-data needs cluster version %s: upgrade all nodes first", api.Version05)
	}
	return err
}

// isolatePreview isolates the services of a preview environment that has, or is about to get, real data. What a user has
// allowed the preview before stays allowed.
func (d *deployment) isolatePreview(ctx context.Context, c *previewConverter, hasData bool) error {
	if !hasData && len(c.allowed) > 0 {
		return errors.New("--allow only applies to a preview environment with data: add --with-data")
	}
	if !hasData {
		return nil
	}
	running, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: StackFilter(d.stack.Name)})
	if err != nil {
		return err
	}
	c.keepImageVolumes(d.stack.Name, running)
	if c.withData {
		originals, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: StackFilter(c.of)})
		if err != nil {
			return err
		}
		c.keepImageVolumes(c.of, originals)
	}
	allowed := slices.Clone(c.allowed)
	for _, s := range running {
		earlier, _ := isolation.Allowed(s.Spec.Labels)
		allowed = append(allowed, earlier...)
	}
	isOwn := func(name string) bool {
		return slices.ContainsFunc(d.stack.Networks, func(n compose.Network) bool { return n.Name == name })
	}
	for i := range d.stack.Services {
		if _, err := isolation.Isolate(&d.stack.Services[i].Spec, allowed, isOwn); err != nil {
			return err
		}
	}
	c.describeIsolation(allowed)
	return nil
}

// describeIsolation replaces the notes about what an isolated preview does not have.
func (c *previewConverter) describeIsolation(allowed []api.Allowance) {
	var withheld, words []string
	withhold := func(a api.Allowance, what, outdated string) {
		if slices.Contains(allowed, a) {
			return
		}
		withheld, words = append(withheld, what), append(words, string(a))
		c.notes = slices.DeleteFunc(c.notes, func(note string) bool { return note == outdated })
	}
	withhold(api.AllowRoutes, "HTTP routes", "")
	withhold(api.AllowPorts, "published ports", "preview: "+fmt.Sprintf(chosenPorts, c.stack.Name))
	withhold(api.AllowOutbound, "outbound connections or external networks", "")
	if !slices.Contains(allowed, api.AllowRoutes) {
		c.hosts = nil
	}
	if len(withheld) > 0 {
		c.note("it has real data, so it gets no %s: use 'shoal port-forward', or 'shoal stack allow %s %s'",
			strings.Join(withheld, ", "), c.stack.Name, strings.Join(words, "|"))
	}
}

// previewHasData reports whether a dry run is about a preview environment with data.
func (d *deployment) previewHasData(ctx context.Context) bool {
	if d.asPreview.withData {
		return true
	}
	previews, _ := d.cluster.StackPreviews(ctx) // An older leader has no previews with data.
	return slices.ContainsFunc(previews, func(p api.StackPreview) bool { return p.Stack == d.stack.Name && p.HasData })
}

func (d *deployment) copiesData() bool { return d.request != nil && d.request.Options.CopyData }

// copyData gives a preview environment a new copy of the data of its original stack, and leaves its services stopped.
func (d *deployment) copyData(ctx context.Context) error {
	if !d.checkpoint.Data.IsReplaced {
		if err := d.replaceByCopy(ctx); err != nil {
			return err
		}
	}
	running, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: StackFilter(d.stack.Name)})
	for _, had := range running {
		i := slices.IndexFunc(d.stack.Services, func(s compose.Service) bool { return s.Spec.Name == had.Spec.Name })
		// The new data needs the migration even if the service has not changed.
		if i >= 0 && hasCommand(&d.stack.Services[i]) && had.Spec.Labels[api.RestoringDataLabel] != "" {
			d.stack.Services[i].Spec.TaskTemplate.ForceUpdate = had.Spec.TaskTemplate.ForceUpdate + 1
		}
	}
	return err
}

func (d *deployment) replaceByCopy(ctx context.Context) error {
	previews, err := d.cluster.StackPreviews(ctx)
	i := slices.IndexFunc(previews, func(p api.StackPreview) bool { return p.Stack == d.stack.Name })
	if err != nil || i < 0 {
		return errors.Join(err, fmt.Errorf("cannot find the preview %s", d.stack.Name))
	}
	of := previews[i].Of
	originals, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: StackFilter(of)})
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
	d.emit(Notice{Text: "Copying the data of stack " + of})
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
	d.emit(Notice{Text: "The preview gets " + describePoint(result.Point)})
	copies = slices.DeleteFunc(copies, func(c api.PointCopy) bool { return !slices.Contains(result.Point.Volumes, c.From) })
	return d.replaceData(ctx, api.PointRestore{Point: result.Point.ID, Into: copies}, func(context.Context) error { return nil })
}

// matchVolumes pairs each volume of a preview environment with the volume that the same files would give the original
// stack. If the original has no volume of that name, it takes the one that the same service mounts at the same path.
func matchVolumes(of string, originals []swarm.Service, preview *compose.Stack) (copies []api.PointCopy) {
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
			isListed := slices.ContainsFunc(copies, func(c api.PointCopy) bool { return c.To == m.Name })
			if isOwn && isMatched && isSameType && !isListed {
				copies = append(copies, api.PointCopy{From: from, To: m.Name, ProjectPath: m.Labels[api.ProjectPathLabel]})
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

// eachNamedMount calls visit for the volumes and the writable project files of each slot of a service.
func eachNamedMount(id string, spec *swarm.ServiceSpec, visit func(slot int, m api.VolumeMount)) {
	for slot := 1; slot <= max(1, int(min(api.Replicas(spec.Mode), maxListedSlots))); slot++ {
		for _, m := range slices.Concat(api.VolumeMounts(id, spec, slot), api.ProjectFileMounts(spec)) {
			visit(slot, m)
		}
	}
}
