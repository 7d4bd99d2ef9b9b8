package volumes

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// maxHostnames limits the size of a volume's record. Further slots keep their hostnames through their task history.
const maxHostnames = 64

// recordHostnames stores the hostnames of a volume's writers with the volume.
func (u *Use) recordHostnames(v *store.View) {
	for _, svc := range u.Writers {
		slots := map[int][]*api.Task{}
		for _, t := range u.Tasks {
			if t.ServiceID == svc.ID {
				slots[t.Slot] = append(slots[t.Slot], t)
			}
		}
		for _, slot := range slices.Sorted(maps.Keys(slots)) {
			hostname, isRunning := orchestrator.LastHostname(v, slots[slot])
			if hostname != "" {
				entry := api.DataHostname{Service: svc.Spec.Name, Slot: slot, Hostname: hostname, Image: writers.Repository(&svc.Spec)}
				u.recordHostname(entry, isRunning)
			}
		}
	}
}

// recordHostname adds an entry. Only a running task changes an entry, because a task that has exited may never have started.
func (u *Use) recordHostname(entry api.DataHostname, isRunning bool) {
	isOfSlot := func(h api.DataHostname) bool { return h.Service == entry.Service && h.Slot == entry.Slot }
	// Two slots of a service must never get the same hostname.
	isOutdated := func(h api.DataHostname) bool {
		return isOfSlot(h) || h.Service == entry.Service && h.Hostname == entry.Hostname
	}
	if slices.Contains(u.Hostnames, entry) || !isRunning && slices.ContainsFunc(u.Hostnames, isOutdated) {
		return
	}
	if others := slices.DeleteFunc(slices.Clone(u.Hostnames), isOutdated); len(others) < maxHostnames {
		u.Edit().Hostnames = append(others, entry)
	}
}
