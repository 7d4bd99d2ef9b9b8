package backups

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/isolation"
)

// copier changes the plan of a stack into that of an isolated copy, which shares nothing writable with the original.
type copier struct {
	*stackPlan
	as string
	// The stack's own objects, by their original names.
	isService, isNetwork, isFile map[string]bool
}

func (p *stackPlan) makeCopy(as string, allow []string) error {
	allowed, err := isolation.Parse(allow)
	if err != nil {
		return err
	}
	c := copier{stackPlan: p, as: as, isService: map[string]bool{}, isNetwork: map[string]bool{}, isFile: map[string]bool{}}
	for _, s := range p.services {
		c.isService[s.Name] = true
	}
	c.copyNetworks()
	for i, f := range p.files {
		if p.owns(f.spec.Labels) {
			c.isFile[string(f.kind)+f.spec.Name] = true
			p.files[i].spec.Name, p.files[i].spec.Labels = c.rename(f.spec.Name), c.relabel(f.spec.Labels)
		}
	}
	c.copyData()
	isOwn := func(name string) bool {
		return slices.ContainsFunc(p.networks, func(n network.CreateRequest) bool { return n.Name == name && n.Labels[api.StackLabel] == as })
	}
	for i := range p.services {
		c.copyService(&p.services[i])
		notes, err := isolation.Isolate(&p.services[i].Spec, allowed, isOwn)
		if err != nil {
			return err
		}
		p.notes = append(p.notes, notes...)
	}
	p.isolation = &api.StackIsolation{Allowed: isolation.Union(allowed, nil)}
	// The sources name the original's folder and volumes.
	p.stack, p.sources, p.variables = as, nil, api.WithoutGitFlags(p.variables)
	p.previewVariables = nil // The previews belong to the original.
	return nil
}

// rename returns the name that an object has in the copy. The result for "db" differs from that for "STACK_db".
func (c copier) rename(name string) string {
	if key, hasPrefix := strings.CutPrefix(name, c.stack+"_"); hasPrefix {
		return c.as + "_" + key
	}
	return c.as + "_-" + name
}

func (c copier) renameService(name string) string {
	if c.isService[name] {
		return c.rename(name)
	}
	return name
}

// relabel returns the labels of an object in the copy.
func (c copier) relabel(labels map[string]string) map[string]string {
	labels = withLabel(labels, api.StackLabel, c.as)
	for _, key := range []string{api.SidecarOfLabel, api.SidecarsLabel, api.SidecarAfterLabel, api.AllowFromLabel, api.ReplacedByLabel} {
		if labels[key] == "" {
			continue
		}
		entries := strings.Split(labels[key], ",")
		for i, entry := range entries {
			parts := strings.Split(strings.TrimSpace(entry), ":")
			if len(parts) > 1 && parts[0] == "stack" && parts[1] == c.stack {
				parts[1] = c.as
			}
			parts[0] = c.renameService(parts[0])
			entries[i] = strings.Join(parts, ":")
		}
		labels[key] = strings.Join(entries, ",")
	}
	if _, isSet := labels[composeProjectLabel]; isSet {
		labels[composeProjectLabel] = c.as
	}
	return labels
}

const composeProjectLabel = "com.docker.compose.project"

func (c copier) copyNetworks() {
	for i := range c.networks {
		n := &c.networks[i]
		// A network with another driver, such as macvlan, leads out of the cluster.
		if !c.owns(n.Labels) || n.Driver != "overlay" {
			continue
		}
		c.isNetwork[n.Name] = true
		n.Name, n.Labels, n.IPAM = c.rename(n.Name), c.relabel(n.Labels), nil // The original has the subnet.
		delete(n.Labels, api.FixedAddressesLabel)
	}
}

// volumeLabels returns the labels of a volume in the copy, which needs no replicas.
func (c copier) volumeLabels(labels map[string]string) map[string]string {
	labels = c.relabel(labels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return key == api.HALabel || strings.HasPrefix(key, api.CopiesLabel) })
	return labels
}

// copyData gives each snapshot a new volume. A host path becomes a volume, which also serves the paths below it.
func (c copier) copyData() {
	filesNames := map[string]string{}
	for _, s := range c.services {
		for _, m := range api.ProjectMounts(s.Spec.Labels) {
			filesNames[api.ProjectFilesName(c.stack, m)] = api.ProjectFilesName(c.as, m)
		}
	}
	all := slices.Clone(c.data)
	c.data = slices.DeleteFunc(c.data, func(d plannedData) bool {
		return slices.ContainsFunc(all, func(o plannedData) bool {
			isOuter := o.hostPath != d.hostPath || o.name < d.name
			return o.hostPath != "" && api.PathContains(o.hostPath, d.hostPath) && isOuter
		})
	})
	for i := range c.data {
		d := &c.data[i]
		d.name, d.hostPath, d.labels = c.rename(d.name), "", c.volumeLabels(d.labels)
		if name, isFiles := filesNames[d.saved.Name]; isFiles {
			d.name = name
		}
		d.hostnames = slices.Clone(d.hostnames)
		for i, h := range d.hostnames {
			d.hostnames[i].Service = c.renameService(h.Service)
		}
		for i, user := range d.users {
			d.users[i] = c.rename(user)
		}
	}
}

func (c copier) copyService(s *releases.Service) {
	spec, original := &s.Spec, s.Name
	s.Name, s.Requester = c.rename(original), nil
	spec.Name, spec.Labels = s.Name, c.relabel(spec.Labels)
	s.After = slices.Clone(s.After)
	for i, d := range s.After {
		s.After[i].Service = c.renameService(d.Service)
	}
	spec.TaskTemplate.Networks = slices.Clone(spec.TaskTemplate.Networks)
	for i := range spec.TaskTemplate.Networks {
		a := &spec.TaskTemplate.Networks[i]
		a.DriverOpts = maps.Clone(a.DriverOpts)
		delete(a.DriverOpts, api.FixedAddressOption)
		if c.isNetwork[a.Target] {
			// Settings may name a service by its full name.
			a.Target, a.Aliases = c.rename(a.Target), append(slices.Clip(a.Aliases), original)
		} else {
			a.Aliases = nil // They would attract the original's clients.
		}
	}
	container := *spec.TaskTemplate.ContainerSpec
	spec.TaskTemplate.ContainerSpec = &container
	container.Labels = c.relabel(container.Labels)
	c.copyFileReferences(spec)
	container.Mounts = slices.Clone(container.Mounts)
	for i := range container.Mounts {
		c.copyMount(original, &container.Mounts[i])
	}
	if !api.NeedsLease(spec) {
		delete(spec.Labels, api.LeaseLabel) // The volumes of the copy are not highly available.
	}
	if spec.Labels[api.HostPathsLabel] != "" {
		spec.Labels[api.HostPathsLabel] = "{}" // The copy writes no host path.
	}
}

// copyFileReferences renames the stack's secrets and configs wherever a spec names them.
func (c copier) copyFileReferences(spec *swarm.ServiceSpec) {
	container := spec.TaskTemplate.ContainerSpec
	eachFileReference(container, func(kind api.Kind, name, _ *string) {
		if c.isFile[string(kind)+*name] {
			*name = c.rename(*name)
		}
	})
	renameAfter := func(prefix, value string) string {
		if name, hasPrefix := strings.CutPrefix(value, prefix); hasPrefix && c.isFile[string(api.KindSecret)+name] {
			return prefix + c.rename(name)
		}
		return value
	}
	container.Env = slices.Clone(container.Env)
	for i, entry := range container.Env {
		key, _, _ := strings.Cut(entry, "=")
		container.Env[i] = renameAfter(key+"="+api.SecretScheme, entry)
	}
	for key, value := range spec.Labels {
		if api.ConcernsHTTP(key) {
			spec.Labels[key] = renameAfter("secret:", value)
		}
	}
}

var serviceNamePlaceholder = lazyregexp.New(`\{\{ *\.Service\.Name *\}\}`)

// copyMount changes a mount of the service with the name original, so that it writes nothing that the original has.
func (c copier) copyMount(original string, m *mount.Mount) {
	service := c.rename(original)
	options := mount.VolumeOptions{}
	if m.VolumeOptions != nil {
		options = *m.VolumeOptions
	}
	hostPath := ""
	switch d := options.DriverConfig; {
	case m.Type == mount.TypeBind:
		hostPath = path.Clean(m.Source)
	case m.Type != mount.TypeVolume, m.Source == "" && d == nil:
		return
	case d != nil:
		hostPath = api.VolumeHostPath(d.Name, d.Options)
	}
	i := slices.IndexFunc(c.data, func(d plannedData) bool {
		return hostPath != "" && d.saved.HostPath != "" && api.PathContains(d.saved.HostPath, path.Clean(hostPath))
	})
	switch {
	case i >= 0:
		d := c.data[i]
		below := strings.TrimPrefix(path.Clean(hostPath), d.saved.HostPath)
		options.Subpath = strings.TrimPrefix(path.Join(d.saved.File, below, options.Subpath), "/")
		options.NoCopy, options.DriverConfig = true, nil
		m.Type, m.Source, m.BindOptions = mount.TypeVolume, d.name, nil
	case m.Type == mount.TypeBind:
		if !m.ReadOnly {
			c.note("service %s mounts %s read-only, because the backup has no copy of it", service, m.Source)
		}
		m.ReadOnly = true
		return
	default:
		if d := options.DriverConfig; d != nil && d.Options["type"] != "tmpfs" && api.DriverKeepsData(d.Name, d.Options) {
			c.note("service %s gets an empty volume for %s, because its driver would write to the original", service, cmp.Or(m.Source, m.Target))
			options.DriverConfig = nil
		}
		if m.Source != "" {
			m.Source = c.rename(serviceNamePlaceholder().ReplaceAllLiteralString(m.Source, original))
		}
	}
	options.Labels = c.volumeLabels(options.Labels)
	m.VolumeOptions = &options
}
