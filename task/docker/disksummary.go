package docker

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/build"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// engineDisk holds the disk usage that the engine has reported, for the object types that it has measured.
type engineDisk struct {
	images     []*image.Summary
	layers     int64 // total size of all image layers, with each layer counted once
	containers []*container.Summary
	volumes    []*volume.Volume
	cache      []*build.CacheRecord
	has        map[types.DiskUsageObject]bool
	age        time.Duration // the age of the oldest measurement
	hungVolume string        // see api.NodeDisk
}

func (u *engineDisk) add(f *types.DiskUsage, kind types.DiskUsageObject) {
	if u.has == nil {
		u.has = map[types.DiskUsageObject]bool{}
	}
	for _, k := range []types.DiskUsageObject{types.ImageObject, types.ContainerObject, types.VolumeObject, types.BuildCacheObject} {
		u.has[k] = u.has[k] || kind == k || kind == allDiskObjects
	}
	u.images, u.layers = append(u.images, f.Images...), u.layers+f.LayersSize
	u.containers, u.volumes, u.cache = append(u.containers, f.Containers...), append(u.volumes, f.Volumes...), append(u.cache, f.BuildCache...)
}

// imagePart sums up the images. The engine does not say which images share a layer, so shared layers count as
// reclaimable only if no image is in use.
func (u *engineDisk) imagePart() *api.DiskPart {
	p := &api.DiskPart{Total: len(u.images), Size: positive(u.layers)}
	for _, i := range u.images {
		if i.Containers > 0 {
			p.Active++
		}
		if i.Containers == 0 && i.SharedSize >= 0 { // -1 means that the engine does not know the value
			p.Reclaimable += positive(i.Size - i.SharedSize)
		}
	}
	mayBeUsed := func(i *image.Summary) bool { return i.Containers != 0 }
	if p.Reclaimable > p.Size || !slices.ContainsFunc(u.images, mayBeUsed) {
		p.Reclaimable = p.Size
	}
	return p
}

// summarize computes the disk usage totals for each object type, in the same way as "docker system df".
func (u *engineDisk) summarize(out *api.NodeDisk) {
	if u.has[types.ImageObject] {
		out.Images = u.imagePart()
	}
	if u.has[types.ContainerObject] {
		p := &api.DiskPart{Total: len(u.containers)}
		for _, c := range u.containers {
			if slices.Contains([]container.ContainerState{container.StateRunning, container.StatePaused, container.StateRestarting}, c.State) {
				p.Active++
			} else {
				p.Reclaimable += positive(c.SizeRw)
			}
			p.Size += positive(c.SizeRw)
		}
		out.Containers = p
	}
	if u.has[types.VolumeObject] {
		p := &api.DiskPart{Total: len(u.volumes)}
		for _, v := range u.volumes {
			size := volumeSize(v)
			if v.UsageData != nil && v.UsageData.RefCount > 0 {
				p.Active++
			} else {
				p.Reclaimable += size
			}
			p.Size += size
		}
		out.Volumes = p
	}
	if u.has[types.BuildCacheObject] {
		p := &api.DiskPart{Total: len(u.cache)}
		for _, b := range u.cache {
			if b.InUse {
				p.Active++
			}
			if b.Shared {
				continue // the record is shared with an image and is counted as part of that image
			}
			p.Size += positive(b.Size)
			if !b.InUse {
				p.Reclaimable += positive(b.Size)
			}
		}
		out.BuildCache = p
	}
}

// services returns the disk space used by the containers of each service. logs maps container IDs to the
// sizes of their logs.
func (u *engineDisk) services(logs map[string]uint64) (out []api.ServiceDisk) {
	images, volumes := map[string]uint64{}, map[string]uint64{}
	for _, i := range u.images {
		images[i.ID] = positive(i.Size)
	}
	for _, v := range u.volumes {
		volumes[v.Name] = volumeSize(v)
	}
	byID, counted := map[string]*api.ServiceDisk{}, map[string]bool{}
	// count an image or volume only once, even if two containers of a service use it
	once := func(service, kind, name string) bool {
		key := service + " " + kind + " " + name
		defer func() { counted[key] = true }()
		return !counted[key]
	}
	for _, c := range u.containers {
		id := c.Labels[labelServiceID]
		if id == "" {
			continue
		}
		s := byID[id]
		if s == nil {
			s = &api.ServiceDisk{ID: id}
			byID[id] = s
		}
		s.Containers++
		s.Layers += positive(c.SizeRw)
		s.Logs += logs[c.ID]
		if once(id, "image", c.ImageID) {
			s.Images += images[c.ImageID]
		}
		for _, m := range c.Mounts {
			if m.Type == mount.TypeVolume && once(id, "volume", m.Name) {
				s.Volumes += volumes[m.Name]
			}
		}
	}
	for _, s := range byID {
		out = append(out, *s)
	}
	slices.SortFunc(out, func(a, b api.ServiceDisk) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// volumeSize returns the size of a volume. It returns 0 if the engine cannot measure the volume and reports -1.
func volumeSize(v *volume.Volume) uint64 {
	if v.UsageData == nil {
		return 0
	}
	return positive(v.UsageData.Size)
}

func positive(n int64) uint64 { return uint64(max(0, n)) }

// logSizes returns the size of each container's log files for the json-file and local log drivers. Other log
// drivers do not store logs in the engine's data directory.
func logSizes(root string) map[string]uint64 {
	sizes := map[string]uint64{}
	for _, pattern := range []string{"*/*-json.log*", "*/local-logs/*"} {
		files, _ := filepath.Glob(filepath.Join(root, "containers", pattern)) // Glob fails only for an invalid pattern
		for _, f := range files {
			if info, err := os.Lstat(f); err == nil {
				id, _, _ := strings.Cut(strings.TrimPrefix(f, filepath.Join(root, "containers")+"/"), "/")
				sizes[id] += positive(info.Size())
			}
		}
	}
	return sizes
}
