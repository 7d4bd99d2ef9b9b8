package comparecompose

import (
	"maps"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/internal/test/comparecompose/probe"
)

// object is a YAML mapping. Its keys are written in a fixed order.
type object = map[string]any

// files returns the content of the project's folder.
func (p project) files() map[string]string {
	files := maps.Clone(p.texts)
	main := object{}
	for _, s := range p.services {
		if !s.included {
			p.addService(main, s)
			continue
		}
		included := object{}
		p.addService(included, s)
		files["included/compose.yaml"] = toYAML(included)
		main["include"] = []string{"included/compose.yaml"}
	}
	files["compose.yaml"] = toYAML(main) + p.appendix
	if p.override != nil {
		files["compose.override.yaml"] = toYAML(object{"services": object{web: object{"environment": p.override}}})
	}
	if p.external != "" {
		second := object{}
		p.addService(second, service{name: neighbor, image: appV1, networks: []string{"shared"}, isolated: true})
		files["neighbor.yaml"] = toYAML(second)
	}
	return files
}

// addService adds a service to a Compose file, and declares what the service uses.
func (p project) addService(file object, s service) {
	env := object{probe.IdentityEnv: p.name + "/" + s.name}
	maps.Copy(env, s.env)
	fields := object{"environment": env}
	declare(file, "services", s.name, fields)
	if s.built {
		fields["build"] = object{"context": "app", "args": object{"BASE": "${REGISTRY}/" + s.image}}
	} else {
		fields["image"] = "${REGISTRY}/" + s.image
	}
	setIf(fields, "command", s.command, s.command != nil)
	setIf(fields, "env_file", s.envFile, s.envFile != "")
	setIf(fields, "ports", s.ports, len(s.ports) > 0)
	setIf(fields, "depends_on", s.dependsOn, len(s.dependsOn) > 0)
	setIf(fields, "profiles", []string{s.profile}, s.profile != "")
	setIf(fields, "deploy", object{"replicas": s.replicas}, s.replicas > 0)
	// A check costs as much processor time as a command, so it is rare. Its limits suit a busy machine.
	check := object{"test": []string{"CMD", "/probe", "reach", s.healthPeer}, "interval": "4s", "timeout": "1m", "retries": 30}
	setIf(fields, "healthcheck", check, s.healthPeer != "")
	addStorage(file, fields, s)
	p.addNetworks(file, fields, s)
	maps.Copy(fields, s.fields)
}

func addStorage(file, fields object, s service) {
	mounts := s.mounts
	if s.volume != "" {
		mounts = append([]string{s.volume + ":/data"}, mounts...)
		declare(file, "volumes", s.volume, object{})
	}
	setIf(fields, "volumes", mounts, len(mounts) > 0)
	if s.secret {
		fields["secrets"] = []string{"password"}
		declare(file, "secrets", "password", object{"file": secretFile})
	}
	if s.config {
		fields["configs"] = []object{{"source": "settings", "target": "/etc/app.cfg"}}
		declare(file, "configs", "settings", object{"file": configFile})
	}
}

func (p project) addNetworks(file, fields object, s service) {
	networks := object{}
	if !s.isolated {
		endpoint := object{}
		setIf(endpoint, "aliases", []string{s.alias}, s.alias != "")
		setIf(endpoint, "ipv4_address", s.address, s.address != "")
		setIf(networks, "default", endpoint, len(endpoint) > 0 || len(s.networks) > 0)
	}
	if p.subnet != "" && !s.included && !s.isolated {
		// The range keeps the engine from giving the fixed address to another container.
		pool := object{"subnet": p.subnet, "ip_range": strings.Replace(p.subnet, ".0/24", ".128/25", 1)}
		declare(file, "networks", "default", object{"ipam": object{"config": []object{pool}}})
	}
	for _, name := range s.networks {
		networks[name] = object{}
		if name == "shared" {
			declare(file, "networks", name, object{"external": true, "name": p.external})
		} else {
			declare(file, "networks", name, object{})
		}
	}
	setIf(fields, "networks", networks, len(networks) > 0)
}

// declare adds an entry to a top-level section of a Compose file.
func declare(file object, section, name string, value object) {
	entries, exists := file[section].(object)
	if !exists {
		entries = object{}
		file[section] = entries
	}
	entries[name] = value
}

func setIf(fields object, key string, value any, condition bool) {
	if condition {
		fields[key] = value
	}
}

func toYAML(file object) string {
	text, err := yaml.Marshal(file)
	if err != nil {
		panic(err) // The model has only values that encode.
	}
	return string(text)
}
