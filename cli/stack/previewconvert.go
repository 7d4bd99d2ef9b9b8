package stack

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

	"shoal/cli/compose"
	"shoal/internal/api"
)

// previewConverter changes a stack so that it takes nothing from the real one, which has the same files.
type previewConverter struct {
	*stackPreview
	stack *compose.Stack
	// renamed has the new names of objects that the files name explicitly, by kind and name.
	renamed map[string]string
	// traefik has the routers, services and middlewares that the stack's labels define; see traefikKey.
	traefik map[string]bool

	notes   []string // for the user
	hosts   []string
	volumes []string // its own
	wrong   []error
}

// convert makes a preview of a stack that was loaded under the preview's name.
func (p *stackPreview) convert(stack *compose.Stack) (*previewConverter, error) {
	c := &previewConverter{stackPreview: p, stack: stack, renamed: map[string]string{}}
	c.leaveOut()
	if len(stack.Services) == 0 {
		return c, errors.New("no service to deploy: a preview has none with a schedule")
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
		c.ports(s)
		c.routes(s)
	}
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

// leaveOut removes jobs with a schedule, and new versions of services: they name those of the real stack.
func (c *previewConverter) leaveOut() {
	gone := map[string]bool{}
	for _, s := range c.stack.Services {
		switch labels := s.Spec.Labels; {
		case labels[api.ScheduleLabel] != "" || labels["swarm.cronjob.schedule"] != "":
			c.note("service %s is left out, as it has a schedule", s.Key)
		case labels[api.CanaryOfLabel] != "":
			c.note("service %s is left out, as it would get clients of %s", s.Key, labels[api.CanaryOfLabel])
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

// own returns the preview's name for an object. That of one with an explicit name gets the same beginning as the others,
// and a dash to differ from them.
func (c *previewConverter) own(name string) string {
	if strings.HasPrefix(name, c.stack.Name+"_") {
		return name
	}
	return c.stack.Name + "_-" + name
}

// ownVolume returns the preview's name for a volume.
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
		if n.Options.IPAM != nil && len(n.Options.IPAM.Config) > 0 && n.Options.Driver == api.OverlayDriver {
			n.Options.IPAM = nil
			c.note("network %s gets other addresses than the file says", n.Name)
		}
	}
	for i := range c.stack.Secrets {
		rename("secret", &c.stack.Secrets[i].Name)
	}
	for i := range c.stack.Configs {
		rename("config", &c.stack.Configs[i].Name)
	}
}

// refer changes a reference to one of the stack's objects. Others are external.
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
			c.note("it gets the external secret %s, as the real stack does", r.SecretName)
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

// allowFrom lets in the preview's own services where labels name those of the real stack.
func (c *previewConverter) allowFrom(labels map[string]string) {
	clients, err := api.ParseAllowFrom(labels[api.AllowFromLabel])
	if err != nil || len(clients) == 0 {
		return // there is no such label, or the cluster refuses it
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

// networks keeps a service from answering to the real one's names on external networks. These names move to a network of
// the preview: without them, its services would find those of the real stack instead of each other.
func (c *previewConverter) networks(s *swarm.ServiceSpec) {
	task := &s.TaskTemplate
	var twins []swarm.NetworkAttachmentConfig
	for i := range task.Networks {
		a := &task.Networks[i]
		switch {
		case c.refer("network", &a.Target):
		case a.Target == network.NetworkHost:
			c.refuse(s, "on its node's network, a preview would take the ports of the real stack: change that in a second file for previews")
		case container.NetworkMode(a.Target).IsUserDefined():
			c.note("it reaches what is on the external network %s, as the real stack does", a.Target)
			twins = append(twins, swarm.NetworkAttachmentConfig{Target: c.twin(a.Target), Aliases: a.Aliases})
			a.Aliases = nil
		}
	}
	if box := task.ContainerSpec; len(twins) > 0 && box.Hostname != "" { // others find a container by it, too
		if !strings.Contains(box.Hostname, "{{") {
			for i := range twins {
				twins[i].Aliases = append(twins[i].Aliases, box.Hostname)
			}
		}
		box.Hostname = c.name + "-" + box.Hostname
	}
	task.Networks = append(task.Networks, twins...)
}

// twin returns the preview's own network beside an external one.
func (c *previewConverter) twin(external string) string {
	name := c.own(external)
	if !slices.ContainsFunc(c.stack.Networks, func(n compose.Network) bool { return n.Name == name }) {
		// It is internal, so that it leads nowhere else than the external one does.
		options := network.CreateOptions{Driver: api.OverlayDriver, Internal: true, Labels: map[string]string{compose.LabelNamespace: c.stack.Name}}
		c.stack.Networks = append(c.stack.Networks, compose.Network{Name: name, Options: options})
	}
	return name
}

// mounts gives a service volumes of its own for all that it could write.
func (c *previewConverter) mounts(s *swarm.ServiceSpec) {
	box := s.TaskTemplate.ContainerSpec
	for i := range box.Mounts {
		switch m := &box.Mounts[i]; {
		case m.Type == mount.TypeBind && !m.ReadOnly:
			c.refuse(s, "a preview would write to %s on its node, as the real stack does: mount it read-only, or a volume at %s, in a second file for previews", m.Source, m.Target)
		case m.Type == mount.TypeVolume && m.Source != "":
			c.volume(m)
		}
	}
	for slot := range max(1, min(api.Replicas(s.Mode), maxListedSlots)) {
		for _, m := range api.VolumeMounts("", s, slot+1) {
			if m.Labels[compose.LabelNamespace] == c.stack.Name && !slices.Contains(c.volumes, m.Name) {
				c.volumes = append(c.volumes, m.Name)
			}
		}
	}
}

// maxListedSlots bounds the slots whose volumes the cluster is told of. It knows those of running tasks itself.
const maxListedSlots = 20

func (c *previewConverter) volume(m *mount.Mount) {
	o := api.Clone(cmp.Or(m.VolumeOptions, &mount.VolumeOptions{}))
	external := o.Labels[compose.LabelNamespace] != c.stack.Name
	elsewhere := o.DriverConfig != nil && api.DriverKeepsData(o.DriverConfig.Name, o.DriverConfig.Options)
	switch {
	case external && m.ReadOnly && !c.writes(m.Source):
		c.note("it reads the external volume %s, as the real stack does", m.Source)
		return
	case external:
		c.note("it gets an empty volume instead of the external one %s", m.Source)
	case elsewhere:
		c.note("volume %s is an empty one on a node: its driver may lead to the data of the real stack", c.ownVolume(m.Source))
		o.DriverConfig = nil
	}
	labels := map[string]string{compose.LabelNamespace: c.stack.Name}
	for label, value := range o.Labels {
		if label == api.HomeLabel || label == api.VolumeOverlapLabel || !strings.HasPrefix(label, api.SettingPrefix) { // the others are for copies and backups
			labels[label] = value
		}
	}
	if settings, _ := api.ReadVolumeSettings(o.Labels); settings.Home { // copies imply it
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

// ports leaves the numbers of published ports to the cluster. Those that are not open everywhere are not published.
func (c *previewConverter) ports(s *swarm.ServiceSpec) {
	if s.EndpointSpec == nil {
		return
	}
	var kept []swarm.PortConfig
	for _, p := range s.EndpointSpec.Ports {
		if p.PublishMode == swarm.PortConfigPublishModeHost || s.Labels[api.HostIPLabel] != "" {
			c.note("service %s does not publish port %d", s.Name, p.TargetPort)
		} else if p.PublishedPort = 0; !slices.Contains(kept, p) {
			kept = append(kept, p)
		}
	}
	if len(kept) > 0 {
		c.note(chosenPorts, c.stack.Name)
	}
	s.EndpointSpec.Ports = kept
	delete(s.Labels, api.HostIPLabel)
	if len(kept) == 0 {
		delete(s.Labels, api.ProxyProtocolLabel)
	}
}

const chosenPorts = "the cluster chooses its published ports: see 'shoal stack services %s'"

// dropPorts has the preview publish no ports at all.
func (c *previewConverter) dropPorts(why string) {
	i := slices.Index(c.notes, "preview: "+fmt.Sprintf(chosenPorts, c.stack.Name))
	if i < 0 {
		return
	}
	c.notes[i] = "preview: it publishes no ports, as " + why
	for _, s := range c.stack.Services {
		if s.Spec.EndpointSpec != nil {
			s.Spec.EndpointSpec.Ports = nil
			delete(s.Spec.Labels, api.ProxyProtocolLabel)
		}
	}
}
