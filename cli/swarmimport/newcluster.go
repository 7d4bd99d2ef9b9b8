package swarmimport

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/registry"
	"github.com/shoal-cluster/shoal/cluster/api"
	shoalclient "github.com/shoal-cluster/shoal/cluster/client"
	stackplanner "github.com/shoal-cluster/shoal/service/deploy/planner"
)

// fetchImages pulls the service images that this node does not have, before any migration step depends on them.
func (s *importer) fetchImages(ctx context.Context, old *oldSwarm, services []Service) error {
	done := map[string]bool{}
	for _, service := range services {
		name := service.Spec.TaskTemplate.ContainerSpec.Image
		if done[name] {
			continue
		}
		done[name] = true
		if _, err := old.ImageInspect(ctx, name); err == nil {
			continue
		} else if !errdefs.IsNotFound(err) {
			return err
		}
		fmt.Fprintf(s.Out, "Pulling %s\n", name)
		auth, err := registry.Auth(ctx, name)
		if err != nil {
			return err
		}
		if err := pullImage(ctx, old.Client, name, auth); err != nil {
			return fmt.Errorf("service %s needs image %s, which is not on this node: %w: "+
				"log in with \"docker login\", or load the image on this node", service.Spec.Name, name, err)
		}
	}
	return nil
}

func pullImage(ctx context.Context, conn *client.Client, name, auth string) error {
	stream, err := conn.ImagePull(ctx, name, image.PullOptions{RegistryAuth: auth})
	if err != nil {
		return err
	}
	defer stream.Close()
	for messages := json.NewDecoder(stream); ; {
		var m struct{ Error string }
		switch err := messages.Decode(&m); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case m.Error != "":
			return errors.New(m.Error)
		}
	}
}

// joinOrInitNew makes this node a member of the new cluster.
func (s *importer) joinOrInitNew(ctx context.Context, conn *client.Client, j *journal, f flags.Set) error {
	if j.Join != "" {
		if err := s.mayJoin(ctx, j); err != nil {
			return err
		}
		fmt.Fprintf(s.Out, "%s joins the new cluster\n", j.Node.Name)
		return conn.SwarmJoin(ctx, swarm.JoinRequest{
			ListenAddr: command.DefaultListenAddr, AdvertiseAddr: j.Node.Addr,
			RemoteAddrs: []string{j.Join}, JoinToken: j.JoinToken.Reveal(),
		})
	}
	fmt.Fprintf(s.Out, "%s creates the new cluster\n", j.Node.Name)
	_, err := shoalclient.PostDocker[string](ctx, s.Cluster(), "/swarm/init", initRequest(f, j))
	return err
}

// createObjects creates the networks, secrets, configs and services that the new cluster does not have yet.
func (s *importer) createObjects(ctx context.Context, conn *client.Client, j *journal) error {
	exists := func(err error) bool { return errdefs.IsConflict(err) || errdefs.IsAlreadyExists(err) }
	o := &j.Objects
	for _, n := range o.Networks {
		if _, err := conn.NetworkInspect(ctx, n.Name, network.InspectOptions{Scope: "swarm"}); err == nil {
			continue
		}
		_, err := conn.NetworkCreate(ctx, n.Name, n.CreateOptions)
		// If creating the network failed, retry without its original subnet. A conflict with the subnets that
		// this host uses itself cannot be detected earlier.
		if err != nil && n.IPAM != nil && len(n.IPAM.Config) > 0 {
			other := n.CreateOptions
			other.IPAM = &network.IPAM{Driver: n.IPAM.Driver, Options: n.IPAM.Options}
			if _, failed := conn.NetworkCreate(ctx, n.Name, other); failed == nil {
				s.Warn([]string{fmt.Sprintf("network %s is created with a different subnet: %v", n.Name, err)})
				continue
			}
		}
		if err != nil {
			return fmt.Errorf("create network %s: %w", n.Name, err)
		}
	}
	for _, spec := range o.Secrets {
		if _, err := conn.SecretCreate(ctx, spec); err != nil && !exists(err) {
			return fmt.Errorf("create secret %s: %w", spec.Name, err)
		}
	}
	for _, spec := range o.Configs {
		if _, err := conn.ConfigCreate(ctx, spec); err != nil && !exists(err) {
			return fmt.Errorf("create config %s: %w", spec.Name, err)
		}
	}
	secrets, secretsErr := conn.SecretList(ctx, swarm.SecretListOptions{})
	configs, configsErr := conn.ConfigList(ctx, swarm.ConfigListOptions{})
	if err := cmp.Or(secretsErr, configsErr); err != nil {
		return err
	}
	ids := stackplanner.NewIDs(secrets, configs)
	for _, service := range o.Services {
		for _, n := range service.Spec.TaskTemplate.Networks {
			if ids.Networks[n.Target] == "" {
				found, err := conn.NetworkInspect(ctx, n.Target, network.InspectOptions{Scope: "swarm"})
				if err != nil {
					return err
				}
				ids.Networks[n.Target] = found.ID
			}
		}
	}
	services, err := conn.ServiceList(ctx, swarm.ServiceListOptions{})
	if err != nil {
		return err
	}
	var refused []error // Errors are collected so that the other services still get created and run.
	for _, service := range o.Services {
		if slices.ContainsFunc(services, func(s swarm.Service) bool { return s.Spec.Name == service.Spec.Name }) {
			continue
		}
		spec, missing := ids.Insert(service.Start(Progress{Nodes: []string{j.Node.Name}, Ended: len(j.Next) == 0}, j.Nodes))
		if len(missing) > 0 {
			return fmt.Errorf("create service %s: %s is missing", spec.Name, strings.Join(missing, ", "))
		}
		auth, err := registry.Auth(ctx, spec.TaskTemplate.ContainerSpec.Image)
		if err != nil {
			s.Warn([]string{err.Error()}) // A warning is enough, because the image is already on this node.
		}
		var made swarm.ServiceCreateResponse
		err = confirmWriters(func(answered ...string) (err error) {
			options := swarm.ServiceCreateOptions{EncodedRegistryAuth: auth}
			made, _, err = s.Cluster().CreateService(ctx, conn.ClientVersion(), spec, options, answered...)
			return err
		})
		if err != nil {
			refused = append(refused, fmt.Errorf("create service %s: %w", spec.Name, err))
			continue
		}
		// Skip warnings for services that wait for a node to migrate. They are not meant to be schedulable yet.
		if spec.Labels[afterLabel] == "" {
			s.Warn(made.Warnings)
		}
	}
	return errors.Join(refused...)
}

// activateNode applies this node's labels in the new cluster, starts the services that were waiting for the node,
// and waits until all services are running.
func (s *importer) activateNode(ctx context.Context, conn *client.Client, j *journal, finish bool) error {
	info, err := conn.Info(ctx)
	if err != nil {
		return err
	}
	err = changeNode(ctx, conn, info.Swarm.NodeID, func(n *swarm.NodeSpec) { n.Labels, n.Availability = j.Node.Labels, j.Node.Availability })
	if err != nil {
		return err
	}
	if err := s.advance(ctx, conn, j, finish); err != nil {
		return err
	}
	fmt.Fprintln(s.Out, "Waiting until all services run")
	nowhere, err := waitForServices(ctx, conn, j.Broken)
	if len(nowhere) > 0 {
		fmt.Fprintf(s.Out, "These services cannot be scheduled on any node of the new cluster yet: %s\n", strings.Join(nowhere, ", "))
	}
	return s.warnIfServicesSlow(err)
}

// warnIfServicesSlow turns an error about services that did not start in time into a warning. The node has joined its
// cluster, and waiting longer would not help those services.
func (s *importer) warnIfServicesSlow(err error) error {
	slow, ok := errors.AsType[tooFewError](err)
	if !ok {
		return err
	}
	s.Warn(
		[]string{
			fmt.Sprintf(
				"these services are still not fully running after %s: %s; fix them before you move the next node",
				convergeTimeout,
				strings.Join(slow.services, ", "),
			),
		},
	)
	return nil
}

// advance starts services and scales up replicas in the new cluster, according to the nodes that have
// migrated so far.
func (s *importer) advance(ctx context.Context, conn *client.Client, j *journal, finish bool) error {
	nodes, err := conn.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	now := Progress{Finish: finish, Ended: len(j.Next) == 0}
	for _, n := range nodes {
		if n.Status.State == swarm.NodeStateReady {
			now.Nodes = append(now.Nodes, n.Description.Hostname)
		}
	}
	var waiting []string
	change := func(has swarm.Service) (swarm.ServiceSpec, bool) {
		spec, changes := advance(has.Spec, j.planned(has.Spec.Name), now)
		if waits(spec) && !slices.Contains(waiting, spec.Name) {
			waiting = append(waiting, spec.Name)
		}
		return spec, changes
	}
	_, err = changeServicesWith(ctx, conn, change, func(next swarm.Service, options swarm.ServiceUpdateOptions) error {
		return confirmWriters(func(answered ...string) error {
			_, _, err := s.Cluster().UpdateService(ctx, conn.ClientVersion(), next, options, answered...)
			return err
		})
	})
	if finish && len(waiting) > 0 {
		s.Warn([]string{fmt.Sprintf("these services are still stopped, because they depend on nodes of the old cluster, which "+
			"may still run them: %s; to start such a service here, scale it to 0 in the old cluster, then run \"shoal service start\"", strings.Join(waiting, ", "))})
	}
	return err
}

// confirmWriters repeats a request until it has answered all questions about second writers. The services have shared their
// volumes in the old cluster. The new cluster only sees them start one after the other, and get their replicas node by node.
func confirmWriters(send func(answered ...string) error) error {
	var answered []string
	for {
		err := send(answered...)
		reason := api.ReasonOf(err)
		isWriter := reason.Code == api.ReasonUnanswered && strings.HasPrefix(reason.Name, api.Question{Kind: api.QuestionSecondWriter}.ID())
		if !isWriter || slices.Contains(answered, reason.Name) {
			return err
		}
		answered = append(answered, reason.Name)
	}
}

// awaitManager waits until this node is a ready manager of the new cluster.
func awaitManager(ctx context.Context, conn *client.Client) error {
	return pollUntil(ctx, roleChangeTimeout, "become a manager of the new cluster", func(ctx context.Context) (bool, error) {
		info, err := conn.Info(ctx)
		if err != nil {
			return false, err
		}
		if info.Swarm.LocalNodeState == swarm.LocalNodeStateActive && !info.Swarm.ControlAvailable {
			return false, fmt.Errorf(`this node joined as a worker: run "shoal node promote %s" on a manager of the new cluster`, info.Name)
		}
		nodes, err := conn.NodeList(ctx, swarm.NodeListOptions{})
		for _, n := range nodes {
			if n.ID == info.Swarm.NodeID {
				return n.Status.State == swarm.NodeStateReady, nil
			}
		}
		return false, err
	})
}
