package masking

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// AssumeUnchanged returns a copy of a masked spec that has the values of the wanted spec in place of its masks. A plan can
// then show what else differs. A mask stays if the wanted spec has nothing in its place.
func AssumeUnchanged(masked, wanted swarm.ServiceSpec) swarm.ServiceSpec {
	masked.Labels = assumeEntries(masked.Labels, wanted.Labels)
	had, want := &masked.TaskTemplate, wanted.TaskTemplate
	if had.LogDriver != nil && want.LogDriver != nil {
		had.LogDriver = &swarm.Driver{Name: had.LogDriver.Name, Options: assumeEntries(had.LogDriver.Options, want.LogDriver.Options)}
	}
	if had.ContainerSpec != nil && want.ContainerSpec != nil {
		had.ContainerSpec = new(assumeContainer(*had.ContainerSpec, want.ContainerSpec))
	}
	return masked
}

func assumeContainer(had swarm.ContainerSpec, want *swarm.ContainerSpec) swarm.ContainerSpec {
	had.Labels = assumeEntries(had.Labels, want.Labels)
	if slices.Equal(had.Command, command(want.Command)) {
		had.Command = want.Command
	}
	if slices.Equal(had.Args, command(want.Args)) {
		had.Args = want.Args
	}
	if had.Healthcheck != nil && want.Healthcheck != nil && slices.Equal(had.Healthcheck.Test, healthTest(want.Healthcheck.Test)) {
		had.Healthcheck = new(*had.Healthcheck)
		had.Healthcheck.Test = want.Healthcheck.Test
	}
	had.Env = slices.Clone(had.Env)
	for _, pair := range want.Env {
		if i := slices.Index(had.Env, variable(pair)); i >= 0 {
			had.Env[i] = pair
		}
	}
	had.Mounts = slices.Clone(had.Mounts)
	for _, wanted := range want.Mounts {
		if i := slices.IndexFunc(had.Mounts, func(m mount.Mount) bool { return m.Target == wanted.Target }); i >= 0 {
			had.Mounts[i].VolumeOptions = assumeVolume(had.Mounts[i].VolumeOptions, wanted.VolumeOptions)
		}
	}
	return had
}

func assumeVolume(had, want *mount.VolumeOptions) *mount.VolumeOptions {
	if had == nil || want == nil {
		return had
	}
	had = new(*had)
	had.Labels = assumeEntries(had.Labels, want.Labels)
	if driver := had.DriverConfig; driver != nil && want.DriverConfig != nil {
		had.DriverConfig = &mount.Driver{Name: driver.Name, Options: assumeEntries(driver.Options, want.DriverConfig.Options)}
	}
	return had
}

func assumeEntries(had, want map[string]string) map[string]string {
	had = maps.Clone(had)
	for name, value := range want {
		if masked, isSet := had[name]; isSet && (masked == Mask || masked == labelValue(name, value)) {
			had[name] = value
		}
	}
	return had
}
