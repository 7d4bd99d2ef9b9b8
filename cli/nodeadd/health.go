package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

const (
	// healthTimeout is how long a node may take to become Ready.
	healthTimeout = 2 * time.Minute
	// checkTimeout is how long a failed check is repeated, because a daemon or an engine may have just started.
	checkTimeout = 30 * time.Second
)

// waitFor repeats a check until it passes. After the timeout, it returns the check's last error.
func waitFor(ctx context.Context, timeout time.Duration, check func() error) error {
	deadline := time.Now().Add(timeout)
	for {
		err := check()
		if err == nil || errors.Is(err, errDisconnected) || time.Now().After(deadline) || !notify.Sleep(ctx, time.Second) {
			return err
		}
	}
}

func (o *operation) waitUntilReady(ctx context.Context, h *host) error {
	return waitFor(ctx, healthTimeout, func() error {
		nodes, err := o.cluster.listNodes(ctx)
		if err != nil {
			return err
		}
		return checkNode(nodes, h.nodeID)
	})
}

// diagnose runs the checks of "shoal doctor" on the host, and returns the problems among the findings as an error.
func (h *host) diagnose(ctx context.Context, isProblem func(doctor.Finding) bool) error {
	findings, err := h.api().Diagnose(ctx)
	if err != nil {
		return err
	}
	var problems []string
	for _, f := range findings {
		if isProblem(f) {
			problems = append(problems, fmt.Sprintf("%s: %s; %s", f.Subject, f.Text, f.Todo))
		}
	}
	if len(problems) > 0 {
		return errors.New(strings.Join(problems, "\n    "))
	}
	return nil
}

// checkMachine has the daemon try the engine and the kernel's features, before the host joins and gets tasks.
func (h *host) checkMachine(ctx context.Context) error {
	return waitFor(ctx, checkTimeout, func() error {
		return h.diagnose(ctx, func(f doctor.Finding) bool {
			return f.Level == doctor.Fail && (f.Check == doctor.CheckKernel || f.Check == doctor.CheckEngine)
		})
	})
}

// verify checks that a node is Ready, and that the ports between it and the other nodes are open. A node behind a
// firewall that blocks UDP is Ready, but its tasks are unreachable.
func (o *operation) verify(ctx context.Context, h *host) error {
	err := waitFor(ctx, checkTimeout, func() error {
		nodes, err := o.cluster.listNodes(ctx)
		if err != nil {
			return err
		}
		if err := checkNode(nodes, h.nodeID); err != nil {
			return err
		}
		return h.diagnose(ctx, func(f doctor.Finding) bool { return isNetworkFailure(f, nodes) })
	})
	if err != nil {
		return fmt.Errorf("the node is in the cluster, but does not work: %w", err)
	}
	return nil
}

// isNetworkFailure reports whether a finding is a failure of the network, other than one about a node that is down.
func isNetworkFailure(f doctor.Finding, nodes []swarm.Node) bool {
	if f.Level != doctor.Fail || f.Check != doctor.CheckReach && f.Check != doctor.CheckPaths {
		return false
	}
	return !slices.ContainsFunc(nodes, func(n swarm.Node) bool {
		return n.Status.State != swarm.NodeStateReady && slices.Contains(strings.Fields(f.Subject), n.Description.Hostname)
	})
}
