package volume

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/volume/backup"
)

// backupSource is the place from which a backup reads a volume or a host path.
type backupSource struct {
	dir string
	// file is the name of the only entry of dir that is read, or "" for the whole directory.
	file     string
	spoolDir string
	labels   map[string]string // for the snapshot
	// skipped describes the data that containers see in dir, but that a backup does not read.
	skipped []string
}

func (a *Agent) backupSourceOf(ctx context.Context, volume api.JobVolume) (backupSource, error) {
	if volume.HostPath != "" {
		return a.hostPathSource(ctx, volume.HostPath)
	}
	v, own, err := a.source(ctx, volume)
	return backupSource{dir: v.Dir, spoolDir: filepath.Dir(v.Dir), labels: own.snapshotLabels()}, err
}

// hostPathSource spools in the engine's directory, because shoal writes nothing in or beside a host path.
func (a *Agent) hostPathSource(ctx context.Context, hostPath string) (source backupSource, err error) {
	source.labels = map[string]string{backup.HostPathLabel: hostPath}
	if source.spoolDir, err = a.Engine.RootDir(ctx); err != nil {
		return source, err
	}
	if a.HostPath != nil {
		hostPath = a.HostPath(hostPath)
	}
	if why := a.Disks.loss(hostPath, mountTable()); why != "" {
		return source, fmt.Errorf("read host path %s: %s", hostPath, why)
	}
	resolved, err := filepath.EvalSymlinks(hostPath)
	if err != nil {
		return source, fmt.Errorf("read host path %s: %w", hostPath, err)
	}
	info, err := os.Stat(resolved)
	switch {
	case err != nil:
		return source, err
	case info.Mode().IsRegular():
		source.dir, source.file = filepath.Split(resolved)
		source.labels[backup.FileLabel] = source.file
		return source, nil
	case !info.IsDir():
		return source, fmt.Errorf("host path %s is not a directory or a regular file", hostPath)
	}
	source.dir = resolved
	table, err := os.ReadFile("/proc/self/mounts")
	for _, mountPoint := range mountPointsBelow(resolved, string(table)) {
		source.skipped = append(source.skipped, mountPoint+" is not copied: another file system is mounted there")
	}
	return source, err
}

// mountPointsBelow returns the mount points inside a directory, from a table in the format of /proc/mounts.
func mountPointsBelow(dir, table string) (found []string) {
	for mountPoint := range eachMount(table) {
		if mountPoint != dir && api.PathContains(dir, mountPoint) {
			found = append(found, mountPoint)
		}
	}
	return found
}

// dataElsewhere returns the other volumes that have data and that the containers of a volume mount. They include
// anonymous volumes, which the leader does not know.
func (a *Agent) dataElsewhere(ctx context.Context, volume api.JobVolume) (found []string, _ error) {
	users, err := a.usersOf(ctx, volume)
	if err != nil {
		return nil, err
	}
	for _, u := range users {
		names, err := a.Engine.ContainerVolumes(ctx, u.ID)
		if err != nil {
			return found, err
		}
		for _, name := range names {
			if name == volume.Name || slices.Contains(found, name) {
				continue
			}
			if other, ok, err := a.find(ctx, name); err == nil && ok && other.hasData() {
				found = append(found, name)
			}
		}
	}
	return found, nil
}

// labelsOf returns the labels of a snapshot that describe its source.
func (s backupSource) labelsOf(volume api.JobVolume) map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, s.labels)
	if len(volume.Hostnames) > 0 {
		raw, _ := json.Marshal(volume.Hostnames) // This cannot fail for strings and numbers.
		labels[backup.HostnamesLabel] = string(raw)
	}
	return labels
}

// checkOutside returns an error if a backup would be stored in the data that it reads.
func checkOutside(plan *api.BackupPlan, name string, source backupSource) error {
	if plan.IsDirectory() && isInside(plan.Target.URL, filepath.Join(source.dir, source.file)) {
		return fmt.Errorf("the target %s is inside volume %s itself: choose a directory on another disk", plan.Target.URL, name)
	}
	return nil
}
