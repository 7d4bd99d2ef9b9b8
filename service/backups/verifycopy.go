package backups

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

// makeVerificationCopy is like makeCopy, for a copy that starts while no user is watching. Such a copy has only objects of its
// own, so that it can be removed completely, and has no service that could reach or displace the original.
func (p *stackPlan) makeVerificationCopy(as string) error {
	original := p.stack
	p.originals = slices.Clone(p.services)
	for i, f := range p.files {
		p.files[i].spec.Labels = withLabel(f.spec.Labels, api.StackLabel, original)
	}
	p.leaveOut(func(spec *swarm.ServiceSpec) string {
		if slices.ContainsFunc(api.PredefinedOf(&spec.TaskTemplate), func(n *api.Network) bool { return n.ID == api.HostNetwork }) {
			return "network host"
		}
		return ""
	})
	for _, s := range p.services {
		if (&api.Service{Spec: s.Spec}).Settings().Stopped && !api.Job(s.Spec.Mode) {
			p.skipped = append(p.skipped, fmt.Sprintf("service %s was not started, because it is stopped in the backup", s.Name))
		}
	}
	notes := p.notes
	if err := p.makeCopy(as, nil); err != nil {
		return err
	}
	p.notes, p.variables = notes, nil // The notes about the isolation are the same each time.
	p.leaveOut(bypassOf)
	p.networks = slices.DeleteFunc(p.networks, func(n network.CreateRequest) bool { return !p.owns(n.Labels) })
	for i := range p.data {
		p.data[i].labels = temporaryVolumeLabels(p.data[i].labels, original)
	}
	for i := range p.services {
		makeTemporary(&p.services[i].Spec, original)
	}
	return nil
}

// leaveOut removes the services for which bypass names a setting, together with their groups of sidecars.
func (p *stackPlan) leaveOut(bypass func(*swarm.ServiceSpec) string) {
	mains, reasons := map[string]string{}, map[string]string{}
	for _, s := range p.services { // An owner comes before its sidecars.
		mains[s.Name] = s.Name
		if main, isSidecar := mains[s.Spec.Labels[api.SidecarOfLabel]]; isSidecar {
			mains[s.Name] = main
		}
		if setting := bypass(&s.Spec); setting != "" {
			reasons[mains[s.Name]] = setting
		}
	}
	p.services = slices.DeleteFunc(p.services, func(s releases.Service) bool {
		setting := reasons[mains[s.Name]]
		if setting != "" {
			p.skipped = append(p.skipped, fmt.Sprintf("service %s was not started, because it could bypass the isolation: %s", s.Name, setting))
		}
		return setting != ""
	})
}

// harmlessPrivileges give no access to the node or to the network. The mounts are read-only in a copy.
var harmlessPrivileges = []string{
	"bind:/etc/localtime", "bind:/etc/timezone", "bind:/usr/share/zoneinfo", "capability:IPC_LOCK",
	// Containers have these capabilities by default. Services name them after they have dropped all capabilities.
	"capability:AUDIT_WRITE", "capability:CHOWN", "capability:DAC_OVERRIDE", "capability:FOWNER", "capability:FSETID", "capability:KILL",
	"capability:NET_BIND_SERVICE", "capability:SETGID", "capability:SETPCAP", "capability:SETUID", "capability:SYS_CHROOT",
}

// bypassOf names a setting with which a service of a copy could reach its node, or returns "".
func bypassOf(spec *swarm.ServiceSpec) string {
	for _, p := range api.PrivilegesOf(spec) {
		// copyMount has left only the volume options for tmpfs, and makeTemporary removes the log driver.
		isRemoved := p.Name == api.PrivilegeVolumeOptions || p.Name == api.PrivilegeLogDriver
		if !isRemoved && !slices.Contains(harmlessPrivileges, p.String()) {
			return p.Field
		}
	}
	if r := spec.TaskTemplate.Resources; r != nil && r.Reservations != nil && len(r.Reservations.GenericResources) > 0 {
		return "generic resources"
	}
	return ""
}

// firstToBeKilled is the OOM score with which the kernel kills a process before all others.
const firstToBeKilled = 1000

// makeTemporary keeps a service of a copy from taking anything that the original may need: reservations, a place in an
// anti-affinity group, its container name, or its log server.
func makeTemporary(spec *swarm.ServiceSpec, original string) {
	settings, _ := autoscale.Parse(spec.Labels) // The cluster that made the backup has validated the labels.
	maps.DeleteFunc(spec.Labels, func(label, _ string) bool {
		isAutoscaling := settings != nil && strings.HasPrefix(label+".", api.AutoscaleLabel+".")
		return isAutoscaling || slices.Contains([]string{api.ApartLabel, api.NearLabel, api.ContainerNameLabel}, label)
	})
	spec.Labels[api.VerificationLabel] = original
	task := &spec.TaskTemplate
	task.LogDriver = nil
	if task.Resources != nil {
		task.Resources = &swarm.ResourceRequirements{Limits: task.Resources.Limits}
	}
	task.ContainerSpec.OomScoreAdj = firstToBeKilled
	for _, m := range task.ContainerSpec.Mounts {
		if m.Type == mount.TypeVolume && m.Source != "" {
			m.VolumeOptions.Labels = temporaryVolumeLabels(m.VolumeOptions.Labels, original) // copyMount has made the options.
		}
	}
}

func temporaryVolumeLabels(labels map[string]string, original string) map[string]string {
	labels = withLabel(labels, api.VerificationLabel, original)
	labels[api.BackupLabel] = "false"
	delete(labels, api.BeforeBackupLabel)
	delete(labels, api.AfterBackupLabel)
	return labels
}
