package swarmimport

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// Each function in this file brings the old Docker Swarm cluster closer to a desired state, and does nothing
// if that state is already reached. This allows an interrupted migration to be repeated from the start.

const (
	// convergeTimeout is the timeout for services to start running on other nodes.
	convergeTimeout = 5 * time.Minute
	// roleChangeTimeout is the timeout for promoting or demoting a node.
	roleChangeTimeout = time.Minute
	// nodeReportTimeout is the timeout for nodes to report their state to a new leader.
	nodeReportTimeout = 30 * time.Second
)

// changeNode applies change to a node's current spec.
func changeNode(ctx context.Context, conn *client.Client, id string, change func(*swarm.NodeSpec)) error {
	return observe.Retry(func() error {
		n, _, err := conn.NodeInspectWithRaw(ctx, id)
		if err != nil {
			return err
		}
		change(&n.Spec)
		return conn.NodeUpdate(ctx, n.ID, n.Version, n.Spec)
	})
}

// changeServices applies change to all services of a cluster, and returns the names of the services that were
// updated.
func changeServices(ctx context.Context, conn *client.Client, change func(swarm.Service) (swarm.ServiceSpec, bool)) (names []string, err error) {
	return changeServicesWith(ctx, conn, change, func(next swarm.Service, options swarm.ServiceUpdateOptions) error {
		_, err := conn.ServiceUpdate(ctx, next.ID, next.Version, next.Spec, options)
		return err
	})
}

// changeServicesWith is like changeServices, but sends each change with update.
func changeServicesWith(
	ctx context.Context, conn *client.Client,
	change func(swarm.Service) (swarm.ServiceSpec, bool), update func(swarm.Service, swarm.ServiceUpdateOptions) error,
) (names []string, err error) {
	all, err := conn.ServiceList(ctx, swarm.ServiceListOptions{})
	if err != nil {
		return nil, err
	}
	for _, s := range all {
		if _, changes := change(s); !changes {
			continue
		}
		err := observe.Retry(func() error {
			now, _, err := conn.ServiceInspectWithRaw(ctx, s.ID, swarm.ServiceInspectOptions{})
			if err != nil {
				return err
			}
			spec, changes := change(now)
			if !changes {
				return nil
			}
			now.Spec = spec
			return update(now, swarm.ServiceUpdateOptions{RegistryAuthFrom: swarm.RegistryAuthFromSpec})
		})
		if err != nil {
			return names, fmt.Errorf("update service %s: %w", s.Spec.Name, err)
		}
		names = append(names, s.Spec.Name)
	}
	return names, nil
}

// unsettled returns the services of a cluster that do not have the desired number of running tasks. See
// unsettledServices.
func unsettled(ctx context.Context, conn *client.Client) (starting, nowhere []string, err error) {
	services, err := conn.ServiceList(ctx, swarm.ServiceListOptions{})
	if err != nil {
		return nil, nil, err
	}
	tasks, err := conn.TaskList(ctx, swarm.TaskListOptions{})
	starting, nowhere = unsettledServices(services, tasks)
	return starting, nowhere, err
}

// waitForServices waits until all services have the desired number of running tasks. It ignores services that were
// already broken, and services that cannot be scheduled on any node. It returns the names of the
// unschedulable services.
func waitForServices(ctx context.Context, conn *client.Client, broken []string) (nowhere []string, err error) {
	var waiting []string
	known := func(name string) bool { return slices.Contains(broken, name) }
	calm := 0 // Counts consecutive successful checks, because a service update needs a moment to create its tasks.
	err = pollUntil(ctx, convergeTimeout, "start all tasks", func(ctx context.Context) (bool, error) {
		starting, refused, err := unsettled(ctx, conn)
		if err != nil {
			return false, err
		}
		waiting, nowhere = slices.DeleteFunc(starting, known), slices.DeleteFunc(refused, known)
		if calm++; len(waiting) > 0 {
			calm = 0
		}
		return calm >= 5, nil
	})
	if err != nil && ctx.Err() == nil && len(waiting) > 0 {
		return nowhere, tooFewError{err, waiting}
	}
	return nowhere, err
}

// tooFewError names the services whose tasks did not start in time.
type tooFewError struct {
	error
	services []string
}

func (e tooFewError) Error() string {
	return fmt.Sprintf("%v: these services have too few running tasks: %s", e.error, strings.Join(e.services, ", "))
}

// pollUntil polls done until it returns true or the timeout expires.
func pollUntil(ctx context.Context, timeout time.Duration, what string, done func(ctx context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	poll := time.NewTicker(2 * command.PollEvery)
	defer poll.Stop()
	var last error
	for {
		ok, err := done(ctx)
		if ok {
			return nil
		}
		if err != nil && ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return errors.Join(fmt.Errorf("could not %s within %s", what, timeout), last)
			}
			return ctx.Err()
		case <-poll.C:
		}
	}
}

// evacuate moves all tasks from this node to the other nodes of the old cluster, and keeps at least one
// replica of each service running meanwhile.
func (s *importer) evacuate(ctx context.Context, old *oldSwarm, j *journal) error {
	self := old.info.Swarm.NodeID
	nodes, err := old.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	// Record the broken services only once. On a later run, the services being migrated would look broken too.
	if j.Broken == nil {
		starting, nowhere, err := unsettled(ctx, old.Client)
		if err != nil {
			return err
		}
		j.Broken = append(append([]string{}, starting...), nowhere...)
		if err := j.write(); err != nil {
			return err
		}
	}
	broken := j.Broken
	remain, all := remaining(nodes, self)
	exposed := map[string]bool{}
	resize := func() ([]string, error) {
		var came error
		names, err := changeServices(ctx, old.Client, func(now swarm.Service) (swarm.ServiceSpec, bool) {
			// A single-replica service with data must never get a second replica.
			if s := j.planned(now.Spec.Name); s != nil && s.Home != "" {
				if exposed[now.ID] && s.Home != j.Node.Name {
					came = fmt.Errorf("service %s has been rescheduled from %s to this node in the meantime", now.Spec.Name, s.Home)
				}
				return now.Spec, false
			}
			return shrink(now.Spec, remain, all, exposed[now.ID])
		})
		return names, errors.Join(err, came)
	}
	if remain > 0 { // If no node remains in the old cluster, the new cluster already has a replica of every service.
		if err := old.mark(ctx, swarm.NodeAvailabilityPause); err != nil {
			return err
		}
		if _, err := resize(); err != nil {
			return err
		}
		if _, err := waitForServices(ctx, old.Client, broken); err != nil {
			return err
		}
		if err := old.exposed(ctx, exposed); err != nil {
			return err
		}
		if len(exposed) > 0 {
			added, err := resize()
			if err != nil {
				return err
			}
			if len(added) > 0 {
				fmt.Fprintf(s.Out, "Starting another replica on the other nodes: %s\n", strings.Join(added, ", "))
			}
			if _, err := waitForServices(ctx, old.Client, broken); err != nil {
				return err
			}
		}
	}
	if err := s.stopAtHome(ctx, old, j); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "Draining %s in the old cluster\n", j.Node.Name)
	if err := old.mark(ctx, swarm.NodeAvailabilityDrain); err != nil {
		return err
	}
	err = pollUntil(ctx, convergeTimeout, "stop the tasks on "+j.Node.Name, func(ctx context.Context) (bool, error) {
		tasks, err := old.TaskList(ctx, swarm.TaskListOptions{})
		return err == nil && !hasActiveTasks(tasks, self), err
	})
	if err != nil || remain == 0 {
		return err
	}
	// The extra replicas are kept, because scaling down now could stop the replica that is serving.
	nowhere, err := waitForServices(ctx, old.Client, broken)
	if len(nowhere) > 0 {
		fmt.Fprintf(s.Out, "These services cannot be scheduled on any other node of the old cluster: %s\n", strings.Join(nowhere, ", "))
	}
	return err
}

// mark sets this node's availability in the old cluster, and labels the node as migrating.
func (o *oldSwarm) mark(ctx context.Context, availability swarm.NodeAvailability) error {
	return changeNode(ctx, o.Client, o.info.Swarm.NodeID, func(n *swarm.NodeSpec) {
		n.Availability = availability
		if n.Labels == nil {
			n.Labels = map[string]string{}
		}
		n.Labels[movedLabel] = "true"
	})
}

// exposed adds to the given set the IDs of the services that run only on this node.
func (o *oldSwarm) exposed(ctx context.Context, into map[string]bool) error {
	services, err := o.ServiceList(ctx, swarm.ServiceListOptions{})
	if err != nil {
		return err
	}
	tasks, err := o.TaskList(ctx, swarm.TaskListOptions{})
	for _, id := range exposedServices(services, tasks, o.info.Swarm.NodeID) {
		into[id] = true
	}
	return err
}

// stopAtHome stops the services whose data is on this node. Otherwise another node would start these services
// without their data.
func (s *importer) stopAtHome(ctx context.Context, old *oldSwarm, j *journal) error {
	names, err := changeServices(ctx, old.Client, func(now swarm.Service) (swarm.ServiceSpec, bool) {
		if !j.home(now.Spec.Name) || now.Spec.Labels[homeLabel] != "" {
			return now.Spec, false
		}
		return stopAtHome(now.Spec, j.Node.Name), true
	})
	if len(names) > 0 {
		fmt.Fprintf(s.Out, "These services are stopped until %s is running in the new cluster: %s\n", j.Node.Name, strings.Join(names, ", "))
	}
	return err
}

// noteManagers records the addresses of the old cluster's managers, which this node can contact if it has to
// return to the old cluster.
func (o *oldSwarm) noteManagers(ctx context.Context, j *journal) error {
	nodes, err := o.NodeList(ctx, swarm.NodeListOptions{})
	for _, n := range nodes {
		if n.ID != o.info.Swarm.NodeID && reachableManager(n) && !slices.Contains(j.Managers, n.ManagerStatus.Addr) {
			j.Managers = append(j.Managers, n.ManagerStatus.Addr)
		}
	}
	return err
}

// leaveOld removes this node from the old cluster. The old cluster keeps a manager for as long as it has nodes.
func (s *importer) leaveOld(ctx context.Context, old *oldSwarm, j *journal) error {
	self := old.info.Swarm.NodeID
	if len(j.Next) > 0 {
		j.Leaving = true
		if err := old.noteManagers(ctx, j); err != nil {
			return err
		}
		if err := j.write(); err != nil {
			return err
		}
		// Demote the node first, because a manager that leaves without being demoted would still count toward
		// the quorum.
		if err := changeNode(ctx, old.Client, self, func(n *swarm.NodeSpec) { n.Role = swarm.NodeRoleWorker }); err != nil {
			return fmt.Errorf("demote %s in the old cluster: %w", j.Node.Name, err)
		}
		err := pollUntil(ctx, roleChangeTimeout, "demote "+j.Node.Name+" in the old cluster", func(ctx context.Context) (bool, error) {
			info, err := old.Info(ctx)
			return err == nil && !info.Swarm.ControlAvailable && info.Swarm.LocalNodeState == swarm.LocalNodeStateActive, err
		})
		if err != nil {
			return err
		}
	}
	fmt.Fprintf(s.Out, "%s leaves the old cluster\n", j.Node.Name)
	return old.SwarmLeave(ctx, len(j.Next) == 0)
}
