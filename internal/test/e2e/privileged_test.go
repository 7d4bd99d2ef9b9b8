package e2e

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestPrivileged checks that services get no more access to a host than in Swarm, unless an administrator
// allows it. The audit log must record who allowed the access and which requests were refused.
func TestPrivileged(t *testing.T) {
	t.Parallel()
	h, _ := node(t)
	says := []string{"is not allowed in this swarm", "shoal swarm update --allow-privileged"}
	for _, label := range []string{"shoal.privileged=true", "shoal.devices=/dev/null:/dev/nothing", "shoal.gpus=all"} {
		for _, ask := range []func(...string) testbed.Result{h.Shoal, h.Docker} {
			refused(t, ask("service", "create", "-d", "--no-resolve-image", "--label", label, testbed.WebV1), says...)
		}
	}
	create(t, h, "--name", "plain", testbed.WebV1)
	refused(t, h.Shoal("exec", "--privileged", "plain", "true"), says...)
	refused(t, h.Shoal("service", "update", "--no-resolve-image", "--label-add", "shoal.privileged=true", "plain"), says...)

	testbed.Must(t, h.Shoal("swarm", "update", "--allow-privileged"))
	testbed.Must(t, h.Shoal("service", "create", "-d", "--no-resolve-image", "--name", "mighty", "--label", "shoal.privileged=true", testbed.WebV1))
	create(t, h, "--name", "device", "--label", "shoal.devices=/dev/null:/dev/nothing:rw", testbed.WebV1)
	// The container cannot start if this machine itself lacks privileges, but
	// it must be created as privileged.
	testbed.Eventually(t, patience, func() error {
		made := containers(t, h, "com.docker.swarm.service.name=mighty")
		if len(made) == 0 {
			return errNotYet
		}
		if !inspect(t, h, made[0]).HostConfig.Privileged {
			t.Error("the container is not privileged")
		}
		return nil
	})
	contains(t, testbed.Must(t, h.Shoal("exec", "device", "ls", "-l", "/dev/nothing")), "1,   3")
	before := ids(t, h, "device")
	update(t, h, "--label-add", "shoal.devices=/dev/null:/dev/void", "device")
	for id := range ids(t, h, "device") {
		if _, same := before[id]; same {
			t.Error("another device made no new task")
		}
	}
	// An engine without GPU support must report an error. Docker 29 and later use a different error text.
	testbed.Must(t, h.Shoal("service", "create", "-d", "--no-resolve-image", "--restart-condition", "none", "--name", "gpu", "--label", "shoal.gpus=all", testbed.WebV1))
	testbed.Eventually(t, patience, func() error {
		for _, line := range history(t, h, "gpu", "{{.CurrentState}} {{.Error}}") {
			if missing(line, "could not select device driver") == "" || missing(line, "no known GPU vendor found") == "" {
				return nil
			}
		}
		return errNotYet
	})
	testbed.Must(t, h.Shoal("swarm", "update", "--allow-privileged=false"))
	refused(t, h.Shoal("service", "create", "-d", "--no-resolve-image", "--label", "shoal.privileged=true", testbed.WebV1), says...)
	// the service keeps the privileges that it already has
	testbed.Must(t, h.Shoal("service", "update", "-d", "--no-resolve-image", "--replicas", "2", "mighty"))

	testbed.Must(t, h.Docker("run", "--rm", "--name", "alone", testbed.WebV1, "true"))
	testbed.Eventually(t, patience, func() error { // audit entries that are not part of a store transaction appear a second later
		log := testbed.Must(t, h.Shoal("audit"))
		for _, line := range []string{
			"create service  +refused: label shoal.privileged is not allowed in this swarm",
			"update service plain  +refused: label shoal.privileged is not allowed in this swarm",
			"update swarm default  +label shoal.allow-privileged: true",
			"create service mighty  +image: " + regexp.QuoteMeta(testbed.WebV1) + ", mode: replicated, replicas: 1, label shoal.privileged: true",
			"update service mighty  +replicas: 1 → 2",
			"create container alone",
		} {
			if !regexp.MustCompile(line).MatchString(log) {
				return fmt.Errorf("no %q in the audit log:\n%s", line, log)
			}
		}
		return nil
	})
	contains(t, testbed.Must(t, h.Shoal("audit", "--verify")), "are intact")
}
