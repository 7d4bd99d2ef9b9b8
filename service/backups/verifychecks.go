package backups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/images/imagecopies"
	"github.com/shoal-cluster/shoal/service/policy/facts"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// checkRoom returns a problem for each resource that the copy of a verification would take from running services.
func (r *restorer) checkRoom(ctx context.Context, p *stackPlan) (problems []string) {
	usage, err := serviceapi.Usage(ctx, r.Control, "")
	if err != nil {
		return []string{"cannot read the usage of the nodes: " + err.Error()}
	}
	restoration, disk := r.placeData(p)
	memory := map[string]uint64{} // The key "" has the sum for all nodes.
	for _, s := range p.originals {
		name := copier{stackPlan: &stackPlan{stack: r.request.Stack}, as: p.stack}.rename(s.Name)
		if p.service(name) == nil {
			continue
		}
		needed := memoryOf(s, usage.Tasks)
		memory[""] += needed
		nodes := map[string]bool{}
		for i, d := range p.data {
			if slices.Contains(d.users, name) {
				nodes[restoration.Volumes[i].NodeID] = true
			}
		}
		for nodeID := range nodes {
			memory[nodeID] += needed / uint64(len(nodes))
		}
	}
	spare, diskUsed := map[string]uint64{}, map[string]uint64{}
	for _, n := range usage.Nodes {
		if u := n.Usage; u != nil && u.MemorySize > 0 {
			spare[n.ID], diskUsed[n.ID] = spareMemory(u), u.Disk
			spare[""] += spare[n.ID]
		}
	}
	lacks := func(nodeID, what string, needed, spare uint64) {
		where := "the cluster"
		if nodeID != "" {
			where = "node " + control.NodeName(r.View(), nodeID)
		}
		problems = append(problems, fmt.Sprintf("the copy needs %s of %s, and %s can spare only %s",
			units.HumanSize(float64(needed)), what, where, units.HumanSize(float64(spare))))
	}
	for _, nodeID := range slices.Sorted(maps.Keys(spare)) {
		if memory[nodeID] > spare[nodeID] {
			lacks(nodeID, "memory", memory[nodeID], spare[nodeID])
		}
	}
	for _, nodeID := range slices.Sorted(maps.Keys(disk)) {
		if free, isKnown := r.freeSpace(ctx, p, nodeID); isKnown && disk[nodeID] > spareDisk(free, diskUsed[nodeID]) {
			lacks(nodeID, "disk space", disk[nodeID], spareDisk(free, diskUsed[nodeID]))
		}
	}
	return problems
}

// memoryOf estimates the memory for the copy of a service: its reservation, or what the original uses now if that is more.
func memoryOf(s releases.Service, tasks []api.TaskFigures) uint64 {
	var reserved, used uint64
	if r := s.Spec.TaskTemplate.Resources; r != nil && r.Reservations != nil && !api.Job(s.Spec.Mode) {
		reserved = uint64(r.Reservations.MemoryBytes) * uint64(max(1, api.Replicas(s.Spec.Mode)))
	}
	for _, t := range tasks {
		if t.Service == s.Name && t.Usage != nil {
			used += t.Usage.Memory
		}
	}
	return max(reserved, used)
}

// spareMemory leaves a tenth of a node's memory available.
func spareMemory(u *api.NodeUsage) uint64 {
	return u.MemorySize - min(u.MemorySize, u.Memory+u.MemorySize/10)
}

// spareDisk leaves 15 % of a disk free, because a fuller node begins to delete its trash and its restore points.
func spareDisk(free, used uint64) uint64 { return free - min(free, (free+used)/100*15) }

// registryTimeout limits the question to the registry of one image.
const registryTimeout = 30 * time.Second

// checkImages returns a problem for each image that a new server could not get. A restore in this cluster would not notice,
// because the nodes still have the images.
func (r *restorer) checkImages(ctx context.Context, p *stackPlan) (problems []string) {
	isChecked := map[string]bool{}
	for _, s := range p.originals {
		image := specs.ImageOf(&s.Spec)
		if isChecked[image] {
			continue
		}
		isChecked[image] = true
		var err error
		if i := slices.IndexFunc(p.images, func(b imagecopies.Built) bool { return b.Service == s.Name || b.Name == image }); i >= 0 {
			err = r.checkSavedImage(ctx, p.images[i])
		} else if err = r.askRegistry(ctx, s); err != nil && !errors.Is(err, facts.ErrNoImage) {
			p.skipped = append(p.skipped, fmt.Sprintf("image %s was not checked, because its registry did not confirm it: %v", image, err))
			continue
		}
		if err != nil {
			problems = append(problems, fmt.Sprintf("image %s of service %s cannot be restored: %v", image, s.Name, err))
		}
	}
	return problems
}

// checkSavedImage reads all platforms of an image that the backup has.
func (r *restorer) checkSavedImage(ctx context.Context, image imagecopies.Built) error {
	err := errors.New("it is not in the backup")
	for _, saved := range r.backup.Images {
		if !slices.Contains(image.IDs, saved.ID) {
			continue
		}
		if err = r.archive.VerifyImage(ctx, saved.Snapshot, r.request.Limit); err != nil {
			break
		}
	}
	return err
}

func (r *restorer) askRegistry(ctx context.Context, s releases.Service) error {
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	image := specs.ImageOf(&s.Spec)
	_, err := r.registries().Current(ctx, image, r.View().RegistryAuths(image, s.RegistryAuth.Reveal()))
	return err
}
