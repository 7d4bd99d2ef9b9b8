package compose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Labels that docker stack deploy sets on the objects of a stack.
const (
	LabelNamespace = api.StackLabel
	// LabelImage holds the image name as written in the Compose file, because the image in the service spec
	// is pinned to a digest.
	LabelImage = api.StackImageLabel
)

// Stack holds the specs of all objects that a Compose project needs in a cluster. The specs refer to other
// objects by name, because only the cluster knows the IDs.
type Stack struct {
	Name string
	// Semantics says by which rules the Compose files were converted.
	Semantics Semantics `json:",omitempty"`
	// Source identifies the git commit or registry artifact that the Compose files came from. It is empty for
	// files from the user's disk.
	Source   string `json:",omitempty"`
	Networks []Network
	// External lists the networks that must already exist.
	External []string
	Secrets  []swarm.SecretSpec
	Configs  []swarm.ConfigSpec
	// Volumes declares the data that several services use, whether or not these services are selected.
	Volumes []api.VolumeSpec `json:",omitempty"`
	// LabelConflicts describes the conflicting settings of volumes, by the volume's name. Only the leader knows which are new.
	LabelConflicts map[string]string `json:",omitempty"`
	// Services are sorted by name.
	Services []Service
	// Unselected holds the names of the services that the Compose files define, but that are left as they are in the
	// cluster, because their profile is not enabled or because of Input.Selection. It is empty with SwarmSemantics.
	Unselected []string `json:",omitempty"`
	// IsPartial is true if Input.Selection has left out a service of the enabled profiles.
	IsPartial bool `json:",omitempty"`
	// Missing is set by Render. It names the services of the enabled profiles that do not exist in the cluster.
	Missing []string `json:",omitempty"`
	// Inactive holds the services that are not deployed, but whose builds other services may need. Their specs may have
	// only a name and the label LabelImage.
	Inactive []Service `json:",omitempty"`
	// Origin is the folder that the stack is deployed from. The caller sets it if the cluster is to record it.
	Origin api.Origin `json:",omitzero"`
	// Checkout is the git checkout that the Compose files are in. The caller sets it if the cluster is to record it.
	Checkout api.Checkout `json:",omitzero"`
	// LocalFiles has the paths of the Compose files on the user's machine. The caller sets it.
	LocalFiles []string `json:"-"`
	// Sources records what the stack was converted from. It is nil without Input.Cluster, and for an older cluster.
	Sources *api.ComposeSources `json:",omitempty"`
	// OverridePorts lists the ports that only an override file publishes, which the user has not named.
	OverridePorts []OverridePort `json:"-"`
	// Notes tell the user which values come from the cluster.
	Notes []string `json:"-"`
	// SecretVariables names the variable of this machine from which a secret gets its content, by the secret's name.
	SecretVariables map[string]string `json:"-"`
	// EmptiedEnvFiles lists the env files of the last deployment that are empty here, which drops their values.
	EmptiedEnvFiles []string `json:"-"`
	// Copies is set by AttachFiles.
	Copies []LocalCopy `json:"-"`
	// Uploads is set by AttachFiles.
	Uploads []Upload `json:"-"`
	// places holds the position of each object in the Compose files, keyed by kind and name.
	places  map[string]Pos
	refused []error
	// addressUsers maps each IP address in the settings of a service to that service.
	addressUsers map[netip.Addr]string
	// converter is set until AttachFiles has run, if services mount relative paths.
	converter converter
}

// Refused returns errors for the settings in the Compose files that every cluster would reject.
func (s *Stack) Refused() error { return errors.Join(s.refused...) }

// ErrorAt returns an error (Problem) that points to the file and line where an object of the stack is
// defined. It is used for problems that only the cluster can detect.
func (s *Stack) ErrorAt(kind, name, text string, args ...any) error {
	return Problem{Pos: s.places[kind+" "+name], Text: fmt.Sprintf(text, args...)}
}

// place records where each object is defined in the Compose files.
func (c converter) place(out *Stack) {
	out.places = map[string]Pos{}
	note := func(object, path string) { out.places[object] = c.checker.at(path) }
	for key := range c.model.Services {
		note("service "+scope(c.stack, key), "services."+key)
		note("build "+scope(c.stack, key), "services."+key+".build")
	}
	for key := range c.model.Networks {
		note("network "+c.networkName(key), "networks."+key)
	}
	for key, o := range c.model.Secrets {
		note("secret "+c.objectName(key, types.FileObjectConfig(o)), "secrets."+key)
	}
	for key, o := range c.model.Configs {
		note("config "+c.objectName(key, types.FileObjectConfig(o)), "configs."+key)
	}
}

// Network is a network of the stack.
type Network struct {
	Name    string
	Options network.CreateOptions
}

// Service is a service of the stack. Key is the service's name in the Compose file.
type Service struct {
	Key  string
	Spec swarm.ServiceSpec
	// After lists the dependencies that must be met before this service is created or updated.
	After []Dependency
	// Build is nil if the service has no build section.
	Build *Build `json:",omitempty"`
	// Pull is the service's pull_policy. It is empty with SwarmSemantics.
	Pull Pull `json:",omitempty"`
	// DefaultOrder is true if ComposeSemantics has chosen the order of updates, because the Compose files set none.
	DefaultOrder bool `json:",omitempty"`
	// DefaultUpdate is true if ComposeSemantics has chosen all settings of updates, because the service has no update_config.
	DefaultUpdate bool `json:",omitempty"`
	// DefaultRestart is true if ComposeSemantics has chosen the restart policy. Docker Compose would not restart the service.
	DefaultRestart bool `json:",omitempty"`
	// Restrictions are not in Spec yet: the plan applies them. They are empty with ComposeSemantics.
	Restrictions []Restriction `json:",omitempty"`
}

// Condition is the state that a service must reach before the services that depend on it are created or updated.
type Condition string

// The conditions of depends_on.
const (
	Started   Condition = types.ServiceConditionStarted
	Healthy   Condition = types.ServiceConditionHealthy
	Completed Condition = types.ServiceConditionCompletedSuccessfully
	// Applied only defines the order in which services are created or updated. See Precede.
	Applied Condition = "applied"
)

// Dependency is one entry of depends_on. Key is the service to wait for.
type Dependency struct {
	Key       string
	Condition Condition
	// Optional dependencies only delay the dependent service. If an optional dependency fails, the dependent
	// service is still created or updated.
	Optional bool
	// Restart is true if the dependent service gets new tasks whenever a deployment replaces the tasks of this one.
	Restart bool `json:",omitempty"`
}

// ValidName reports whether a stack may have this name.
func ValidName(name string) bool {
	return strings.Trim(name, "'\" \t\n") != "" && !strings.ContainsAny(name, "'\" \t\n")
}

// scope returns an object's name in the cluster, which is prefixed with the stack name.
func scope(stack, name string) string { return stack + "_" + name }

// withStackLabel returns a copy of the labels with the stack name label added.
func withStackLabel(stack string, labels map[string]string) map[string]string {
	all := maps.Clone(labels)
	if all == nil {
		all = map[string]string{}
	}
	all[LabelNamespace] = stack
	return all
}

// converter holds the context for converting parts of a Compose project to Swarm specs.
type converter struct {
	*Project
	stack string
}

// warn adds a warning about a value that is accepted, but may not do what the user expects.
func (c converter) warn(path, text string, args ...any) {
	c.Warnings = append(c.Warnings, c.checker.errorAt(path, text, args...).Error())
}

// Stack converts the Compose project to a stack with the given name. It returns all errors at once, one per
// line, so that users can fix a file in a single pass.
func (p *Project) Stack(name string) (*Stack, error) {
	c := converter{p, name}
	out := &Stack{Name: name, Semantics: p.semantics, Inactive: c.inactiveBuilds()}
	written := p.model
	grouped, mains, err := c.formGroups()
	if err != nil {
		return nil, err
	}
	p.model, p.mains = grouped, mains
	defer func() { p.model = written }()
	rewritten, notRewritten := c.rewrite()
	p.model = rewritten
	var badPaths error
	p.paths, badPaths = c.projectPaths()
	wrong := []error{notRewritten, badPaths}
	used := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(p.model.Services)) {
		service, err := c.service(key, p.model.Services[key])
		wrong = append(wrong, err)
		out.Services = append(out.Services, service)
		for network := range networksOf(p.model.Services[key]) {
			used[network] = true
		}
	}
	if len(out.Services) == 0 {
		return nil, p.errNoService()
	}
	_, circle := out.Order()
	c.place(out)
	var noSecrets, noConfigs error
	out.Networks, out.External = c.networks(used)
	out.Secrets, noSecrets = c.secrets()
	out.Secrets = c.withoutBuildSecrets(out.Secrets)
	out.Configs, noConfigs = c.configs()
	wrong = append(wrong, circle, noSecrets, noConfigs, c.finish(out, written))
	if err := cmp.Or(p.disk.inputs.failure(), errors.Join(wrong...)); err != nil {
		return nil, err
	}
	out.DeclareVolumes()
	if c.semantics == ComposeSemantics {
		c.fillEmptyFiles(out) // This follows the check for errors, because a source that cannot be read has no data either.
	}
	p.describeInputs(out)
	c.noteOverridePorts(out, written)
	out.refused = c.refusals(out, written.Secrets)
	out.converter = c.forAttaching(written)
	p.keepSelected(out)
	c.renameServices(out)
	return out, nil
}

// Order returns the services sorted by name, except that each service comes after its dependencies.
func (s *Stack) Order() ([]Service, error) {
	byKey := map[string]Service{}
	for _, service := range s.Services {
		byKey[service.Key] = service
	}
	const open, done = 1, 2
	state := map[string]int{}
	var order []Service
	var add func(key string, path []string) error
	add = func(key string, path []string) error {
		service, ok := byKey[key]
		switch {
		case !ok || state[key] == done:
			return nil
		case state[key] == open:
			return fmt.Errorf("services have a circular dependency: %s", strings.Join(append(path, key), " > "))
		}
		state[key] = open
		for _, d := range service.After {
			if err := add(d.Key, append(path, key)); err != nil {
				return err
			}
		}
		state[key] = done
		order = append(order, service)
		return nil
	}
	for _, service := range s.Services {
		if err := add(service.Key, nil); err != nil {
			return nil, err
		}
	}
	return order, nil
}

// Makes reports whether the stack creates a secret or config with this name.
func (s *Stack) Makes(kind, name string) bool {
	if kind == "secret" {
		return slices.ContainsFunc(s.Secrets, func(o swarm.SecretSpec) bool { return o.Name == name })
	}
	return slices.ContainsFunc(s.Configs, func(o swarm.ConfigSpec) bool { return o.Name == name })
}

// Has reports whether the stack has a service with this name.
func (s *Stack) Has(name string) bool {
	return slices.ContainsFunc(s.Services, func(s Service) bool { return s.Spec.Name == name })
}

// Precede adds dependencies so that the service with the key first is deployed before other services. It leaves out the
// services that first depends on, because that order would be a cycle.
func (s *Stack) Precede(first string, then ...string) {
	byKey := make(map[string]*Service, len(s.Services))
	for i := range s.Services {
		byKey[s.Services[i].Key] = &s.Services[i]
	}
	// Whatever remains in byKey after this walk can follow first.
	for todo := []string{first}; len(todo) > 0; todo = todo[1:] {
		if earlier := byKey[todo[0]]; earlier != nil {
			delete(byKey, todo[0])
			for _, d := range earlier.After {
				todo = append(todo, d.Key)
			}
		}
	}
	for _, key := range then {
		if later := byKey[key]; later != nil {
			later.After = append(slices.Clip(later.After), Dependency{Key: first, Condition: Applied})
		}
	}
}

// networks returns the networks that the services use. A network that the Compose files do not declare is the
// stack's default network.
func (c converter) networks(used map[string]bool) (own []Network, external []string) {
	for _, key := range slices.Sorted(maps.Keys(used)) {
		n := c.model.Networks[key]
		name := c.networkName(key)
		if n.External {
			external = append(external, name)
			continue
		}
		o := network.CreateOptions{
			Driver: n.Driver, Options: n.DriverOpts, Internal: n.Internal, Attachable: n.Attachable,
			EnableIPv6: n.EnableIPv6, Labels: withStackLabel(c.stack, n.Labels),
		}
		if o.Driver == "" {
			o.Driver = "overlay"
		}
		if n.Ipam.Driver != "" || len(n.Ipam.Config) > 0 || len(n.Ipam.Options) > 0 {
			o.IPAM = &network.IPAM{Driver: n.Ipam.Driver, Options: n.Ipam.Options}
		}
		for _, pool := range n.Ipam.Config {
			o.IPAM.Config = append(o.IPAM.Config, network.IPAMConfig{
				Subnet: pool.Subnet, Gateway: pool.Gateway, IPRange: pool.IPRange, AuxAddress: pool.AuxiliaryAddresses,
			})
		}
		c.warnOptions("networks."+key, o.Options)
		own = append(own, Network{name, o})
	}
	return own, external
}

// networkName returns the name that a network from the Compose file has in the cluster.
func (c converter) networkName(key string) string {
	n := c.model.Networks[key]
	switch {
	case n.Name != "":
		return n.Name
	case bool(n.External):
		return key
	}
	return scope(c.stack, key)
}

// networksOf returns the networks of a service, keyed by their names in the Compose file.
func networksOf(s types.ServiceConfig) map[string]*types.ServiceNetworkConfig {
	if len(s.Networks) == 0 && api.SharesOf(copied(s.Deploy).Labels).Network {
		return nil
	}
	if len(s.Networks) == 0 {
		return map[string]*types.ServiceNetworkConfig{"default": nil}
	}
	return s.Networks
}

func (c converter) secrets() (list []swarm.SecretSpec, wrong error) {
	for _, key := range slices.Sorted(maps.Keys(c.model.Secrets)) {
		object := types.FileObjectConfig(c.model.Secrets[key])
		if object.External {
			continue
		}
		spec := swarm.SecretSpec{
			Annotations: swarm.Annotations{Name: c.objectName(key, object), Labels: withStackLabel(c.stack, object.Labels)},
			Templating:  templating(object),
		}
		if object.Driver != "" && object.Driver != commandDriver {
			spec.Driver = &swarm.Driver{Name: object.Driver, Options: object.DriverOpts}
		} else {
			var err error
			spec.Data, err = c.secretData(key, object)
			wrong = errors.Join(wrong, err)
		}
		list = append(list, spec)
	}
	return list, wrong
}

func (c converter) configs() (list []swarm.ConfigSpec, wrong error) {
	for _, key := range slices.Sorted(maps.Keys(c.model.Configs)) {
		object := types.FileObjectConfig(c.model.Configs[key])
		if object.External {
			continue
		}
		spec := swarm.ConfigSpec{
			Annotations: swarm.Annotations{Name: c.objectName(key, object), Labels: withStackLabel(c.stack, object.Labels)},
			Templating:  templating(object),
		}
		var err error
		spec.Data, err = c.configData(key, object)
		wrong = errors.Join(wrong, err)
		list = append(list, spec)
	}
	return list, wrong
}

func templating(o types.FileObjectConfig) *swarm.Driver {
	if o.TemplateDriver == "" {
		return nil
	}
	return &swarm.Driver{Name: o.TemplateDriver}
}

// objectName returns the name that a secret or config from the Compose file has in the cluster.
func (c converter) objectName(key string, o types.FileObjectConfig) string {
	switch {
	case o.Name != "":
		return o.Name
	case bool(o.External):
		return key
	}
	return scope(c.stack, key)
}

// data returns the data of a secret or config.
func (c converter) data(path string, o types.FileObjectConfig) ([]byte, error) {
	switch {
	case o.Driver == commandDriver:
		return c.commandData(path, o)
	case o.File != "":
		if c.disk.none && c.refused {
			return nil, nil // The checker already reports that files cannot be read here.
		}
		data, err := c.disk.readFile(o.File)
		if err != nil {
			return nil, c.checker.errorAt(path+".file", "%v", err)
		}
		return c.plainObject(path, o.File, data)
	case o.Environment != "":
		value, ok := c.objectVariable(path, o.Environment)
		if !ok {
			err := c.checker.errorAt(path+".environment", "the variable %s is not set", o.Environment)
			return nil, &UnsetVariableError{Name: o.Environment, Err: err}
		}
		return []byte(value), nil
	}
	return []byte(o.Content), nil
}
