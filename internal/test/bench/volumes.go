package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// copyTime is the timeout for replicating or moving a volume.
const copyTime = 20 * time.Minute

// volumes benchmarks replicating and moving volumes between two hosts.
func volumes(ctx context.Context, l *lab) error {
	return withMany(ctx, l, 1, 1, func(m *many) error {
		for _, part := range []experiment{{"large", m.largeFile}, {"small", m.smallFiles}, {"limit", m.limitedMove}, {"postgres", m.postgres}} {
			if !slices.Contains(l.volumeParts, part.name) {
				continue
			}
			if err := part.run(ctx, l); err != nil {
				return fmt.Errorf("%s: %w", part.name, err)
			}
			fmt.Printf("load average %s\n", loadAverage())
		}
		return nil
	})
}

// volume is a volume with a home node (primary) in a cluster of two hosts. A service with the same name mounts it.
type volume struct {
	*many
	name string
}

// newVolume creates a volume on the first host, and its service from the given flags and image.
func (m *many) newVolume(ctx context.Context, name, target string, service ...string) (volume, error) {
	v, h := volume{m, name}, m.hosts[0]
	mount := fmt.Sprintf("type=volume,source=%s,target=%s,volume-label=%s=true", name, target, api.HomeLabel)
	create := []string{"service", "create", "--quiet", "--no-resolve-image", "--name", name, "--mount", mount}
	// The host that already has data for the volume becomes its home node. A placement constraint cannot be
	// used for this, because it would forbid moving the volume.
	if err := h.EngineDocker("volume", "create", name).Err(); err != nil {
		return v, err
	}
	if err := os.Mkdir(filepath.Join(v.dir(h), "files"), 0o755); err != nil {
		return v, err
	}
	if err := h.Shoal(slices.Concat(create, service)...).Err(); err != nil {
		return v, err
	}
	s, err := v.status(ctx)
	if err == nil && s.Node != h.Name {
		err = fmt.Errorf("the home of volume %s is %q, not %s", name, s.Node, h.Name)
	}
	return v, err
}

// remove removes the service and its volume to free disk space for the next measurement.
func (v volume) remove(ctx context.Context) error {
	if err := v.hosts[0].Shoal("service", "rm", v.name).Err(); err != nil {
		return err
	}
	purge := func() error { return v.hosts[0].Shoal("volume", "rm", "--force", "--purge", v.name).Err() }
	if err := testbed.Poll(ctx, convergence, purge); err != nil {
		return err
	}
	return testbed.Poll(ctx, copyTime, func() error {
		return errors.Join(gone(v.dir(v.hosts[0])), gone(v.dir(v.hosts[1])), gone(v.copyDir(v.hosts[0])), gone(v.copyDir(v.hosts[1])))
	})
}

func gone(dir string) error {
	if entries, _ := os.ReadDir(dir); len(entries) > 0 { // A missing directory counts as empty.
		return fmt.Errorf("%s still has files", dir)
	}
	return nil
}

// path returns the volume's data directory as seen inside a test host. dir and copyDir return the directories
// of a test host's volume data and volume replica as seen from the machine that runs the benchmark.
func (v volume) path() string                   { return "/var/lib/docker/volumes/" + v.name + "/_data" }
func (v volume) dir(h *testbed.Host) string     { return filepath.Join(h.Dir(), v.path()) }
func (v volume) copyDir(h *testbed.Host) string { return volume{name: "shoal-copy." + v.name}.dir(h) }

func (v volume) status(ctx context.Context) (s api.VolumeStatus, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://shoal/shoal/volumes/"+v.name, nil)
	if err != nil {
		return s, err
	}
	resp, err := v.apis[v.hosts[0]].HTTPClient().Do(req)
	if err != nil {
		return s, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return s, errors.Join(err, fmt.Errorf("inspect volume %s: %s", v.name, body))
	}
	return s, json.Unmarshal(body, &s)
}

// await polls the volume's status until done returns true. It notices the change at most 10 ms or 1% of the
// elapsed time late. A failed replication is an error, because the delay until the retry would distort the
// result.
func (v volume) await(ctx context.Context, done func(api.VolumeStatus) bool) (api.VolumeStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, copyTime)
	defer cancel()
	for begin := time.Now(); ; {
		s, err := v.status(ctx)
		for _, c := range s.Copies {
			if c.Problem != "" {
				err = fmt.Errorf("copy volume %s: %s", v.name, c.Problem)
			}
		}
		if err != nil || done(s) {
			return s, err
		}
		if err := pause(ctx, max(10*time.Millisecond, time.Since(begin)/100)); err != nil {
			return s, fmt.Errorf("volume %s is %s (%s): %w", v.name, s.State, s.Problem, err)
		}
	}
}

func (v volume) label(label, value string) error {
	return v.hosts[0].Shoal("volume", "update", "--label-add", label+"="+value, v.name).Err()
}

// copied waits until the volume replica on the other host has data that the home node had after the given
// time. All test hosts share the same clock.
func (v volume) copied(ctx context.Context, after time.Time) error {
	_, err := v.await(ctx, func(s api.VolumeStatus) bool { return len(s.Copies) == 1 && s.Copies[0].At.After(after) })
	return err
}

// firstCopy creates a replica of the volume. The replica is not refreshed until nextCopy is called.
func (v volume) firstCopy(ctx context.Context) error {
	begin := time.Now()
	err := v.hosts[0].Shoal("volume", "update", "--label-add", api.CopiesLabel+"=2", "--label-add", api.CopyEveryLabel+"=24h", v.name).Err()
	if err != nil {
		return err
	}
	return v.copied(ctx, begin)
}

// shortestPeriod is the shortest replication interval. nextCopy starts a replication immediately only if the
// previous replication is at least that old.
const shortestPeriod = time.Second

// nextCopy refreshes the volume replica once, and returns the time at which the refresh finished.
func (v volume) nextCopy(ctx context.Context) (time.Time, error) {
	begin := time.Now()
	err := v.label(api.CopyEveryLabel, shortestPeriod.String())
	if err == nil {
		err = v.copied(ctx, begin)
	}
	end := time.Now()
	return end, errors.Join(err, v.label(api.CopyEveryLabel, "24h"))
}

// dropCopy removes the volume replica and waits until its files are deleted.
func (v volume) dropCopy(ctx context.Context) error {
	if err := v.label(api.CopiesLabel, "1"); err != nil {
		return err
	}
	return v.alone(ctx)
}

// alone waits until only the volume's home node has the data.
func (v volume) alone(ctx context.Context) error {
	s, err := v.await(ctx, func(s api.VolumeStatus) bool { return len(s.Copies) == 0 })
	if err != nil {
		return err
	}
	other := v.other(s)
	return testbed.Poll(ctx, copyTime, func() error { return errors.Join(gone(v.dir(other)), gone(v.copyDir(other))) })
}

// other returns the host that is not the volume's home node.
func (v volume) other(s api.VolumeStatus) *testbed.Host {
	if s.Node == v.hosts[0].Name {
		return v.hosts[1]
	}
	return v.hosts[0]
}

// move moves the volume to the given host and waits until the service's task runs on that host.
func (v volume) move(ctx context.Context, to *testbed.Host, flags ...string) error {
	if err := v.hosts[0].Shoal(slices.Concat([]string{"volume", "move", "--detach"}, flags, []string{v.name, to.Name})...).Err(); err != nil {
		return err
	}
	s, err := v.await(ctx, func(s api.VolumeStatus) bool { return s.Operation == nil && !s.Starting })
	if err == nil && s.Node != to.Name {
		err = fmt.Errorf("volume %s did not move: %+v", v.name, s.Outcome)
	}
	return err
}
