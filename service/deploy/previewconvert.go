package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// previewConverter converts a stack to a preview environment that does not interfere with the original stack,
// which is deployed from the same Compose files.
type previewConverter struct {
	*stackPreview
	stack *compose.Stack
	// renamed holds the preview's new names for networks, secrets and configs that have explicit names in the
	// Compose files. It is keyed by kind and original name.
	renamed map[string]string
	// traefik is the set of Traefik routers, services and middlewares that the stack's labels define. The
	// keys come from traefikKey.
	traefik map[string]bool

	notes   []string // notes about the conversion to a preview environment, which are shown to the user
	hosts   []string
	volumes []string // the names of the preview environment's own volumes
	// external has the networks of the Compose files that do not belong to the preview environment.
	external []string
	wrong    []error
}

// convert turns a stack into a preview environment. The stack must have been loaded under the preview's stack name.
func (p *stackPreview) convert(stack *compose.Stack) (*previewConverter, error) {
	c := &previewConverter{stackPreview: p, stack: stack, renamed: map[string]string{}}
	c.leaveOut()
	if len(stack.Services) == 0 {
		return c, errors.New("no service to deploy: a preview environment leaves out services with a schedule")
	}
	c.renameObjects()
	c.traefik = traefikNames(stack)
	for i := range stack.Services {
		s := &stack.Services[i].Spec
		s.Labels = maps.Clone(s.Labels)
		delete(s.Labels, api.FollowLabel)
		delete(s.Labels, api.FollowEveryLabel)
		c.allowFrom(s.Labels)
		c.files(s)
		c.networks(s)
		c.mounts(s)
		if !api.NeedsLease(s) {
			delete(s.Labels, api.LeaseLabel) // The volumes of a preview are not highly available.
		}
		c.ports(s)
		c.routes(s)
	}
	stack.DeclareVolumes()
	return c, errors.Join(c.wrong...)
}

func (c *previewConverter) note(format string, args ...any) {
	if text := "preview: " + fmt.Sprintf(format, args...); !slices.Contains(c.notes, text) {
		c.notes = append(c.notes, text)
	}
}

func (c *previewConverter) refuse(s *swarm.ServiceSpec, format string, args ...any) {
	c.wrong = append(c.wrong, c.stack.ErrorAt("service", s.Name, "service %s: %s", s.Name, fmt.Sprintf(format, args...)))
}

// leaveOut removes scheduled jobs and canary services from a preview environment. A canary's label refers to
// a service of the original stack.
func (c *previewConverter) leaveOut() {
	gone := map[string]bool{}
	for _, s := range c.stack.Services {
		switch labels := s.Spec.Labels; {
		case labels[api.ScheduleLabel] != "" || labels["swarm.cronjob.schedule"] != "":
			c.note("service %s is left out because it has a schedule", s.Key)
		case labels[api.CanaryOfLabel] != "":
			c.note("service %s is left out because it is a canary and would receive traffic of %s", s.Key, labels[api.CanaryOfLabel])
		default:
			continue
		}
		gone[s.Key] = true
	}
	c.stack.Services = slices.DeleteFunc(c.stack.Services, func(s compose.Service) bool { return gone[s.Key] })
	for i := range c.stack.Services {
		s := &c.stack.Services[i]
		s.After = slices.DeleteFunc(s.After, func(d compose.Dependency) bool { return gone[d.Key] })
	}
}

// own returns the name that an object has in the preview environment. An object with an explicit name gets
// the same stack prefix as other objects, plus a dash to avoid collisions with their names.
func (c *previewConverter) own(name string) string {
	if strings.HasPrefix(name, c.stack.Name+"_") {
		return name
	}
	return c.stack.Name + "_-" + name
}

// ownVolume returns the name that a volume has in the preview environment.
func (c *previewConverter) ownVolume(name string) string {
	return c.own(name) + api.PreviewVolumeSuffix
}

func (c *previewConverter) renameObjects() {
	rename := func(kind string, name *string) {
		c.renamed[kind+" "+*name] = c.own(*name)
		*name = c.own(*name)
	}
	for i := range c.stack.Networks {
		n := &c.stack.Networks[i]
		rename("network", &n.Name)
		c.allowFrom(n.Options.Labels)
		delete(n.Options.Labels, api.FixedAddressesLabel)
		if n.Options.IPAM != nil && len(n.Options.IPAM.Config) > 0 && n.Options.Driver == api.OverlayDriver {
			n.Options.IPAM = nil
			c.note("network %s gets a different subnet than the Compose file specifies", n.Name)
		}
	}
	for i := range c.stack.Secrets {
		rename("secret", &c.stack.Secrets[i].Name)
	}
	for i := range c.stack.Configs {
		rename("config", &c.stack.Configs[i].Name)
	}
}

// refer rewrites a reference to an object of the stack so that it uses the preview's name for the object. It
// returns false for external objects, which keep their names.
func (c *previewConverter) refer(kind string, name *string) (own bool) {
	next, own := c.renamed[kind+" "+*name]
	if own {
		*name = next
	}
	return own
}

func (c *previewConverter) files(s *swarm.ServiceSpec) {
	box := s.TaskTemplate.ContainerSpec
	for _, r := range box.Secrets {
		if !c.refer("secret", &r.SecretName) {
			c.note("the preview uses the same external secret %s as the original stack", r.SecretName)
		}
	}
	for _, r := range box.Configs {
		c.refer("config", &r.ConfigName)
	}
	if p := box.Privileges; p != nil && p.CredentialSpec != nil {
		c.refer("config", &p.CredentialSpec.Config)
	}
	if name, ok := strings.CutPrefix(s.Labels[api.HTTPLabel+".tls"], "secret:"); ok && c.refer("secret", &name) {
		s.Labels[api.HTTPLabel+".tls"] = "secret:" + name
	}
}

// allowFrom rewrites the allow-from label so that it admits the preview's own services instead of the
// services of the original stack.
func (c *previewConverter) allowFrom(labels map[string]string) {
	clients, err := api.ParseAllowFrom(labels[api.AllowFromLabel])
	if err != nil || len(clients) == 0 {
		return // The label is not set, or it is invalid and the cluster will reject it.
	}
	var list []string
	for _, client := range clients {
		if client.Stack == c.of {
			client.Stack = c.stack.Name
		}
		if key, ok := strings.CutPrefix(client.Service, c.of+"_"); ok && c.stack.Has(c.stack.Name+"_"+key) {
			client.Service = c.stack.Name + "_" + key
		}
		list = append(list, client.String())
	}
	labels[api.AllowFromLabel] = strings.Join(list, ",")
}

// networks prevents a preview's service from using the original service's DNS aliases on external networks.
// The aliases move to a twin network that belongs to the preview. Without the aliases, the preview's services
// would connect to the original stack's services instead of each other.
func (c *previewConverter) networks(s *swarm.ServiceSpec) {
	task := &s.TaskTemplate
	var twins []swarm.NetworkAttachmentConfig
	for i := range task.Networks {
		a := &task.Networks[i]
		c.dropFixedAddress(s, a)
		switch {
		case c.refer("network", &a.Target):
		case a.Target == network.NetworkHost:
			c.refuse(s, "on the host network, a preview would use the ports of the original stack: "+
				"change the network in an override Compose file for previews")
		case a.Target == network.NetworkBridge:
			c.external = append(c.external, a.Target)
		case container.NetworkMode(a.Target).IsUserDefined():
			c.external = append(c.external, a.Target)
			// The twin is internal, so that it gives no more connectivity than the external network does.
			twins = append(twins, swarm.NetworkAttachmentConfig{Target: c.addNetwork(a.Target, true), Aliases: a.Aliases})
			a.Aliases = nil
		}
	}
	// Other containers can also resolve a container by its hostname.
	if box := task.ContainerSpec; len(twins) > 0 && box.Hostname != "" {
		if !strings.Contains(box.Hostname, "{{") {
			for i := range twins {
				twins[i].Aliases = append(twins[i].Aliases, box.Hostname)
			}
		}
		box.Hostname = c.name + "-" + box.Hostname
	}
	task.Networks = append(task.Networks, twins...)
}

// dropFixedAddress removes a service's fixed address, which belongs to the original stack.
func (c *previewConverter) dropFixedAddress(s *swarm.ServiceSpec, a *swarm.NetworkAttachmentConfig) {
	addr := api.FixedAddress(*a)
	if !addr.IsValid() {
		return
	}
	delete(a.DriverOpts, api.FixedAddressOption)
	if user := c.stack.AddressUsers()[addr]; user != "" {
		c.refuse(s, "service %s uses the address %s, which belongs to the original stack: use the service's name instead, "+
			"in an override Compose file for previews", user, addr)
		return
	}
	c.note("service %s does not get its address %s", s.Name, addr)
}

// addNetwork adds a network to the preview that the Compose files do not have, once, and returns its name in the preview.
func (c *previewConverter) addNetwork(name string, isInternal bool) string {
	name = c.own(name)
	if !slices.ContainsFunc(c.stack.Networks, func(n compose.Network) bool { return n.Name == name }) {
		options := network.CreateOptions{Driver: api.OverlayDriver, Internal: isInternal, Labels: map[string]string{compose.LabelNamespace: c.stack.Name}}
		c.stack.Networks = append(c.stack.Networks, compose.Network{Name: name, Options: options})
	}
	return name
}

// mounts gives a preview's service its own volumes instead of the original stack's writable volumes, and
// rejects writable bind mounts.
func (c *previewConverter) mounts(s *swarm.ServiceSpec) {
	box := s.TaskTemplate.ContainerSpec
	for i := range box.Mounts {
		switch m := &box.Mounts[i]; {
		case m.Type == mount.TypeBind && !m.ReadOnly:
			c.refuse(s, "a preview would write to the same host path %s as the original stack: "+
				"in an override Compose file for previews, mount the path read-only, or mount a volume at %s", m.Source, m.Target)
		case m.Type == mount.TypeVolume && m.Source != "":
			c.volume(m)
		}
	}
	for slot := range max(1, min(api.Replicas(s.Mode), planner.MaxListedSlots)) {
		for _, m := range api.VolumeMounts("", s, slot+1) {
			if m.Labels[compose.LabelNamespace] == c.stack.Name && !slices.Contains(c.volumes, m.Name) {
				c.volumes = append(c.volumes, m.Name)
			}
		}
	}
}

// keepImageVolumes gives each service a volume at the VOLUME paths where the same service of a deployed stack keeps data.
// Without such a volume, the preview could neither get a copy of that data nor keep the copy.
func (c *previewConverter) keepImageVolumes(stack string, deployed []swarm.Service) {
	specs := map[string]swarm.ServiceSpec{}
	for _, s := range deployed {
		specs[strings.TrimPrefix(s.Spec.Name, stack)] = s.Spec
	}
	for i := range c.stack.Services {
		s := &c.stack.Services[i]
		original := specs[strings.TrimPrefix(s.Spec.Name, c.stack.Name)]
		paths := compose.KeptImageVolumes(original)
		for _, m := range api.VolumeMounts("", &original, 1) {
			switch kept, ok := api.MountToKeep(&s.Spec, m.Target); {
			case m.Labels[api.KeptVolumeLabel] == "":
			case ok:
				s.Spec = api.WithMounts(s.Spec, append(slices.Clip(s.Spec.TaskTemplate.ContainerSpec.Mounts), kept))
			default:
				paths = append(paths, m.Target)
			}
		}
		converted := len(s.Spec.TaskTemplate.ContainerSpec.Mounts)
		s.KeepImageVolumes(paths)
		added := s.Spec.TaskTemplate.ContainerSpec.Mounts[converted:]
		for j := range added {
			c.volume(&added[j])
		}
	}
}

func (c *previewConverter) volume(m *mount.Mount) {
	o := api.Clone(cmp.Or(m.VolumeOptions, &mount.VolumeOptions{}))
	external := o.Labels[compose.LabelNamespace] != c.stack.Name
	elsewhere := o.DriverConfig != nil && api.DriverKeepsData(o.DriverConfig.Name, o.DriverConfig.Options)
	switch {
	case external && m.ReadOnly && !c.writes(m.Source):
		c.note("the preview reads the same external volume %s as the original stack", m.Source)
		return
	case external && c.withData:
		c.note("the preview gets a copy of the external volume %s", m.Source)
	case external:
		c.note("the preview gets an empty volume instead of the external volume %s", m.Source)
	case elsewhere && c.withData:
		c.note("volume %s is created as a local volume, because its driver might access the data of the original stack", c.ownVolume(m.Source))
		o.DriverConfig = nil
	case elsewhere:
		c.note("volume %s is created as an empty local volume, because its driver might access the data of the original stack", c.ownVolume(m.Source))
		o.DriverConfig = nil
	}
	labels := map[string]string{compose.LabelNamespace: c.stack.Name}
	for label, value := range o.Labels {
		// The labels that are dropped configure volume replication and backups.
		isKept := label == api.HomeLabel || label == api.VolumeOverlapLabel || label == api.RestorePointsLabel
		if isKept || !strings.HasPrefix(label, api.SettingPrefix) {
			labels[label] = value
		}
	}
	// Keep the volume's home node (primary) setting, which the dropped volume replication label may have implied.
	if settings, _ := api.ReadVolumeSettings(o.Labels); settings.Home {
		labels[api.HomeLabel] = "true"
	}
	o.Labels = labels
	m.Source, m.VolumeOptions = c.ownVolume(m.Source), o
}

// writes reports whether any service of the preview may write to a volume.
func (c *previewConverter) writes(volume string) bool {
	return slices.ContainsFunc(c.stack.Services, func(s compose.Service) bool {
		return slices.ContainsFunc(s.Spec.TaskTemplate.ContainerSpec.Mounts, func(m mount.Mount) bool {
			return m.Type == mount.TypeVolume && !m.ReadOnly && (m.Source == volume || m.Source == c.ownVolume(volume))
		})
	})
}
