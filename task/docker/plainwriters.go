package docker

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/mountcheck"
)

// Docker Compose puts these labels on its containers.
const (
	labelComposeProject = "com.docker.compose.project"
	labelComposeService = "com.docker.compose.service"
	labelComposeOneOff  = "com.docker.compose.oneoff"
)

// writerSurvey has the engine's containers, as seen from the container of one task.
type writerSurvey struct {
	own   container.Summary
	tasks []container.Summary // the containers of the cluster's tasks
	plain []container.Summary // the containers that do not belong to the cluster, and have a writable mount
	// bound maps the name of each volume with "o: bind" to its host path.
	bound  map[string]string
	mounts *mountcheck.Checker
}

// PlainWriters finds the containers that are not tasks, but write to the data of a task.
type PlainWriters struct {
	conn       *Connection
	volumes    *LocalVolumes
	copies     *copyLocks
	stateDir   string
	log        *zap.Logger
	companions companions // the plain containers that have run beside tasks
}

// FindPlainWriter implements task.Config.FindPlainWriter.
func (pw *PlainWriters) FindPlainWriter(ctx context.Context, id string, data []api.TaskVolume) (found task.PlainWriter, err error) {
	err = pw.conn.do(ctx, func(c *client.Client) error {
		s, err := pw.surveyWriters(ctx, c, id)
		if err != nil {
			return err
		}
		for _, m := range s.own.Mounts {
			i := slices.IndexFunc(data, func(v api.TaskVolume) bool { return v.Name == m.Name || v.HostPath == path.Clean(m.Source) })
			if i < 0 {
				continue
			}
			found.Data = data[i]
			if found.Container, err = pw.plainWriterOf(ctx, c, s, m); found.Container != "" || err != nil {
				return err
			}
		}
		return nil
	})
	return found, err
}

// plainWriterOf returns the name of a plain container that the surveyed task must wait for because of a mount, or "".
func (pw *PlainWriters) plainWriterOf(ctx context.Context, c *client.Client, s *writerSurvey, m container.MountPoint) (string, error) {
	for _, other := range s.writersOf(m, s.plain) {
		if phase(other.State) != task.Running {
			continue
		}
		isCompanion, err := pw.isCompanion(ctx, c, s, other, m)
		if err != nil {
			return "", err
		}
		if !isCompanion {
			return listedName(other), nil
		}
	}
	return "", nil
}

func (pw *PlainWriters) surveyWriters(ctx context.Context, c *client.Client, id string) (*writerSurvey, error) {
	s := &writerSurvey{bound: map[string]string{}, mounts: pw.volumes.Mounts}
	all, err := c.ContainerList(ctx, container.ListOptions{All: true})
	i := slices.IndexFunc(all, func(o container.Summary) bool { return o.ID == id })
	if err != nil || i < 0 {
		return s, err
	}
	s.own = all[i]
	for _, o := range all {
		switch {
		case len(writtenVolumes(o.Mounts)) == 0 || o.Labels[labelDebug] != "":
		case o.Labels[labelCluster] != s.own.Labels[labelCluster]:
			s.plain = append(s.plain, o)
		case o.Labels[labelTaskID] != "" && !isOneOff(o):
			s.tasks = append(s.tasks, o)
		}
	}
	if len(s.plain) == 0 {
		return s, nil
	}
	listed, err := pw.volumes.Volumes(ctx)
	for _, v := range listed {
		s.bound[v.Name] = v.HostPath
	}
	return s, err
}

// locate returns where the data of a mount is, whether a volume's name, a path or a symlink leads there.
func (s *writerSurvey) locate(m container.MountPoint) api.WrittenMount {
	source := path.Clean(cmp.Or(s.bound[m.Name], m.Source, m.Name))
	if m.Type == mount.TypeBind || s.bound[m.Name] != "" {
		source = followLinks(s.mounts, source)
	}
	return api.WrittenMount{Source: source, Target: m.Destination}
}

// writersOf returns the containers that may write to the data of one of the task's mounts.
func (s *writerSurvey) writersOf(m container.MountPoint, among []container.Summary) (found []container.Summary) {
	if !m.RW || len(among) == 0 {
		return nil
	}
	own := s.locate(m)
	for _, other := range among {
		sameProgram := s.isUnderCompose(other) || other.ImageID == s.own.ImageID && other.Command == s.own.Command
		writes := func(o container.MountPoint) bool {
			return o.RW && o.Type != mount.TypeTmpfs && o.Source != "/" && api.SameData(own, s.locate(o), sameProgram)
		}
		if slices.ContainsFunc(other.Mounts, writes) {
			found = append(found, other)
		}
	}
	return found
}

// isUnderCompose reports whether Docker Compose runs a container as the same service that the task belongs to.
func (s *writerSurvey) isUnderCompose(other container.Summary) bool {
	name := other.Labels[labelComposeProject] + "_" + other.Labels[labelComposeService]
	return name == s.own.Labels[labelServiceName] && !strings.EqualFold(other.Labels[labelComposeOneOff], "true")
}

// isOneOff reports whether a container belongs to a one-off task, which does not wait for other writers.
func isOneOff(c container.Summary) bool {
	slot, _, _ := strings.Cut(strings.TrimPrefix(c.Labels[labelTaskName], c.Labels[labelServiceName]+"."), ".")
	return slot == string(api.OneOffRun) || slot == string(api.OneOffBefore)
}

// listedName returns a container's name. The list also has the names of links to the container, such as /web/db.
func listedName(c container.Summary) string {
	for _, name := range c.Names {
		if name = strings.TrimPrefix(name, "/"); !strings.Contains(name, "/") {
			return name
		}
	}
	return c.ID
}
