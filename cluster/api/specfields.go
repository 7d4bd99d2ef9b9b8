package api

import (
	"reflect"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// Field describes a field of Docker's specs. The zero value is the most common case: all clients know the
// field, changing it affects tasks in the same way as changing its parent field, it requires no privilege,
// and its value may be secret.
type Field struct {
	// Since is the Docker API version that added the field, where 41 means 1.41. Older clients drop the field
	// when they read a spec and send it back. If a Docker release had the field before it was documented, or
	// the documentation omits the field, Since is the API version of that release.
	Since  int
	Tasks  Effect                      // Tasks is the effect that changing the field has on running tasks.
	Needs  func(value any) []Privilege // Needs returns the privileges that a value of the field requires; see PrivilegesOf.
	Log    Log                         // Log is how much detail the audit log records about a change to the field.
	Fields Fields                      // Fields describes the nested fields.
}

// Fields describes the fields of a struct, keyed by name. It includes the fields of embedded structs.
type Fields map[string]Field

// Effect is the effect that a change to a service's spec has on its running tasks.
type Effect int

const (
	Adopted  Effect = iota // The tasks keep running.
	Replaced               // The tasks are replaced.
	Moved                  // Only tasks on nodes that the new placement rules exclude are replaced.
	// The tasks are replaced only if the change affects port settings that are fixed when a container is
	// created (TaskPorts).
	Published
)

// Log is the level of detail that the audit log records about a change. Readers of the audit log are not
// necessarily allowed to see the cluster's secrets.
type Log int

const (
	LogName  Log = iota // The audit log records only that the field changed.
	LogParts            // The audit log records the names of the changed parts of the field, such as environment variable names.
	LogValue            // The audit log records the old and new values. This is used only for values that cannot be secret.
)

// ServiceFields describes every field of swarm.ServiceSpec, just as KnownSettings describes shoal's labels.
// Revisions, roles, the audit log, "stack plan" and the support for older clients are all driven by these two
// tables. If a new Docker version adds a field, a test fails until the field has an entry here.
var ServiceFields = Fields{
	"Name":   {},
	"Labels": {Log: LogParts, Needs: needs(labelPrivileges)}, // KnownSettings defines how a change to a label affects tasks.
	"TaskTemplate": {Tasks: Replaced, Log: LogParts, Fields: Fields{
		"ContainerSpec": {Log: LogParts, Fields: Fields{
			"Image":    {Log: LogValue},
			"Labels":   {Log: LogParts},
			"Command":  {},
			"Args":     {},
			"Hostname": {Since: 25},
			"Env":      {Log: LogParts},
			"Dir":      {},
			"User":     {},
			"Groups":   {Since: 25},
			"Privileges": {Since: 30, Fields: Fields{
				"CredentialSpec":  {Fields: Fields{"Config": {Since: 40}, "File": {}, "Registry": {}}},
				"SELinuxContext":  {Needs: needs(selinuxPrivileges), Fields: plain("Disable", "User", "Role", "Type", "Level")},
				"Seccomp":         {Since: 44, Needs: needs(seccompPrivileges), Fields: plain("Mode", "Profile")},
				"AppArmor":        {Since: 44, Needs: needs(appArmorPrivileges), Fields: plain("Mode")},
				"NoNewPrivileges": {Since: 44},
			}},
			"Init":       {Since: 38},
			"StopSignal": {Since: 28},
			"TTY":        {Since: 25},
			"OpenStdin":  {Since: 25},
			"ReadOnly":   {Since: 27},
			"Mounts": {Needs: forEach(mountPrivileges), Fields: Fields{
				"Type":        {},
				"Source":      {},
				"Target":      {},
				"ReadOnly":    {},
				"Consistency": {Since: 30},
				"BindOptions": {Fields: Fields{
					"Propagation":            {},
					"NonRecursive":           {Since: 40},
					"CreateMountpoint":       {Since: 42},
					"ReadOnlyNonRecursive":   {Since: 44},
					"ReadOnlyForceRecursive": {Since: 44},
				}},
				"VolumeOptions": {Fields: Fields{
					"NoCopy":       {},
					"Labels":       {},
					"Subpath":      {Since: 45},
					"DriverConfig": {Fields: plain("Name", "Options")},
				}},
				"ImageOptions":   {Since: 48, Fields: plain("Subpath")},
				"TmpfsOptions":   {Since: 25, Fields: Fields{"SizeBytes": {}, "Mode": {}, "Options": {Since: 46}}},
				"ClusterOptions": {Since: 42},
			}},
			"StopGracePeriod": {},
			"Healthcheck": {Since: 25, Fields: Fields{
				"Test":          {},
				"Interval":      {},
				"Timeout":       {},
				"StartPeriod":   {Since: 30},
				"StartInterval": {Since: 44},
				"Retries":       {},
			}},
			"Hosts":          {Since: 25},
			"DNSConfig":      {Since: 25, Fields: plain("Nameservers", "Search", "Options")},
			"Secrets":        {Since: 25, Fields: Fields{"File": fileFields, "SecretID": {}, "SecretName": {}}},
			"Configs":        {Since: 30, Fields: Fields{"File": fileFields, "Runtime": {Since: 40}, "ConfigID": {}, "ConfigName": {}}},
			"Isolation":      {Since: 35},
			"Sysctls":        {Since: 40},
			"CapabilityAdd":  {Since: 41, Needs: forEach(capabilityPrivileges)},
			"CapabilityDrop": {Since: 41},
			"Ulimits":        {Since: 41, Fields: plain("Name", "Hard", "Soft")},
			"OomScoreAdj":    {Since: 46},
		}},
		"PluginSpec":            {Since: 31}, // Specs that set PluginSpec or NetworkAttachmentSpec are rejected.
		"NetworkAttachmentSpec": {Since: 38},
		"Resources": {Fields: Fields{
			"Limits": {Fields: Fields{"NanoCPUs": {}, "MemoryBytes": {}, "Pids": {Since: 41}}},
			"Reservations": {Fields: Fields{"NanoCPUs": {}, "MemoryBytes": {}, "GenericResources": {Since: 32, Fields: Fields{
				"NamedResourceSpec":    {Fields: plain("Kind", "Value")},
				"DiscreteResourceSpec": {Fields: plain("Kind", "Value")},
			}}}},
		}},
		"RestartPolicy": {Fields: plain("Condition", "Delay", "MaxAttempts", "Window")},
		"Placement": {Tasks: Moved, Fields: Fields{
			"Constraints": {},
			"Preferences": {Since: 28, Fields: Fields{"Spread": {Fields: plain("SpreadDescriptor")}}},
			"MaxReplicas": {Since: 40},
			"Platforms":   {Since: 30, Fields: plain("Architecture", "OS")},
		}},
		"Networks":    {Since: 25, Needs: forEach(networkPrivileges), Fields: networkFields},
		"LogDriver":   {Needs: needs(logDriverPrivileges), Fields: plain("Name", "Options")},
		"ForceUpdate": {Since: 25, Log: LogValue},
		"Runtime":     {Since: 30},
	}},
	"Mode": {Log: LogValue, Fields: Fields{
		"Replicated":    {Fields: plain("Replicas")},
		"Global":        {},
		"ReplicatedJob": {Since: 41, Fields: plain("MaxConcurrent", "TotalCompletions")},
		"GlobalJob":     {Since: 41},
	}},
	"UpdateConfig":   {Fields: rolloutFields},
	"RollbackConfig": {Since: 28, Fields: rolloutFields},
	// Old clients use this field instead of TaskTemplate.Networks.
	"Networks": {Tasks: Replaced, Needs: forEach(networkPrivileges), Fields: networkFields},
	"EndpointSpec": {Log: LogParts, Fields: Fields{
		"Mode": {},
		"Ports": {Tasks: Published, Log: LogParts, Fields: Fields{
			"Name": {}, "Protocol": {}, "TargetPort": {Log: LogValue}, "PublishedPort": {Log: LogValue}, "PublishMode": {Since: 25},
		}},
	}},
}

// Fields that several types have in common.
var (
	fileFields    = Field{Fields: plain("Name", "UID", "GID", "Mode")}
	networkFields = Fields{"Target": {}, "Aliases": {}, "DriverOpts": {Since: 30}}
	rolloutFields = Fields{
		"Parallelism": {}, "Delay": {}, "FailureAction": {}, "Monitor": {Since: 25}, "MaxFailureRatio": {Since: 25}, "Order": {Since: 29},
	}
)

// plain returns descriptions of the named spec fields, each with the default properties (the zero Field).
func plain(names ...string) Fields {
	fields := Fields{}
	for _, name := range names {
		fields[name] = Field{}
	}
	return fields
}

func needs[T any](of func(T) []Privilege) func(any) []Privilege {
	return func(value any) []Privilege { return of(value.(T)) }
}

// forEach takes a function that returns the privileges that one value requires, and returns a function that
// collects the required privileges for a list of such values.
func forEach[T any](of func(T) []Privilege) func(any) []Privilege {
	return needs(func(list []T) (out []Privilege) {
		for _, element := range list {
			out = append(out, of(element)...)
		}
		return out
	})
}

// PrivilegesOf returns the privileges that a service's spec requires for access outside its own containers.
// Privileges for using objects of other stacks are not included.
func PrivilegesOf(s *swarm.ServiceSpec) []Privilege {
	return ServiceFields.privileges(reflect.ValueOf(s))
}

func (fields Fields) privileges(v reflect.Value) (out []Privilege) {
	v = reflect.Indirect(v)
	if v.Kind() != reflect.Struct {
		return nil
	}
	for i := range v.NumField() {
		name, value := v.Type().Field(i), v.Field(i)
		if name.Anonymous {
			out = append(out, fields.privileges(value)...)
			continue
		}
		f := fields[name.Name]
		if f.Needs != nil && !value.IsZero() {
			out = append(out, f.Needs(value.Interface())...)
		}
		out = append(out, f.Fields.privileges(value)...)
	}
	return out
}

// EffectOf returns how a change at the given path in a service's spec affects running tasks. Example paths
// are TaskTemplate.ContainerSpec.Ulimits[0].Name and Labels.shoal.gpus.
func EffectOf(path string) (effect Effect) {
	if label, ok := strings.CutPrefix(path, "Labels."); ok {
		return effectOfLabel(label)
	}
	fields := ServiceFields
	for step := range strings.SplitSeq(path, ".") {
		name, _, _ := strings.Cut(step, "[")
		f := fields[name]
		if f.Tasks != Adopted {
			effect = f.Tasks
		}
		fields = f.Fields
	}
	return effect
}

func effectOfLabel(label string) Effect {
	if ConcernsHTTP(label) {
		return Published
	}
	for _, s := range KnownSettings {
		if s.Label == label {
			return s.Tasks
		}
	}
	return Adopted
}
