package swarmimport

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// service converts a Docker Swarm service for the new cluster. References to IDs of the old cluster are
// replaced with names.
func (p *planner) service(had swarm.Service) {
	var s Service
	var stoppedOn string
	s.Spec, stoppedOn = original(clone(had.Spec))
	spec, task := &s.Spec, &s.Spec.TaskTemplate
	var notes []string
	note := func(text string, args ...any) { notes = append(notes, fmt.Sprintf(text, args...)) }

	if len(task.Networks) == 0 {
		//nolint:staticcheck // SA1019: old clients named networks here
		task.Networks = spec.Networks
	}
	//nolint:staticcheck // SA1019: see above
	spec.Networks = nil
	for i := range task.Networks {
		n, known := p.networks[task.Networks[i].Target]
		if !known {
			p.add("service", spec.Name, fmt.Errorf("the service's network %s does not exist any more: remove the network from the service", task.Networks[i].Target))
			return
		}
		task.Networks[i].Target = n.Name
	}
	keepPorts(spec, had.Endpoint)
	if err := p.constraints(task.Placement, note); err != nil {
		p.add("service", spec.Name, err)
		return
	}
	running := p.nodesOf(had.ID)
	if stoppedOn != "" {
		running = []string{stoppedOn}
	}
	var unknown error // This error is set if the node that has the service's data cannot be determined.
	if c := task.ContainerSpec; c != nil {
		for _, r := range c.Secrets {
			r.SecretID = r.SecretName
		}
		for _, r := range c.Configs {
			r.ConfigID = r.ConfigName
		}
		noteIDTemplates(spec, note)
		noteSocketMounts(c.Mounts, note)
		s.Home, unknown = home(spec, running, note)
	}
	if spec.Labels[cronjobLabel] == "true" {
		for _, n := range p.Nodes {
			s.After = append(s.After, n.Name)
		}
		note("the service runs on a schedule: it runs in the old cluster until all nodes have moved, then in the new cluster")
	}
	if had.UpdateStatus != nil &&
		slices.Contains(
			[]swarm.UpdateState{swarm.UpdateStateUpdating, swarm.UpdateStatePaused, swarm.UpdateStateRollbackStarted, swarm.UpdateStateRollbackPaused},
			had.UpdateStatus.State,
		) {
		note("the service's update is not complete (%s), and all tasks in the new cluster would run the new version: "+
			"complete the update or roll it back first", had.UpdateStatus.State)
	}
	err := p.checks.Service(*spec)
	if err == nil {
		err = unknown
	}
	if missing := p.missing(&spec.TaskTemplate); err == nil && missing != "" {
		err = fmt.Errorf("the service needs %s, which cannot be moved", missing)
	}
	c := p.add("service", spec.Name, err, notes...)
	switch {
	case c.Action == Refused:
	case spec.Mode.ReplicatedJob != nil || spec.Mode.GlobalJob != nil:
		c.Action, c.Notes = Again, append(c.Notes, "the service is a job, and creating it in the new cluster would run it again: "+
			"create it yourself when it should run")
	case s.Home != "":
		c.Action = Stops
	case spec.Mode.Replicated != nil:
		if only := p.allowed(task.Placement); len(only) == 1 && len(p.Nodes) > 1 {
			c.Action, c.Notes = Stops, append(c.Notes, "only node "+only[0]+" meets the service's constraints")
		}
	}
	p.Objects.Services = append(p.Objects.Services, s)
}

// cronjobLabel marks services that are scheduled by swarm-cronjob. shoal runs such scheduled jobs itself.
const cronjobLabel = "swarm.cronjob.enable"

// missing returns a network, secret or config that the task needs but that cannot be migrated, or "" if there
// is none.
func (p *planner) missing(t *swarm.TaskSpec) string {
	refused := p.Refused()
	var needs []string
	for _, n := range t.Networks {
		needs = append(needs, "network "+n.Target)
	}
	if c := t.ContainerSpec; c != nil {
		for _, r := range c.Secrets {
			needs = append(needs, "secret "+r.SecretName)
		}
		for _, r := range c.Configs {
			needs = append(needs, "config "+r.ConfigName)
		}
	}
	for _, need := range needs {
		if slices.Contains(refused, need) {
			return need
		}
	}
	return ""
}

// nodesOf returns the names of the nodes that run a service or are about to run it. The second case covers
// the time between two restart attempts, when the next task waits in a desired state other than running. If
// there are no such nodes, it returns the node of the most recent task.
func (p *planner) nodesOf(id string) (names []string) {
	var last swarm.Task
	for _, t := range p.state.Tasks {
		if t.ServiceID != id || p.hosts[t.NodeID] == "" {
			continue
		}
		if !ended(t.DesiredState) {
			names = append(names, p.hosts[t.NodeID])
		}
		if last.ID == "" || t.CreatedAt.After(last.CreatedAt) {
			last = t
		}
	}
	if len(names) == 0 && last.NodeID != "" {
		return []string{p.hosts[last.NodeID]}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// keepPorts writes the published ports that Docker Swarm assigned automatically into the spec, because
// clients already use these port numbers.
func keepPorts(spec *swarm.ServiceSpec, has swarm.Endpoint) {
	if spec.EndpointSpec == nil {
		return
	}
	for i := range spec.EndpointSpec.Ports {
		port := &spec.EndpointSpec.Ports[i]
		if port.PublishedPort != 0 || port.PublishMode == swarm.PortConfigPublishModeHost {
			continue
		}
		for _, chosen := range has.Ports {
			if chosen.TargetPort == port.TargetPort && chosen.Protocol == port.Protocol && chosen.PublishMode != swarm.PortConfigPublishModeHost {
				port.PublishedPort = chosen.PublishedPort
				break
			}
		}
	}
}

var newIDs = lazyregexp.New(`\{\{[^}]*\.(Node|Service|Task)\.ID[^}]*\}\}`)

// noteIDTemplates adds a note for each mount whose volume name or path contains a node, service or task ID template.
func noteIDTemplates(spec *swarm.ServiceSpec, note func(string, ...any)) {
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		if id := newIDs().FindString(m.Source); id != "" {
			note("mount %s: the name %s contains an ID, and IDs change in the new cluster: the data stays under the old name", m.Target, m.Source)
		}
	}
}

// noteSocketMounts adds a note for services that mount the Docker socket, because they may use the Swarm API.
func noteSocketMounts(mounts []mount.Mount, note func(string, ...any)) {
	for _, m := range mounts {
		if m.Type == mount.TypeBind && (m.Source == "/var/run/docker.sock" || m.Source == "/run/docker.sock") {
			note("the service mounts %s, which after the move reaches only the node's Docker Engine: "+
				"if the service uses the API for services or nodes, mount /run/shoal.sock at %s instead", m.Source, m.Target)
		}
	}
}

// home returns the node that has the data of a single-replica service. It returns an error if that node is
// unknown, because two replicas using the same data would damage it, and a replica on another node would not
// find the data.
func home(spec *swarm.ServiceSpec, running []string, note func(string, ...any)) (string, error) {
	var local, shared []string
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		switch where := storage(m); where {
		case onNode:
			local = append(local, m.Source)
		case elsewhere:
			shared = append(shared, m.Source)
		}
	}
	replicas := spec.Mode.Replicated
	single := replicas != nil && (replicas.Replicas == nil || *replicas.Replicas == 1)
	switch {
	case len(local)+len(shared) == 0 || replicas == nil:
		return "", nil // Either the service has no data, or it is a global service and each node keeps its own data.
	case !single:
		if len(local) > 0 && *replicas.Replicas > 1 {
			note("%s: each node has its own data, currently on %s; a replica on another node starts without this data", joinSorted(local), joinSorted(running))
		}
		return "", nil
	case len(running) == 0:
		return "", fmt.Errorf("the service has not run on any node, so the node with its data (%s) is unknown: "+
			"start the service, or scale it to 0", joinSorted(append(local, shared...)))
	case len(running) > 1:
		return "", fmt.Errorf("the service is changing nodes (%s), and two tasks must not use its data (%s) at the same time: "+
			"wait until it has one task", joinSorted(running), joinSorted(append(local, shared...)))
	case len(local) == 0:
		note("the service moves with node %s, and is down during that move: two replicas must not use %s at the same time", running[0], joinSorted(shared))
		return running[0], nil
	}
	note("the service moves with node %s, which has its data (%s), and is down during that move", running[0], joinSorted(local))
	if own := "node.hostname==" + running[0]; !constrained(spec.TaskTemplate.Placement, own) {
		if spec.TaskTemplate.Placement == nil {
			spec.TaskTemplate.Placement = &swarm.Placement{}
		}
		spec.TaskTemplate.Placement.Constraints = append(spec.TaskTemplate.Placement.Constraints, own)
		note("the constraint %s is added, so that the service stays on the node with its data", own)
	}
	return running[0], nil
}

// These constants describe where the data of a mount is stored.
const (
	nowhere   = iota // No data is written, or the data is removed with the task.
	onNode           // The data is on the node's disk.
	elsewhere        // The data is on shared storage that all nodes can reach.
)

func storage(m mount.Mount) int {
	switch {
	case m.ReadOnly || m.Source == "":
		return nowhere
	case m.Type == mount.TypeBind:
		if systemPath(m.Source) {
			return nowhere
		}
		return onNode
	case m.Type != mount.TypeVolume:
		return nowhere
	}
	if o := m.VolumeOptions; o != nil && o.DriverConfig != nil {
		kind := o.DriverConfig.Options["type"]
		if d := o.DriverConfig.Name; d != "" && d != "local" || strings.HasPrefix(kind, "nfs") || kind == "cifs" {
			return elsewhere
		}
	}
	return onNode
}

// systemPath reports whether a path belongs to the host system and so holds no service data. Examples are
// sockets, devices and host configuration.
func systemPath(path string) bool {
	if strings.HasSuffix(path, ".sock") {
		return true
	}
	return slices.ContainsFunc([]string{"/dev", "/proc", "/sys", "/run", "/var/run", "/etc", "/lib/modules"}, func(dir string) bool {
		return path == dir || strings.HasPrefix(path, dir+"/")
	})
}

// dependencies determines which nodes must migrate before each service can start in the new cluster. These
// are the nodes of the single-replica services with data that share a network with the service.
func (p *planner) dependencies() {
	homes := map[string][]string{} // The nodes of single-replica services with data, keyed by network.
	for _, s := range p.Objects.Services {
		for _, n := range s.Spec.TaskTemplate.Networks {
			if s.Home != "" {
				homes[n.Target] = append(homes[n.Target], s.Home)
			}
		}
	}
	for i := range p.Objects.Services {
		s := &p.Objects.Services[i]
		if s.Home != "" {
			continue
		}
		var after []string
		for _, n := range s.Spec.TaskTemplate.Networks {
			if n.Target != "host" && n.Target != "bridge" {
				after = append(after, homes[n.Target]...)
			}
		}
		if len(after) == 0 {
			continue
		}
		text := "the service shares a network with a service that can run in only one cluster at a time: it starts in the new cluster after " +
			joinSorted(after) + " has moved"
		s.After = append(s.After, after...)
		slices.Sort(s.After)
		s.After = slices.Compact(s.After)
		for j := range p.Changes {
			if c := &p.Changes[j]; c.Kind == "service" && c.Name == s.Spec.Name && (c.Action == Same || c.Action == Differs) {
				c.Notes, c.Action = append(c.Notes, text), Differs
			}
		}
	}
}

var byNode = lazyregexp.New(`^(?i:\s*node\.id)\s*(==|!=)\s*(\S+)\s*$`)

// constraints rewrites placement constraints to refer to nodes by hostname instead of by ID, because node IDs
// change in the migration.
func (p *planner) constraints(in *swarm.Placement, note func(string, ...any)) error {
	if in == nil {
		return nil
	}
	for i, text := range in.Constraints {
		m := byNode().FindStringSubmatch(text)
		if m == nil {
			continue
		}
		name, known := p.hosts[m[2]]
		if !known {
			if m[1] == "!=" {
				continue // No node has this ID before or after the migration, so the constraint can stay.
			}
			return fmt.Errorf("constraint %s: the swarm has no such node: change the constraint to refer to another node", text)
		}
		in.Constraints[i] = "node.hostname" + m[1] + name
		note("constraint %s becomes %s: nodes get new IDs", strings.TrimSpace(text), in.Constraints[i])
	}
	return nil
}

var byName = lazyregexp.New(`^\s*(?:(?i:node\.(hostname))|node\.labels\.(\S+?))\s*(==|!=)\s*(.*\S)\s*$`)

// allowed returns the nodes whose hostnames and labels satisfy a service's placement constraints.
func (p *planner) allowed(in *swarm.Placement) (names []string) {
	for _, n := range p.state.Nodes {
		name := n.Description.Hostname
		if in == nil || !slices.ContainsFunc(in.Constraints, func(text string) bool {
			m := byName().FindStringSubmatch(text)
			if m == nil {
				return false // Constraints on other properties are ignored, because they do not select a single node.
			}
			has := name
			if m[1] == "" {
				has = n.Spec.Labels[m[2]]
			}
			return strings.EqualFold(has, m[4]) != (m[3] == "==")
		}) {
			names = append(names, name)
		}
	}
	return names
}

func constrained(p *swarm.Placement, want string) bool {
	return p != nil && slices.ContainsFunc(p.Constraints, func(c string) bool { return strings.EqualFold(strings.ReplaceAll(c, " ", ""), want) })
}
