package engine

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/volume"
)

// anonymousLabel marks the volumes whose name the engine chose.
const anonymousLabel = "com.docker.volume.anonymous"

// VolumePath returns the data directory of a volume, whether or not the volume exists.
func (e *Engine) VolumePath(name string) string {
	return filepath.Join(e.cfg.Root, "volumes", name, "_data")
}

// ensureVolume returns a volume, and creates it if necessary. As in Docker, an existing volume keeps its labels and options.
func (e *Engine) ensureVolume(o volume.CreateOptions) (*volume.Volume, error) {
	if o.Name == "" {
		o.Name = e.newID()
		labels := map[string]string{anonymousLabel: ""}
		maps.Copy(labels, o.Labels)
		o.Labels = labels
	}
	if v := e.volumes[o.Name]; v != nil {
		return v, nil
	}
	if err := checkVolume(o); err != nil {
		return nil, err
	}
	v := &volume.Volume{
		Name:       o.Name,
		Driver:     "local",
		Scope:      "local",
		Mountpoint: e.VolumePath(o.Name),
		CreatedAt:  time.Now().UTC().Format(time.RFC3339),
		Labels:     o.Labels,
		Options:    o.DriverOpts,
	}
	if err := os.MkdirAll(v.Mountpoint, 0o755); err != nil {
		return nil, internalError("create %s: error while creating volume data path '%s': %v", v.Name, v.Mountpoint, err)
	}
	e.volumes[v.Name] = v
	e.publish(events.VolumeEventType, events.ActionCreate, v.Name, map[string]string{"driver": "local"})
	e.emit(Event{Kind: VolumeCreated, Volume: v.Name, Path: v.Mountpoint})
	return v, nil
}

func checkVolume(o volume.CreateOptions) error {
	if cmp.Or(o.Driver, "local") != "local" {
		return notFound("create %s: error looking up volume plugin %s: plugin %[2]q not found", o.Name, o.Driver)
	}
	if !validName(o.Name) {
		return invalid(`create %s: %[1]q includes invalid characters for a local volume name, only "[a-zA-Z0-9][a-zA-Z0-9_.-]" are allowed. `+
			"If you intended to pass a host directory, use absolute path", o.Name)
	}
	for option := range o.DriverOpts {
		if !slices.Contains([]string{"type", "o", "device", "size"}, option) {
			return invalid("create %s: invalid option: %q", o.Name, option)
		}
	}
	if cmp.Or(o.DriverOpts["size"], "0") != "0" {
		return invalid("create %s: quota size requested but no quota support", o.Name)
	}
	return nil
}

// volumeUsers returns the IDs of the containers that mount a volume, running or not.
func (e *Engine) volumeUsers(name string) (ids []string) {
	for _, c := range e.containers {
		if c.mountsVolume(name) {
			ids = append(ids, c.id)
		}
	}
	return ids
}

func (e *Engine) deleteVolume(name string) error {
	if e.volumes[name] == nil {
		return notFound("get %s: no such volume", name)
	}
	if users := e.volumeUsers(name); len(users) > 0 {
		return conflict("remove %s: volume is in use - [%s]", name, strings.Join(users, ", "))
	}
	if err := os.RemoveAll(filepath.Dir(e.VolumePath(name))); err != nil {
		return internalError("remove %s: %v", name, err)
	}
	delete(e.volumes, name)
	e.publish(events.VolumeEventType, events.ActionDestroy, name, map[string]string{"driver": "local"})
	e.emit(Event{Kind: VolumeRemoved, Volume: name, Path: e.VolumePath(name)})
	return nil
}

// forgetMissingVolumes drops the unused volumes whose directory is gone, because Docker finds its volumes on disk when it starts.
func (e *Engine) forgetMissingVolumes() {
	maps.DeleteFunc(e.volumes, func(name string, v *volume.Volume) bool {
		_, err := os.Stat(filepath.Dir(v.Mountpoint))
		return errors.Is(err, fs.ErrNotExist) && len(e.volumeUsers(name)) == 0
	})
}

func (e *Engine) sortedVolumes() []*volume.Volume {
	return slices.SortedFunc(maps.Values(e.volumes), func(a, b *volume.Volume) int { return cmp.Compare(a.Name, b.Name) })
}

func (e *Engine) createVolume(r *call) (any, error) {
	var options volume.CreateOptions
	if err := r.decode(&options); err != nil {
		return nil, err
	}
	if err := e.work(r.life, 0.1); err != nil {
		return nil, err
	}
	v, err := e.ensureVolume(options)
	return newObject{v}, err
}

func (e *Engine) inspectVolume(r *call) (any, error) {
	v := e.volumes[r.PathValue("name")]
	if v == nil {
		return nil, notFound("get %s: no such volume", r.PathValue("name"))
	}
	return v, nil
}

func (e *Engine) listVolumes(r *call) (any, error) {
	filter, err := e.filtersOf(r, "name", "driver", "label", "dangling")
	if err != nil {
		return nil, err
	}
	dangling, err := filter.GetBoolOrDefault("dangling", false)
	if err != nil {
		return nil, invalid("%v", err)
	}
	list := volume.ListResponse{Volumes: []*volume.Volume{}}
	for _, v := range e.sortedVolumes() {
		if filter.Contains("dangling") && dangling != (len(e.volumeUsers(v.Name)) == 0) {
			continue
		}
		if filter.Match("name", v.Name) && filter.ExactMatch("driver", v.Driver) && filter.MatchKVList("label", v.Labels) {
			list.Volumes = append(list.Volumes, v)
		}
	}
	return list, nil
}

// removeVolume removes an unused volume. The option force only makes a missing volume no error.
func (e *Engine) removeVolume(r *call) (any, error) {
	if err := e.work(r.life, 0.1); err != nil {
		return nil, err
	}
	name := r.PathValue("name")
	if r.flag("force") && e.volumes[name] == nil {
		return nil, nil
	}
	return nil, e.deleteVolume(name)
}

// pruneVolumes removes unused volumes. Docker skips volumes with options, and without the filter "all" named volumes too.
func (e *Engine) pruneVolumes(r *call) (any, error) {
	filter, err := e.filtersOf(r, "label", "all")
	if err != nil {
		return nil, err
	}
	all, err := filter.GetBoolOrDefault("all", false)
	if err != nil {
		return nil, invalid("%v", err)
	}
	report := volume.PruneReport{VolumesDeleted: []string{}}
	for _, v := range e.sortedVolumes() {
		_, anonymous := v.Labels[anonymousLabel]
		if len(v.Options) > 0 || !all && !anonymous || !filter.MatchKVList("label", v.Labels) {
			continue
		}
		if size := directorySize(v.Mountpoint); e.deleteVolume(v.Name) == nil {
			report.VolumesDeleted = append(report.VolumesDeleted, v.Name)
			report.SpaceReclaimed += uint64(size)
		}
	}
	return report, nil
}

// measureVolumes returns the volumes with their sizes. Docker leaves out volumes with options.
func (e *Engine) measureVolumes() (measured []*volume.Volume) {
	for _, v := range e.sortedVolumes() {
		if len(v.Options) == 0 {
			withSize := *v
			withSize.UsageData = &volume.UsageData{Size: directorySize(v.Mountpoint), RefCount: int64(len(e.volumeUsers(v.Name)))}
			measured = append(measured, &withSize)
		}
	}
	return measured
}

// directorySize adds up the sizes of the files that can be read.
func directorySize(dir string) (size int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			size += info.Size()
		}
		return nil
	})
	return size
}
