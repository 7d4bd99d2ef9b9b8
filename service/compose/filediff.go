package compose

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

const (
	imagePath    = "TaskTemplate.ContainerSpec.Image"
	envPath      = "TaskTemplate.ContainerSpec.Env["
	networksPath = "TaskTemplate.Networks["
)

// ChangedFields returns the sorted names of the fields in FileDifferences.
func ChangedFields(old, next swarm.ServiceSpec, known []network.Summary) (fields []string) {
	for _, d := range FileDifferences(old, next, known) {
		fields = append(fields, d.Field)
	}
	return slices.Compact(fields)
}

// FileDifferences is like Differences, but describes each change with the field names and units of a stack file.
// known provides the names of the networks, for which specs have only IDs.
func FileDifferences(old, next swarm.ServiceSpec, known []network.Summary) []api.Difference {
	all := Differences(old, next)
	newImage := slices.ContainsFunc(all, func(d Difference) bool { return d.Field == imagePath })
	env := differencesByName("environment", envByName(old), envByName(next))
	networks := differencesByName("networks", networksByName(old, known), networksByName(next, known))
	list := slices.Concat(env, networks)
	for _, d := range all {
		// If only the order of a list differs, its entries are shown by position.
		shownByName := len(env) > 0 && strings.HasPrefix(d.Field, envPath) || len(networks) > 0 && strings.HasPrefix(d.Field, networksPath)
		if shownByName || newImage && d.Field == "Labels."+LabelImage {
			continue
		}
		inFile := d.Brief().Edited(func(value string) string { return fileValue(d.Field, value) })
		inFile.Field = fileField(d.Field)
		list = append(list, inFile)
	}
	slices.SortStableFunc(list, func(a, b api.Difference) int { return strings.Compare(a.Field, b.Field) })
	return slices.Compact(list) // The replicas of a job are two fields of its spec.
}

// differencesByName compares the entries of a list by name, so that a new entry does not appear to change all that follow it.
func differencesByName(field string, before, after map[string]string) (list []api.Difference) {
	names := maps.Clone(before)
	maps.Copy(names, after)
	for name := range names {
		if before[name] != after[name] {
			list = append(list, api.Difference{Field: field + "." + name, Old: before[name], New: after[name]})
		}
	}
	return list
}

func envByName(spec swarm.ServiceSpec) map[string]string {
	values := map[string]string{}
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		for _, pair := range c.Env {
			name, value, hasValue := strings.Cut(pair, "=")
			if !hasValue {
				value = "null"
			}
			values[name] = cmp.Or(value, `""`)
		}
	}
	return values
}

func networksByName(spec swarm.ServiceSpec, known []network.Summary) map[string]string {
	names, values := map[string]string{}, map[string]string{}
	for _, n := range known {
		names[n.ID] = n.Name
	}
	for _, n := range spec.TaskTemplate.Networks {
		settings := "aliases: [" + strings.Join(n.Aliases, ", ") + "]"
		for _, key := range slices.Sorted(maps.Keys(n.DriverOpts)) {
			settings += ", driver_opts." + key + ": " + n.DriverOpts[key]
		}
		values[cmp.Or(names[n.Target], n.Target)] = "{" + settings + "}"
	}
	return values
}

// fileNames has the name in a stack file for a field of a spec, keyed by "Parent.Field" or "Field". An empty name means that
// stack files have no such level. All other fields have the same name in snake case.
var fileNames = map[string]string{
	"TaskTemplate": "", "ContainerSpec": "", "EndpointSpec": "", "DNSConfig": "",

	".Labels": "deploy.labels", ".Mode": "deploy", "Replicated": "", "ReplicatedJob": "", "Global": "mode", "GlobalJob": "mode",
	"MaxConcurrent": "replicas", "TotalCompletions": "replicas", "EndpointSpec.Mode": "deploy.endpoint_mode",
	"UpdateConfig": "deploy.update_config", "RollbackConfig": "deploy.rollback_config", "RestartPolicy": "deploy.restart_policy",
	"Placement": "deploy.placement", "MaxReplicas": "max_replicas_per_node", "SpreadDescriptor": "",
	"Resources": "deploy.resources", "NanoCPUs": "cpus", "MemoryBytes": "memory",

	"Command": "entrypoint", "Args": "command", "Env": "environment", "Dir": "working_dir", "Groups": "group_add", "OpenStdin": "stdin_open",
	"Hosts": "extra_hosts", "Nameservers": "dns", "Search": "dns_search", "DNSConfig.Options": "dns_opt",
	"LogDriver": "logging", "LogDriver.Name": "driver",

	"CapabilityAdd": "cap_add", "CapabilityDrop": "cap_drop", "Privileges": "", "SELinuxContext": "security_opt.label",
	"Seccomp": "security_opt.seccomp", "AppArmor": "security_opt.apparmor", "NoNewPrivileges": "security_opt.no-new-privileges",

	"Mounts": "volumes", "BindOptions": "bind", "VolumeOptions": "volume", "ImageOptions": "image", "TmpfsOptions": "tmpfs",
	"CreateMountpoint": "create_host_path", "NoCopy": "nocopy", "SizeBytes": "size",
	"DriverConfig": "", "DriverConfig.Name": "driver", "DriverConfig.Options": "driver_opts",

	"Secrets.File": "", "Configs.File": "", "File.Name": "target", "SecretName": "source", "ConfigName": "source", "SecretID": "id", "ConfigID": "id",

	"Networks.Target": "", "TargetPort": "target", "PublishedPort": "published", "PublishMode": "mode",
}

var (
	// mapFields are followed in a path by a key that the user has chosen.
	mapFields = []string{"Labels", "Sysctls", "Options", "DriverOpts"}
	wordStart = lazyregexp.New(`([a-z])([A-Z])`)
)

// fileField translates a path such as TaskTemplate.ContainerSpec.Mounts[0].ReadOnly to volumes[0].read_only.
func fileField(path string) string {
	for _, stage := range api.LifecycleStages() {
		if path == "Labels."+stage.Label() {
			return string(stage)
		}
	}
	var out []string
	steps, parent := strings.Split(path, "."), ""
	for i, step := range steps {
		if slices.Contains(mapFields, parent) {
			out = append(out, steps[i:]...)
			break
		}
		field, _, _ := strings.Cut(step, "[")
		name, known := fileNames[parent+"."+field]
		if !known {
			name, known = fileNames[field]
		}
		if !known {
			name = strings.ToLower(wordStart().ReplaceAllString(field, "${1}_$2"))
		}
		if name != "" {
			out = append(out, name+step[len(field):])
		}
		parent = field
	}
	return strings.Join(out, ".")
}

// fileValue writes the value at a path of a spec in the unit of a stack file, without rounding it.
func fileValue(path, value string) string {
	n, _ := strconv.ParseInt(value, 10, 64) // n is 0 if the value is not a number.
	resource := strings.HasPrefix(path, "TaskTemplate.Resources.")
	switch {
	case value != "" && path == "Mode.Global":
		return "global"
	case value != "" && path == "Mode.GlobalJob":
		return "global-job"
	case n == 0:
	case resource && strings.HasSuffix(path, ".NanoCPUs"):
		return strconv.FormatFloat(float64(n)/1e9, 'f', -1, 64)
	case resource && strings.HasSuffix(path, ".MemoryBytes"), strings.HasSuffix(path, "].TmpfsOptions.SizeBytes"):
		for _, unit := range []string{"K", "M", "G"} {
			if n%1024 == 0 {
				n /= 1024
				value = strconv.FormatInt(n, 10) + unit
			}
		}
	}
	return value
}
