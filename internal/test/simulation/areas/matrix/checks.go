package matrix

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
)

// answerLimit is the time in which a running app must answer on all nodes, and write its next record.
const answerLimit = 3 * time.Second

// expectServing requires that a stack serves one release with all its data now, as it must after a command has reported
// success. An app that sleeps is woken by a request, and put to sleep again, so that each operation finds it asleep.
func (t *trial) expectServing(s stack, version release) {
	sleeps := t.project.sleeps && !s.isIsolated
	if sleeps {
		t.awaitAnswer(s, version)
	}
	began := time.Now()
	t.await(0, func() error { return t.checkContainers(s, version) })
	t.await(answerLimit, func() error { return errors.Join(t.checkRoute(s), t.checkWriting(s, began)) })
	t.await(0, func() error { return t.checkData(s) })
	if sleeps {
		t.administer("service", "scale", s.service("app")+"=0")
		t.await(waitLimit, func() error { return t.checkStopped(s.service("app")) })
	}
}

// expectRecovery is like expectServing, but gives the cluster time, because no command has promised that the app runs.
func (t *trial) expectRecovery() {
	t.awaitAnswer(production, t.deployed)
	t.expectServing(production, t.deployed)
}

func (t *trial) awaitAnswer(s stack, version release) {
	t.await(waitLimit, func() error { return errors.Join(t.checkContainers(s, version), t.checkRoute(s)) })
}

// checkContainers requires the right number of containers, all of one release.
func (t *trial) checkContainers(s stack, version release) error {
	for _, key := range t.project.writers {
		running := t.Running(s.service(key))
		for _, c := range running {
			if got := c.Labels[releaseLabel]; got != version.name {
				return fmt.Errorf("%s runs release %s instead of %s", s.service(key), got, version.name)
			}
		}
		if len(running) == 0 {
			return fmt.Errorf("%s does not run", s.service(key))
		}
	}
	apps := t.Running(s.service("app"))
	if len(apps) > t.project.replicas || len(apps) < t.project.replicas && !t.project.sleeps {
		return fmt.Errorf("%s has %d containers instead of %d", s.service("app"), len(apps), t.project.replicas)
	}
	for _, c := range apps {
		for _, check := range t.project.checks {
			if err := check(t, s, c); err != nil {
				return fmt.Errorf("container %s: %w", c.Name, err)
			}
		}
	}
	return nil
}

// checkRoute sends a request to each host. The app must answer, unless it is isolated.
func (t *trial) checkRoute(s stack) error {
	service, exists := t.State().Services.One(store.ByName, s.service("app"))
	if !exists {
		return fmt.Errorf("%s does not exist", s.service("app"))
	}
	for _, h := range t.Hosts() {
		if !h.IsOn() {
			continue
		}
		status := h.Mesh.Request(service.ID).Status
		if s.isIsolated && status == http.StatusOK {
			return fmt.Errorf("the isolated copy %s answers requests to %s", s.name, h.Name)
		}
		if !s.isIsolated && status != http.StatusOK {
			return fmt.Errorf("%s does not answer requests to %s: status %d", s.name, h.Name, status)
		}
	}
	return nil
}

// checkWriting requires that each container of the app listens, and has written to each of its mounts since a time.
func (t *trial) checkWriting(s stack, since time.Time) error {
	for _, c := range t.Running(s.service("app")) {
		if !c.Serving {
			return fmt.Errorf("container %s accepts no connections", c.Name)
		}
		for _, target := range t.project.data {
			if !t.ledger.hasWritten(c.Container, target, since) {
				return fmt.Errorf("container %s does not write to %s", c.Name, target)
			}
		}
	}
	return nil
}

// checkData compares the files that the containers see with the ledger.
func (t *trial) checkData(s stack) error {
	for _, key := range t.project.writers {
		for _, c := range t.Running(s.service(key)) {
			found, err := c.Host.Engine.MountedRecords(c.ID)
			for target, records := range found {
				err = errors.Join(err, t.ledger.compare(dataSetOf(c.Container, target), records))
			}
			if err != nil {
				return fmt.Errorf("container %s on %s: %w", c.Name, c.Host.Name, err)
			}
		}
	}
	return nil
}

// checkStopped requires that no container runs for a service whose name has a prefix.
func (t *trial) checkStopped(prefix string) error {
	for _, c := range t.Running("") {
		if strings.HasPrefix(c.Labels[play.ServiceLabel], prefix) {
			return fmt.Errorf("container %s still runs on %s", c.Name, c.Host.Name)
		}
	}
	return nil
}

// checkOneOff requires that a one-off command has run with the app's release and its shared data.
func (t *trial) checkOneOff(code int) error {
	c, hasRun := t.ledger.findJob(t.deployed.name, code)
	if !hasRun {
		return errors.New("no container has run the one-off command")
	}
	for _, target := range t.project.data {
		if strings.HasPrefix(target, privateDir) {
			continue
		}
		dir, err := hostPathOf(c, target)
		if err != nil {
			return err
		}
		records, err := engine.ReadRecords(dir)
		if err := errors.Join(err, t.ledger.compare(dataSetOf(c.Container, target), records)); err != nil {
			return fmt.Errorf("the one-off command on %s: %w", c.Host.Name, err)
		}
	}
	return nil
}

func checkMigrated(t *trial, _ stack, c play.Container) error {
	migration, hasRun := t.ledger.findJob(c.Labels[releaseLabel], 0)
	if !hasRun || migration.Started.After(c.Started) {
		return errors.New("it has started before the migration of its release")
	}
	return nil
}

func checkSidecar(t *trial, s stack, c play.Container) error {
	isBeside := func(sidecar play.Container) bool { return sidecar.Host == c.Host && sidecar.NetworkPID == c.PID }
	if !slices.ContainsFunc(t.Running(s.service("sidecar")), isBeside) {
		return errors.New("no sidecar runs in its network")
	}
	return nil
}

// checkPassword requires that the app has the password with which its data was created.
func checkPassword(t *trial, s stack, c play.Container) error {
	i := slices.IndexFunc(c.Env, func(entry string) bool { return strings.HasPrefix(entry, "PASSWORD=") })
	if i < 0 || c.Env[i] == "PASSWORD=" {
		return errors.New("it has no password")
	}
	if s.isIsolated {
		s = production
	}
	if first, isKnown := t.passwords[s.name]; isKnown && first != c.Env[i] {
		return errors.New("its password is not the password of its data")
	}
	t.passwords[s.name] = c.Env[i]
	return nil
}

func checkReleaseFile(c play.Container, target string) error {
	file, err := hostPathOf(c, target)
	if err != nil {
		return err
	}
	content, err := os.ReadFile(file)
	if err == nil && string(content) != c.Labels[releaseLabel] {
		return fmt.Errorf("%s has the content %q in release %s", target, content, c.Labels[releaseLabel])
	}
	return err
}

// hostPathOf returns where a mounted path of a container is on this machine.
func hostPathOf(c play.Container, target string) (string, error) {
	for _, m := range c.Mounts {
		if rest, isBelow := strings.CutPrefix(target+"/", m.Target+"/"); isBelow {
			return filepath.Join(c.Host.Engine.HostPath(m.Source), rest), nil
		}
	}
	return "", fmt.Errorf("container %s has no mount at %s", c.Name, target)
}
