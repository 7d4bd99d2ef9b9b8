package engine

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/volume"
	"github.com/docker/go-connections/nat"
)

func onVirtualClock(t *testing.T, test func(t *testing.T, h *testHost)) {
	synctest.Test(t, func(t *testing.T) { test(t, newPipeHost(t)) })
}

func TestRefusals(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		source := filepath.Join(t.TempDir(), "lease")
		bind := container.HostConfig{Mounts: []mount.Mount{{Type: mount.TypeBind, Source: source, Target: "/lease"}}}
		_, err := h.tryCreate("web", "", bind)
		h.wantError(err, errdefs.ErrInvalidArgument, "bind source path does not exist")
		h.must(os.WriteFile(source, nil, 0o600))
		id, err := h.tryCreate("web", "", bind)
		h.must(err)
		_, err = h.tryCreate("web", "", bind)
		h.wantError(err, errdefs.ErrConflict, `The container name "/web" is already in use by container "`+id)
		h.must(os.Remove(source))
		h.wantError(h.tryStart(id), errdefs.ErrInvalidArgument, "bind source path does not exist")

		port := container.HostConfig{PortBindings: nat.PortMap{"80/tcp": {{HostPort: "8080"}}}}
		first := h.run("", port)
		second, err := h.tryCreate("", "", port)
		h.must(err)
		h.wantError(h.tryStart(second), errdefs.ErrInternal, "Bind for 0.0.0.0:8080 failed: port is already allocated")
		h.wantError(h.client.ContainerRemove(t.Context(), first, container.RemoveOptions{}), errdefs.ErrConflict, "container is running")
		h.must(h.client.ContainerRemove(t.Context(), first, container.RemoveOptions{Force: true}))
		h.must(h.tryStart(second))
		h.must(h.tryStart(second)) // The answer is 304, which is no error.
		if started := h.observed(Started); len(started) != 2 {
			t.Errorf("%d starts were observed, want 2", len(started))
		}
	})
}

func TestGapsAreReported(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		_, err := h.client.SwarmInspect(t.Context())
		h.wantError(err, errdefs.ErrNotImplemented, "GET /swarm")
		_, err = h.client.ContainerList(t.Context(), container.ListOptions{Filters: filters.NewArgs(filters.Arg("before", "web"))})
		h.wantError(err, errdefs.ErrNotImplemented, `the filter "before"`)
		_, err = h.tryCreate("", "redy=1s", container.HostConfig{})
		h.wantError(err, errdefs.ErrNotImplemented, `field "redy=1s"`)
		if gaps := h.observed(Unsupported); len(gaps) != 3 {
			t.Errorf("the reported gaps are %v, want 3", gaps)
		}
	})
}

func TestNothingIsWrittenOutsideTheSandbox(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		outside := t.TempDir()
		h.run("kind=db", container.HostConfig{Binds: []string{outside + ":/data"}})
		id, err := h.tryCreate("", "", container.HostConfig{Binds: []string{outside + "/new:/data"}})
		h.must(err)
		h.wantError(h.tryStart(id), errdefs.ErrNotImplemented, "outside of")
		time.Sleep(5 * time.Second)
		if entries, err := os.ReadDir(outside); err != nil || len(entries) > 0 || len(h.observed(Unsupported)) != 2 {
			t.Errorf("the directory has %v (%v), and the reported gaps are %v", entries, err, h.observed(Unsupported))
		}
	})
}

func TestSlowApplicationIsKilledAfterTheGracePeriod(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		id := h.run("stop=1h", container.HostConfig{})
		began := time.Now()
		h.must(h.client.ContainerStop(t.Context(), id, container.StopOptions{}))
		if took, code := time.Since(began).Truncate(time.Second), h.state(id).ExitCode; took != 10*time.Second || code != 137 {
			t.Errorf("the container exited with %d after %s, want 137 after 10s", code, took)
		}
	})
}

func TestAutoRemoveTakesAnonymousVolumes(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		h.images.add(Image{Tags: []string{testImage}, Volumes: []string{"/data", "/cache"}})
		host := withVolume("named")
		host.AutoRemove = true
		id := h.run("kind=job,exit=3", host)
		results, failed := h.client.ContainerWait(t.Context(), id, container.WaitConditionRemoved)
		select {
		case err := <-failed:
			t.Fatal(err)
		case result := <-results:
			if result.StatusCode != 3 {
				t.Errorf("the exit code is %d, want 3", result.StatusCode)
			}
		}
		list, err := h.client.VolumeList(t.Context(), volume.ListOptions{})
		h.must(err)
		if created := h.observed(VolumeCreated); len(created) != 2 || len(list.Volumes) != 1 || list.Volumes[0].Name != "named" {
			t.Errorf("of %d volumes, %v are left, want only the named one of 2", len(created), list.Volumes)
		}
	})
}

func TestPruneSkipsUsedVolumesAndVolumesWithOptions(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		h.run("", withVolume("used"))
		for _, options := range []volume.CreateOptions{{Name: "plain"}, {Name: "guarded", DriverOpts: map[string]string{"size": "0"}}} {
			_, err := h.client.VolumeCreate(t.Context(), options)
			h.must(err)
		}
		report, err := h.client.VolumesPrune(t.Context(), filters.NewArgs())
		if err != nil || len(report.VolumesDeleted) > 0 {
			t.Errorf("without the filter all, %v were pruned: %v", report.VolumesDeleted, err)
		}
		report, err = h.client.VolumesPrune(t.Context(), filters.NewArgs(filters.Arg("all", "true")))
		if err != nil || !slices.Equal(report.VolumesDeleted, []string{"plain"}) {
			t.Errorf("%v were pruned, want only plain: %v", report.VolumesDeleted, err)
		}
		if _, err := os.Stat(h.VolumePath("plain")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the directory of the pruned volume: %v", err)
		}
	})
}

func TestStoppedContainerDoesNotAcceptARecreatedNetwork(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		_, err := h.client.NetworkCreate(t.Context(), "back", network.CreateOptions{})
		h.must(err)
		id := h.run("", container.HostConfig{})
		h.must(h.client.NetworkConnect(t.Context(), "back", id, nil))
		if ips := h.Containers()[0].IPs; len(ips) != 2 || ips[1].String() != "172.18.0.2" {
			t.Errorf("the IP addresses are %v", ips)
		}
		h.wantError(h.client.NetworkRemove(t.Context(), "back"), errdefs.ErrPermissionDenied, "has active endpoints")
		h.Exit(id, 0)
		h.must(h.client.NetworkRemove(t.Context(), "back"))
		_, err = h.client.NetworkCreate(t.Context(), "back", network.CreateOptions{})
		h.must(err)
		h.wantError(h.tryStart(id), errdefs.ErrNotFound, "failed to set up container networking")
	})
}

func TestHealthChecks(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		check := &container.HealthConfig{Test: []string{"CMD", "check"}, Interval: time.Second, StartPeriod: 10 * time.Second, StartInterval: time.Second}
		h.images.add(Image{Tags: []string{testImage}, Healthcheck: check})
		slow, deaf := h.run("ready=7s", container.HostConfig{}), h.run("kind=deaf", container.HostConfig{})
		for _, want := range [][2]string{{"starting", "starting"}, {"healthy", "starting"}, {"healthy", "unhealthy"}} {
			time.Sleep(5 * time.Second)
			if got := [2]string{h.state(slow).Health.Status, h.state(deaf).Health.Status}; got != want {
				t.Errorf("the health of the slow and the deaf container is %v, want %v", got, want)
			}
		}
	})
}

func TestDatabaseKeepsTheDirectoryThatItMounted(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		id := h.run("kind=db", withVolume("data"))
		time.Sleep(5 * time.Second)
		h.must(h.client.ContainerPause(t.Context(), id))
		beforePause := len(h.observed(Wrote))
		time.Sleep(5 * time.Second)
		if now := len(h.observed(Wrote)); beforePause < 3 || now != beforePause {
			t.Errorf("%d records were written before the pause, and %d at its end", beforePause, now)
		}
		moved := h.VolumePath("data") + ".moved"
		h.must(os.Rename(h.VolumePath("data"), moved))
		h.must(h.client.ContainerUnpause(t.Context(), id))
		time.Sleep(5 * time.Second)
		h.Exit(id, 1)

		var confirmed []string
		for _, event := range h.observed(Wrote) {
			confirmed = append(confirmed, event.Record)
		}
		if stored, err := ReadRecords(moved); err != nil || len(stored) <= beforePause || !slices.Equal(stored, confirmed) {
			t.Errorf("the renamed directory has %v (%v), want %v", stored, err, confirmed)
		}
		h.must(os.Rename(moved, h.VolumePath("data")))
		h.must(h.tryStart(id))
		if opened := h.observed(Opened); len(opened) != 2 || len(opened[0].Records) > 0 || !slices.Equal(opened[1].Records, confirmed) {
			t.Errorf("the two starts found %v", opened)
		}
	})
}

func TestHangingEngineCompletesRequestsLater(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		h.run("kind=job,run=2s", container.HostConfig{})
		id, err := h.tryCreate("", "", container.HostConfig{})
		h.must(err)
		h.Hang()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		h.wantError(h.client.ContainerStart(ctx, id, container.StartOptions{}), context.DeadlineExceeded, "")
		if all := h.Containers(); all[0].Running || all[1].Running {
			t.Errorf("the job should have exited, and the other container should not have started: %+v", all)
		}
		h.Unhang()
		time.Sleep(time.Second)
		if !h.state(id).Running {
			t.Error("the request of the client that left was not carried out")
		}
	})
}

func TestEventStreamReportsThePastAndTheShutdown(t *testing.T) {
	onVirtualClock(t, func(t *testing.T, h *testHost) {
		h.run("kind=job", container.HostConfig{})
		time.Sleep(5 * time.Second)
		since := strconv.FormatInt(time.Now().Unix(), 10)
		h.run("", container.HostConfig{})
		messages, failed := h.client.Events(t.Context(), events.ListOptions{Since: since, Filters: filters.NewArgs(filters.Arg("type", "container"))})
		go h.Shutdown()
		var got []events.Action
		for open := true; open; {
			select {
			case m := <-messages:
				got = append(got, m.Action)
			case <-failed:
				open = false
			}
		}
		if want := []events.Action{"create", "start", "kill", "die", "stop"}; !slices.Equal(got, want) {
			t.Errorf("the events are %v, want %v", got, want)
		}
		if _, err := h.client.Ping(t.Context()); err == nil {
			t.Error("the engine answers after its shutdown")
		}
	})
}
