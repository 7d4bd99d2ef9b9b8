package volumeapi

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// An engine ignores the driver and the options of a mount if the volume exists. For a share or a tmpfs, the node applies
// new options with another volume of its engine. All other changes would leave the data behind, and are refused.

// driverChange is a mount whose volume may exist with another driver or other options.
type driverChange struct {
	name string
	// had is nil if the service did not mount the volume.
	had  *mount.Driver
	want mount.Driver
	// stack is set if a new mount of a stack has no options. Only a volume that the stack has created must match it,
	// because a user may have prepared another one.
	stack string
}

// ChangesDrivers reports whether CheckDrivers has to ask the nodes. old is nil for a new service.
func ChangesDrivers(old *api.Service, spec *swarm.ServiceSpec, isDryRun bool) bool {
	return len(driverChanges(old, spec, isDryRun)) > 0
}

// CheckDrivers returns an error if a node would not give a volume the driver and the options that a changed service asks
// for. Nodes that do not answer refuse nothing.
func CheckDrivers(ctx context.Context, c *control.Control, old, s *api.Service, isDryRun bool) error {
	v := c.View()
	changes := driverChanges(old, &s.Spec, isDryRun)
	if len(changes) == 0 || c.MayReach(v, s) != nil {
		return nil // The caller's rights refuse the change. Another error could reveal the volumes of other stacks.
	}
	var names []string
	for _, change := range changes {
		names = append(names, change.name)
	}
	ctx, cancel := context.WithTimeout(ctx, dryRunTimeout)
	defer cancel()
	answers := c.Volumes.InspectVolumes(ctx, names, false)
	for _, change := range changes {
		vol, hasRecord := v.Volumes.One(store.ByName, change.name)
		for _, id := range slices.Sorted(maps.Keys(answers)) {
			n, isKnown := v.Nodes.Get(id)
			isAway := hasRecord && vol.Home != "" && vol.Home != id
			if !isKnown || isAway || !scheduler.Allow(orchestrator.ConstraintsOf(&s.Spec), n) {
				continue
			}
			if err := change.check(v, id, answers[id].Volumes[change.name]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c driverChange) check(v *store.View, nodeID string, facts api.VolumeFacts) error {
	want := placeOf(c.want)
	have := place{kind: strings.TrimSuffix(facts.Driver, ":latest")}
	if facts.HostPath != "" {
		have = place{hostPath: path.Clean(facts.HostPath)}
	}
	isSamePlace := have == want
	changesOnlyOptions := c.had != nil && placeOf(*c.had) == want
	switch {
	case !facts.Exists || facts.Hung || isSamePlace && !changesOnlyOptions:
		return nil
	case c.stack != "" && facts.Labels[api.StackLabel] != c.stack:
		return nil
	case api.IsShareOrMemory(c.want.Name, c.want.Options) && (isSamePlace || have.kind == "tmpfs"):
		if c.had != nil && isMountedWithoutOptions(v, c.name) {
			return refuse("the options of volume %s cannot be changed, because another service mounts it without options, and would "+
				"keep the old ones: give all services the same driver_opts, or give the volume a new name", c.name)
		}
		return v.RequireVersion(api.Version07, "a change of the options of volume "+c.name)
	}
	return refuse("volume %s exists on node %s with another driver or other options, which cannot be changed without leaving its "+
		"data behind: keep the earlier driver_opts, or give the volume a new name and copy the data that you need",
		c.name, control.NodeName(v, nodeID))
}

// isMountedWithoutOptions reports whether a service mounts a volume that it does not define, such as an external one.
func isMountedWithoutOptions(v *store.View, name string) bool {
	for s := range v.Services.All() {
		if slices.ContainsFunc(api.VolumeMounts("", &s.Spec, 1), func(m api.VolumeMount) bool { return m.Name == name }) {
			if _, isDefined := driversOf(&s.Spec)[name]; !isDefined {
				return true
			}
		}
	}
	return false
}

// place is where a volume has its data, as far as api.VolumeFacts tell. It is zero for the engine's own directory.
type place struct{ kind, hostPath string }

func placeOf(d mount.Driver) place {
	if hostPath := api.VolumeHostPath(d.Name, d.Options); hostPath != "" {
		return place{hostPath: path.Clean(hostPath)}
	}
	if api.DriverKeepsData(d.Name, d.Options) {
		return place{kind: cmp.Or(d.Options["type"], d.Name)}
	}
	return place{}
}

// driverChanges includes new mounts without options only in a dry run, which precedes each deployment and checks its
// services in parallel. A slow node would otherwise delay the creation of each service.
func driverChanges(old *api.Service, spec *swarm.ServiceSpec, isDryRun bool) (changes []driverChange) {
	had := map[string]mount.Driver{}
	if old != nil {
		had = driversOf(&old.Spec)
	}
	wanted := driversOf(spec)
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		change := driverChange{name: name, want: wanted[name]}
		if before, wasMounted := had[name]; wasMounted {
			change.had = &before
		}
		hasOptions := change.want.Name != "local" || len(change.want.Options) > 0
		switch {
		case change.had == nil && hasOptions, change.had != nil && !specs.Same(change.had, &change.want):
			changes = append(changes, change)
		case change.had == nil && isDryRun && spec.Labels[api.StackLabel] != "":
			change.stack = spec.Labels[api.StackLabel]
			changes = append(changes, change)
		}
	}
	return changes
}

// driversOf returns the drivers of the volumes that a spec defines, by the name that they have in the first slot. A mount
// without options and labels accepts any volume.
func driversOf(spec *swarm.ServiceSpec) map[string]mount.Driver {
	drivers := map[string]mount.Driver{}
	names := map[string]string{}
	for _, m := range api.VolumeMounts("", spec, 1) {
		names[m.Source] = m.Name
	}
	for _, m := range specs.MountsOf(spec) {
		o := cmp.Or(m.VolumeOptions, &mount.VolumeOptions{})
		d := *cmp.Or(o.DriverConfig, &mount.Driver{})
		isDefined := d.Name != "" || len(d.Options) > 0 || o.Labels[api.StackLabel] != ""
		if m.Type == mount.TypeVolume && m.Source != "" && isDefined && !strings.Contains(d.Options["device"], "{{") {
			d.Name = strings.TrimSuffix(cmp.Or(d.Name, "local"), ":latest")
			drivers[names[m.Source]] = d
		}
	}
	return drivers
}
