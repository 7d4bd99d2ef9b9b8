package volume

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/prometheus/procfs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// A restore point has host paths without a user's request, so a rollback must not replace files that are not the
// stack's. The leader knows the other services. Only the node knows where a path leads, and what else uses it.

// checkPointPaths returns an error unless each host path of a job can be replaced as a whole. Before a restore, it also
// requires that only tasks use the paths.
func (a *Agent) checkPointPaths(ctx context.Context, job api.VolumeJob) error {
	all := slices.Clone(job.Volumes)
	for _, with := range job.With {
		all = append(all, with.Volume)
	}
	for _, v := range all {
		if v.HostPath == "" {
			continue
		}
		if err := a.Disks.Mounts.Check(v.HostPath); err != nil {
			return err
		}
		why, err := a.whyNotReplaceable(ctx, v.HostPath)
		if err == nil && why == "" && job.Kind == api.JobRestore {
			why, err = a.findOtherUser(ctx, v.HostPath)
		}
		if err != nil {
			return err
		}
		if why != "" {
			return fmt.Errorf("host path %s %s; if its files may stay as they are in a rollback, run 'shoal volume update --label-add %s=never %s'",
				v.HostPath, why, api.RestorePointsLabel, v.Name)
		}
	}
	return nil
}

func (a *Agent) whyNotReplaceable(ctx context.Context, hostPath string) (string, error) {
	engineDir, err := a.Engine.RootDir(ctx)
	if err != nil {
		return "", err
	}
	resolved := a.resolveHostPath(hostPath)
	if api.IsHostDirectory(resolved) {
		return "leads to " + resolved + ", which belongs to the host", nil
	}
	if api.PathContains(resolved, resolveExisting(engineDir)) {
		return "contains Docker's directory " + engineDir, nil
	}
	if below := mountPointsBelow(resolved, mountTable()); len(below) > 0 {
		return "has another file system at " + below[0], nil
	}
	return "", nil
}

// findOtherUser describes a standalone container or a process of the host that writes a path, or returns "".
func (a *Agent) findOtherUser(ctx context.Context, hostPath string) (string, error) {
	users, err := a.Engine.PathUsers(ctx, hostPath)
	if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(users, func(u task.VolumeUser) bool { return u.Writes && u.TaskID == "" }); i >= 0 {
		return "is also written by container " + users[i].Name + ": stop that container, and repeat the command", nil
	}
	processes, err := procfs.AllProcs()
	if err != nil {
		return "", fmt.Errorf("list the processes of the host: %w", err)
	}
	resolved := a.resolveHostPath(hostPath)
	for _, p := range processes {
		if p.PID != os.Getpid() && isHostProcess(p) && worksIn(p, resolved) {
			name, _ := p.Comm() // The ID is enough to find the process.
			return fmt.Sprintf("is in use by process %d (%s) of the host: end that process, and repeat the command", p.PID, name), nil
		}
	}
	return "", nil
}

// isHostProcess reports whether a process has the daemon's root directory, which the processes of containers do not.
func isHostProcess(p procfs.Proc) bool {
	own, ownErr := os.Stat("/")
	root, err := os.Stat(procFile(p, "root"))
	return ownErr == nil && err == nil && os.SameFile(own, root)
}

// worksIn reports whether a process has a file below a path open for writing, or has its working directory there.
func worksIn(p procfs.Proc, dir string) bool {
	if cwd, err := p.Cwd(); err == nil && api.PathContains(dir, cwd) {
		return true
	}
	descriptors, _ := os.ReadDir(procFile(p, "fd")) // A process that has exited has no files.
	return slices.ContainsFunc(descriptors, func(fd os.DirEntry) bool {
		link := procFile(p, "fd/"+fd.Name())
		if name, err := os.Readlink(link); err != nil || !api.PathContains(dir, name) {
			return false
		}
		// The permissions of the link show the access mode of the open file.
		info, err := os.Lstat(link)
		return err == nil && info.Mode()&0o200 != 0
	})
}

func procFile(p procfs.Proc, name string) string {
	return filepath.Join("/proc", strconv.Itoa(p.PID), name)
}
