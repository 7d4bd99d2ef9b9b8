package comparecompose

import (
	"fmt"
	"maps"
	"slices"
)

// The services that a project can have.
const (
	web      = "web"
	db       = "db"
	worker   = "worker"
	migrate  = "migrate"
	admin    = "admin"
	neighbor = "neighbor" // the only service of a second project on the external network
)

// The files of a project that containers or builds read.
const (
	confFile   = "app.conf"
	siteFile   = "site/index.html"
	secretFile = "secret.txt"
	configFile = "app.cfg"
	builtFile  = "app/built"
)

// project is the model from which the files of a folder are written.
type project struct {
	name     string
	services []service
	// texts has the files other than Compose files.
	texts map[string]string
	// subnet is the subnet of the default network, if the file sets one.
	subnet string
	// external is the name of the network that the project shares with a second one.
	external string
	// override has the variables that compose.override.yaml gives to web.
	override map[string]any
	// appendix is text at the end of compose.yaml.
	appendix string
}

// service is the model of one service. The zero value of a field leaves the setting out.
type service struct {
	name string
	// image is a tag in the registry. For a service that is built, it is the base image.
	image   string
	built   bool
	command []string
	env     map[string]any
	envFile string
	// ports are in the short syntax.
	ports []string
	// volume is the named volume at /data.
	volume string
	// mounts are further entries of "volumes".
	mounts []string
	secret bool
	config bool
	// networks are the networks other than the default one, which the service leaves if isolated is set.
	networks  []string
	isolated  bool
	alias     string
	address   string
	replicas  int
	dependsOn map[string]dependency
	// healthPeer is the server that the health check connects to.
	healthPeer string
	profile    string
	// included puts the service into a file of its own, with its own variables.
	included bool
	// fields are further fields, as they are written.
	fields map[string]any
}

type dependency struct {
	Condition string `yaml:"condition"`
	Restart   bool   `yaml:"restart,omitempty"`
}

func (p project) clone() project {
	p.texts, p.override, p.services = maps.Clone(p.texts), maps.Clone(p.override), slices.Clone(p.services)
	for i := range p.services {
		s := &p.services[i]
		s.env, s.fields, s.dependsOn = maps.Clone(s.env), maps.Clone(s.fields), maps.Clone(s.dependsOn)
		s.ports, s.mounts, s.networks = slices.Clone(s.ports), slices.Clone(s.mounts), slices.Clone(s.networks)
	}
	return p
}

// find returns the service with a name, or nil.
func (p project) find(name string) *service {
	for i := range p.services {
		if p.services[i].name == name {
			return &p.services[i]
		}
	}
	return nil
}

// isScalable reports whether the service has nothing that only one container can have on one engine.
func (s *service) isScalable() bool {
	return len(s.ports) == 0 && s.address == "" && s.fields["container_name"] == nil && s.name != db && s.name != migrate
}

// containerName returns Compose's name for a replica.
func (p project) containerName(service string, number int) string {
	return fmt.Sprintf("%s-%s-%d", p.name, service, number)
}

// chosenName returns the container_name that a service may have.
func (p project) chosenName(service string) string { return p.name + "-named-" + service }
