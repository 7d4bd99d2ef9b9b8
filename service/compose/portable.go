package compose

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// YAML returns the project as a single Compose file that has the same meaning for docker stack deploy. The
// file does not contain the data of secrets.
func (p *Project) YAML() ([]byte, error) {
	model := *p.model
	model.Name = ""
	c := converter{Project: p}
	model.Services = maps.Clone(model.Services)
	for name, service := range model.Services {
		service.Volumes = c.arranged("services."+name, service.Volumes)
		for i, v := range service.Volumes {
			if b := v.Bind; b != nil && b.Propagation == "" && b.Recursive == "" && !p.checker.mounts["services."+name+" "+path.Clean(v.Target)].bind {
				service.Volumes[i].Bind = nil // The compose-go library added these bind options for the short volume syntax.
			}
		}
		model.Services[name] = service
	}
	file, err := plainModel(&model)
	if err != nil {
		return nil, err
	}
	services, _ := file["services"].(map[string]any)
	for name, service := range services {
		if service, ok := service.(map[string]any); ok {
			if err := p.portable(name, service); err != nil {
				return nil, err
			}
		}
	}
	return yaml.Marshal(p.escapeForYAML(file))
}

// plainModel converts a Compose project to plain maps and lists by encoding and decoding it as YAML. It uses
// flow style so that the encoder quotes multi-line strings. As literal blocks, multi-line strings that start
// with whitespace would be decoded to a different value, or fail to decode.
func plainModel(model *types.Project) (map[string]any, error) {
	type wrapped struct {
		Model *types.Project `yaml:"model,flow"`
	}
	text, err := yaml.Marshal(wrapped{model})
	if err != nil {
		return nil, err
	}
	var read struct{ Model map[string]any }
	err = yaml.Unmarshal(text, &read)
	return read.Model, err
}

// portable rewrites the fields of a service whose syntax docker stack deploy does not support.
func (p *Project) portable(name string, service map[string]any) error {
	hostIPs, err := (converter{Project: p}).hostIPs("services."+name, p.model.Services[name])
	if ports, ok := service["ports"].([]any); ok {
		for _, port := range ports {
			if port, ok := port.(map[string]any); ok && err == nil {
				delete(port, "host_ip") // The host IP is stored in a service label instead.
			}
		}
		service["ports"] = splitPortRanges(ports, p.checker.merged["services."+name+".ports"])
	}
	for _, kind := range []string{"secrets", "configs"} {
		files, _ := service[kind].([]any)
		for _, file := range files {
			if file, ok := file.(map[string]any); ok {
				if mode, err := strconv.ParseUint(strings.TrimPrefix(text(file["mode"]), "0o"), 8, 32); err == nil {
					file["mode"] = octal(mode)
				}
			}
		}
	}
	modernize(service, p.model.Services[name])
	volumes, _ := service["volumes"].([]any)
	for _, volume := range volumes {
		if volume, ok := volume.(map[string]any); ok {
			if volume["type"] == "volume" {
				delete(volume, "bind") // The option "z" on a named volume produces these bind options.
			}
			if options := nestedMap(volume, "tmpfs"); options["size"] != nil {
				if n, err := strconv.Atoi(text(options["size"])); err == nil {
					options["size"] = n
				}
			}
		}
	}
	var hosts []any
	for _, line := range (converter{Project: p}).hosts("services."+name, p.model.Services[name].ExtraHosts) {
		address, host, _ := strings.Cut(line, " ")
		hosts = append(hosts, host+":"+address)
	}
	if len(hosts) > 0 {
		service["extra_hosts"] = hosts
	}
	for _, part := range []string{"limits", "reservations"} {
		amounts := nestedMap(service, "deploy", "resources", part)
		if cpus, ok := amounts["cpus"]; ok {
			amounts["cpus"] = text(cpus)
			if written := p.checker.cpus["services."+name+".deploy.resources."+part+".cpus"]; written != "" {
				amounts["cpus"] = written
			}
		}
	}
	if on, ok := service["depends_on"].(map[string]any); ok && !slices.ContainsFunc(values(on), func(v any) bool {
		d, _ := v.(map[string]any)
		return text(d["condition"]) != string(Started) || d["required"] == false || d["restart"] == true
	}) {
		var list []any
		for other := range on {
			list = append(list, other)
		}
		slices.SortFunc(list, func(a, b any) int { return strings.Compare(text(a), text(b)) })
		service["depends_on"] = list
	}
	if s := p.model.Services[name]; s.DNS != nil && len(s.DNS) == 0 {
		service["dns"] = []any{}
	}
	if p.verbatim {
		return nil // Without interpolation, the names of env files may still contain variables.
	}
	writeSettings(service, p.model.Services[name], hostIPs)
	env, err := p.serviceEnv(name, p.model.Services[name])
	if err != nil {
		return err
	}
	delete(service, "env_file")
	delete(service, "label_file") // The labels from the label files are already included in the service.
	delete(service, "environment")
	if len(env) > 0 {
		all := map[string]any{}
		for key, value := range env {
			if all[key] = nil; value != nil {
				all[key] = *value
			}
		}
		service["environment"] = all
	}
	return nil
}

// modernize rewrites Compose version 2 fields, and fields that have several syntaxes, into the form that
// docker stack deploy reads. A field that contradicts another field is left unchanged.
func modernize(service map[string]any, s types.ServiceConfig) {
	for _, old := range []struct {
		field string
		given bool
		new   []string
	}{
		{"cpus", s.CPUS != 0, []string{"deploy", "resources", "limits", "cpus"}},
		{"mem_limit", s.MemLimit != 0, []string{"deploy", "resources", "limits", "memory"}},
		{"pids_limit", s.PidsLimit > 0, []string{"deploy", "resources", "limits", "pids"}},
		{"mem_reservation", s.MemReservation != 0, []string{"deploy", "resources", "reservations", "memory"}},
		{"scale", s.Scale != nil, []string{"deploy", "replicas"}},
	} {
		last := len(old.new) - 1
		if old.given {
			parent := ensureNestedMap(service, old.new[:last]...)
			if value, taken := parent[old.new[last]]; taken && text(value) != text(service[old.field]) {
				continue
			}
			parent[old.new[last]] = service[old.field]
		}
		delete(service, old.field)
	}
	if list := devices(s); len(list) > 0 {
		service["devices"] = list
	}
	var mounts []any
	for _, line := range s.Tmpfs {
		m, err := tmpfs(line)
		if err != nil {
			return
		}
		mount := map[string]any{"type": "tmpfs", "target": m.Target}
		if m.ReadOnly {
			mount["read_only"] = true
		}
		if o := m.TmpfsOptions; o != nil {
			options := ensureNestedMap(mount, "tmpfs")
			if o.SizeBytes != 0 {
				options["size"] = int(o.SizeBytes)
			}
			if o.Mode != 0 {
				options["mode"] = octal(uint64(o.Mode))
			}
		}
		mounts = append(mounts, mount)
	}
	if len(mounts) > 0 {
		volumes, _ := service["volumes"].([]any)
		service["volumes"] = append(volumes, mounts...)
		delete(service, "tmpfs")
	}
}

// octal returns a YAML node that shows a file mode in octal notation.
func octal(mode uint64) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!int", Value: fmt.Sprintf("%#o", mode)}
}

// writeSettings writes shoal-specific settings as service labels, which docker stack deploy passes on to the
// cluster. Labels are needed because docker stack deploy rejects the runtime and GPU fields, and ignores the
// privileged and devices fields.
func writeSettings(service map[string]any, s types.ServiceConfig, hostIPs string) {
	labels := map[string]string{}
	if s.Deploy != nil {
		maps.Copy(labels, s.Deploy.Labels)
	}
	addSettingLabels(labels, s, hostIPs)
	if len(labels) > 0 {
		all := map[string]any{}
		for key, value := range labels {
			all[key] = value
		}
		ensureNestedMap(service, "deploy")["labels"] = all
	}
	delete(service, "gpus")
	delete(service, "runtime")
	delete(nestedMap(service, "deploy", "resources", "reservations"), "devices")
}

// splitPortRanges splits published port ranges into single ports, with numbers instead of strings. If several Compose
// files were merged, a later port replaces an earlier port with the same published port and protocol.
func splitPortRanges(ports []any, merged bool) (list []any) {
	for _, port := range ports {
		port, ok := port.(map[string]any)
		first, last, err := publishedRange(text(port["published"]))
		if !ok || err != nil || first == 0 {
			list = append(list, port)
			continue
		}
		for n := first; n <= last; n++ {
			one := maps.Clone(port)
			one["published"] = int(n)
			list = append(list, one)
		}
	}
	if !merged {
		return list
	}
	return lastOfEachPort(list, func(item any) api.SocketPort {
		port, _ := item.(map[string]any)
		number, _ := port["published"].(int)
		return api.SocketPort{Protocol: text(port["protocol"]), Number: uint16(number)}
	})
}

// escapeForYAML prepares a value for the YAML encoder. It doubles all dollar signs, because variables are already
// substituted and the program that reads the output will interpolate again. It also quotes strings that the
// encoder would write incorrectly as literal blocks.
func (p *Project) escapeForYAML(v any) any {
	switch v := v.(type) {
	case string:
		if !p.verbatim {
			v = strings.ReplaceAll(v, "$", "$$")
		}
		if strings.Contains(v, "\n") && strings.TrimLeft(v, " \t\n") != v {
			return quotedText(v)
		}
		return v
	case []any:
		for i := range v {
			v[i] = p.escapeForYAML(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = p.escapeForYAML(v[key])
		}
	}
	return v
}

// quotedText is a string that YAML must write in double quotes.
type quotedText string

// MarshalYAML implements yaml.Marshaler.
func (t quotedText) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: string(t)}, nil
}

// nestedMap returns the nested map at a path of keys, or nil if the path does not exist.
func nestedMap(m map[string]any, path ...string) map[string]any {
	for _, key := range path {
		m, _ = m[key].(map[string]any)
	}
	return m
}

// ensureNestedMap returns the nested map at a path of keys, and creates any missing maps along the path.
func ensureNestedMap(m map[string]any, path ...string) map[string]any {
	for _, key := range path {
		next, ok := m[key].(map[string]any)
		if !ok {
			next = map[string]any{}
			m[key] = next
		}
		m = next
	}
	return m
}

func values(m map[string]any) (list []any) {
	for _, v := range m {
		list = append(list, v)
	}
	return list
}

// text formats a string or number the way YAML does.
func text(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case int:
		return strconv.Itoa(v)
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return ""
}
