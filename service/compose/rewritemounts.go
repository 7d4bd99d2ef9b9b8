package compose

import (
	"cmp"
	"fmt"
	pathpkg "path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// rewriteTmpfs removes the options of tmpfs entries that the conversion does not know. finishMounts applies exec.
func (r *rewriter) rewriteTmpfs(path string, s *types.ServiceConfig) {
	s.Tmpfs = slices.Clone(s.Tmpfs)
	for i, line := range s.Tmpfs {
		target, options, _ := strings.Cut(line, ":")
		where := fmt.Sprintf("%s.tmpfs[%d]", path, i)
		var kept []string
		owned := false
		for option := range strings.SplitSeq(options, ",") {
			name, value, _ := strings.Cut(option, "=")
			switch {
			case slices.Contains([]string{"", "exec", "noexec", "nosuid", "nodev"}, option): // The last three are the engine's defaults.
			case name == "uid" || name == "gid":
				owned = owned || value != "0"
			case name == "mode" || name == "ro" || name == "rw" || name == "size" && !strings.HasSuffix(value, "%"):
				kept = append(kept, option)
			default:
				r.warn(where, "the option %s is ignored: the supported options are size, mode, ro, rw and exec", option)
			}
		}
		if owned {
			r.warn(where, "uid and gid are ignored: the directory belongs to root, and has mode 1777 so that every user can write to it")
			kept = append(kept, "mode=1777")
		}
		s.Tmpfs[i] = target + ":" + strings.Join(kept, ",")
	}
}

// finishMounts applies what Docker Compose does with mounts and Swarm does not. s is the service as the user wrote it.
func (c converter) finishMounts(out *Service, s types.ServiceConfig) {
	box := out.Spec.TaskTemplate.ContainerSpec
	executable, created := executableTargets(s.Tmpfs), createdTargets(s.Volumes)
	anonymous := anonymousOptions(s.Volumes)
	for i := range box.Mounts {
		m := &box.Mounts[i]
		if m.Type == mount.TypeVolume && m.Source == "" {
			m.VolumeOptions = anonymous[pathpkg.Clean(m.Target)]
		}
		if m.Type == mount.TypeTmpfs && executable[m.Target] {
			m.TmpfsOptions = cmp.Or(m.TmpfsOptions, &mount.TmpfsOptions{})
			m.TmpfsOptions.Options = [][]string{{"exec"}}
		}
		if m.Type != mount.TypeBind {
			continue
		}
		if created[pathpkg.Clean(m.Target)] && mayCreate(m.Source) {
			m.BindOptions = cmp.Or(m.BindOptions, &mount.BindOptions{})
			m.BindOptions.CreateMountpoint = true
		}
		if pathpkg.Base(m.Source) == "docker.sock" {
			where := cmp.Or(c.checker.mounts["services."+out.Key+" "+pathpkg.Clean(m.Target)].where, "services."+out.Key+".volumes")
			c.warn(where, "%s is the Docker engine of the node that runs the task, which has only the containers of that node", m.Source)
		}
	}
	// With ipc: host, the container has the node's /dev/shm.
	if s.ShmSize > 0 && s.Ipc != "host" && !mountTargets(&out.Spec)["/dev/shm"] {
		options := &mount.TmpfsOptions{SizeBytes: int64(s.ShmSize), Mode: 0o1777}
		box.Mounts = append(box.Mounts, mount.Mount{Type: mount.TypeTmpfs, Target: "/dev/shm", TmpfsOptions: options})
	}
}

// anonymousOptions returns the options of anonymous volumes by their targets. docker stack deploy ignores these options.
func anonymousOptions(volumes []types.ServiceVolumeConfig) map[string]*mount.VolumeOptions {
	options := map[string]*mount.VolumeOptions{}
	for _, v := range volumes {
		if o := v.Volume; v.Source == "" && o != nil {
			options[pathpkg.Clean(v.Target)] = &mount.VolumeOptions{NoCopy: o.NoCopy, Subpath: o.Subpath, Labels: o.Labels}
		}
	}
	return options
}

// executableTargets returns the targets of the tmpfs entries with the option exec.
func executableTargets(tmpfs []string) map[string]bool {
	targets := map[string]bool{}
	for _, line := range tmpfs {
		target, options, _ := strings.Cut(line, ":")
		targets[target] = slices.Contains(strings.Split(options, ","), "exec")
	}
	return targets
}

// createdTargets returns the targets of the bind mounts whose missing source Docker Compose creates.
func createdTargets(volumes []types.ServiceVolumeConfig) map[string]bool {
	targets := map[string]bool{}
	for _, v := range volumes {
		targets[pathpkg.Clean(v.Target)] = v.Bind != nil && bool(v.Bind.CreateHostPath)
	}
	return targets
}

// mayCreate reports whether a missing host path can become a directory. A directory in place of a socket or of a
// system file would not help the task, and would keep the node from creating the real file.
func mayCreate(hostPath string) bool {
	hostPath = pathpkg.Clean(hostPath)
	system := slices.ContainsFunc([]string{"/dev/", "/proc/", "/sys/", "/etc/localtime/"}, func(prefix string) bool {
		return strings.HasPrefix(hostPath+"/", prefix)
	})
	return !system && !strings.HasSuffix(hostPath, ".sock") && !strings.HasSuffix(hostPath, "socket")
}

// mountTargets returns the paths at which a service mounts anything, including project files.
func mountTargets(spec *swarm.ServiceSpec) map[string]bool {
	targets := map[string]bool{}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		targets[pathpkg.Clean(m.Target)] = true
	}
	for _, m := range api.ProjectMounts(spec.Labels) {
		targets[pathpkg.Clean(m.Target)] = true
	}
	return targets
}

// orderVolumesFrom checks volumes_from, and makes the service start after the services that it names.
func (r *rewriter) orderVolumesFrom(path string, s *types.ServiceConfig) {
	for _, entry := range s.VolumesFrom {
		name, mode := volumesFrom(entry)
		other, known := r.model.Services[name]
		switch {
		case strings.HasPrefix(entry, "container:"):
			r.refuse(path+".volumes_from", "%s is not supported: declare the container's volume as external, and mount it", entry)
		case !known:
			r.refuse(path+".volumes_from", "%q is not a service of the project, or its profile is not active", name)
		case mode != "" && mode != "ro" && mode != "rw":
			r.refuse(path+".volumes_from", "unknown access mode %q in %s: use ro or rw", mode, entry)
		default:
			startAfter(s, name)
			if len(other.Volumes)+len(other.VolumesFrom) == 0 {
				r.warn(path+".volumes_from", "service %s has no volumes in the Compose file, and the VOLUME paths of its image "+
					"are not shared: list these paths in its volumes", name)
			}
		}
	}
}

// volumesFrom splits an entry of volumes_from.
func volumesFrom(entry string) (service, mode string) {
	service, mode, _ = strings.Cut(entry, ":")
	return service, mode
}
