package docker

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// A companion is a plain container that has run at the same time as a task that wrote the same data, such as a backup
// tool. Later tasks do not wait for it. The engine's start and exit times show this, also for the time when no daemon ran.
// The result is saved, because the containers of tasks are removed.

const companionsFile = "companions.json"

// shutdownSpread is the longest time between the exits of two containers that are stopped with their engine or host.
const shutdownSpread = time.Minute

type companion struct {
	ContainerID string
	Source      string // Source is the path of the data on the host.
	// Service and Target describe the task's mount. A database may be the companion of a backup job, but that
	// does not make it the companion of a second database.
	Service, Target string
}

// matches reports whether two entries are about the same container, data and service. The service may have been renamed.
func (c companion) matches(o companion) bool {
	return c.ContainerID == o.ContainerID && c.Source == o.Source && (c.Service == o.Service || c.Target == o.Target)
}

// companions is the content of companionsFile.
type companions struct {
	mu     sync.Mutex
	loaded bool
	known  []companion
}

// lifetime has the engine's times of a container. While the container runs, finished is the end of its previous run.
type lifetime struct {
	created, started, finished time.Time
	isRunning                  bool
}

// ranBeside reports whether a plain container has run at the same time as the container of a task.
func ranBeside(plain, task lifetime) bool {
	switch {
	case task.started.IsZero() || plain.started.IsZero():
		return false
	case task.isRunning || plain.started.Before(task.finished):
		return plain.isRunning || plain.finished.After(task.started)
	}
	// The plain container was started after the task had exited, as after a reboot. Its previous run counts.
	endedWithTask := plain.finished.After(task.started) && plain.finished.Before(task.finished.Add(shutdownSpread))
	return plain.isRunning && plain.created.Before(task.finished) && endedWithTask
}

// lifetimeOf returns the zero value for a container that no longer exists.
func (pw *PlainWriters) lifetimeOf(ctx context.Context, c *client.Client, id string) (lifetime, error) {
	in, err := pw.copies.inspectDuringCopy(ctx, c, id)
	if errdefs.IsNotFound(err) {
		return lifetime{}, nil
	}
	if err != nil || in.State == nil {
		return lifetime{}, err
	}
	parse := func(text string) time.Time {
		at, _ := time.Parse(time.RFC3339Nano, text) // An invalid time means that the event has not happened.
		return at
	}
	return lifetime{parse(in.Created), parse(in.State.StartedAt), parse(in.State.FinishedAt), in.State.Running}, nil
}

// isCompanion reports whether a plain container is a companion for the data of a task's mount, and records a new one.
func (pw *PlainWriters) isCompanion(
	ctx context.Context, c *client.Client, s *writerSurvey, other container.Summary, m container.MountPoint,
) (bool, error) {
	if s.isUnderCompose(other) {
		return false, nil
	}
	entry := companion{ContainerID: other.ID, Source: s.locate(m).Source, Service: s.own.Labels[labelServiceName], Target: m.Destination}
	if pw.companions.has(pw.stateDir, entry) {
		return true, nil
	}
	plain, err := pw.lifetimeOf(ctx, c, other.ID)
	if err != nil {
		return false, err
	}
	for _, t := range s.writersOf(m, s.tasks) {
		hasSameTarget := slices.ContainsFunc(t.Mounts, func(o container.MountPoint) bool { return o.Destination == entry.Target })
		if t.Labels[labelServiceName] != entry.Service && !hasSameTarget {
			continue
		}
		earlier, err := pw.lifetimeOf(ctx, c, t.ID)
		if err != nil {
			return false, err
		}
		if ranBeside(plain, earlier) {
			if err := pw.companions.add(pw.stateDir, entry, s.plain); err != nil {
				pw.log.Warn("cannot save the containers that accompany tasks", zap.Error(err))
			}
			return true, nil
		}
	}
	return false, nil
}

// recordCompanionsOf records the companions of a task's container that is about to be removed.
func (pw *PlainWriters) recordCompanionsOf(ctx context.Context, c *client.Client, in *container.InspectResponse) {
	isData := func(m mount.Mount) bool {
		isGenerated := m.Target == hostsFilePath || m.Target == resolvConf
		return !m.ReadOnly && m.Source != "" && (m.Type == mount.TypeVolume || api.MayHoldData(m.Source) && !isGenerated)
	}
	if in.ContainerJSONBase == nil || in.HostConfig == nil || !slices.ContainsFunc(requestedMounts(in.HostConfig), isData) {
		return
	}
	s, err := pw.surveyWriters(ctx, c, in.ID)
	for _, m := range s.own.Mounts {
		for _, other := range s.writersOf(m, s.plain) {
			if err == nil {
				_, err = pw.isCompanion(ctx, c, s, other, m)
			}
		}
	}
	if err != nil && ctx.Err() == nil {
		pw.log.Warn("cannot find the containers that accompany a task", zap.String("container", in.ID), zap.Error(err))
	}
}

func (cs *companions) has(dir string, entry companion) bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if !cs.loaded && dir != "" {
		if data, err := os.ReadFile(filepath.Join(dir, companionsFile)); err == nil {
			_ = json.Unmarshal(data, &cs.known) // Without the file, a task waits and names the container.
		}
	}
	cs.loaded = true
	return slices.ContainsFunc(cs.known, entry.matches)
}

// add records a companion, and forgets those that are not among the existing containers.
func (cs *companions) add(dir string, entry companion, existing []container.Summary) error {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.known = slices.DeleteFunc(cs.known, func(k companion) bool {
		return k == entry || !slices.ContainsFunc(existing, func(c container.Summary) bool { return c.ID == k.ContainerID })
	})
	cs.known = append(cs.known, entry)
	data, err := json.Marshal(cs.known)
	if err != nil || dir == "" {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, companionsFile), data, 0o600)
}
