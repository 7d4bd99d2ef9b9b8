package serviceapi

import (
	"context"
	"fmt"
	"net"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// These functions validate objects that come from another orchestrator, as far as that is possible without a
// cluster. They return the error that a request to create the object would get.

// CheckService validates a service spec. References to networks, secrets and configs do not need an ID.
func CheckService(spec swarm.ServiceSpec) error {
	spec = specs.Normalize(spec)
	if err := validateSpec(&spec); err != nil {
		return err
	}
	return validateNameservers(&spec, nil)
}

// CheckNetwork validates a request to create a cluster network.
func CheckNetwork(req network.CreateRequest) error {
	if _, err := networkapi.NetworkSpec(req); err != nil || req.IPAM == nil {
		return err
	}
	_, err := networkapi.WantedSubnets(req.IPAM)
	return err
}

// CheckConfig validates a config spec.
func CheckConfig(spec swarm.ConfigSpec) error { return ValidateFile(api.KindConfig, &spec) }

// CheckSecret validates a secret spec, except for its data, which no API returns.
func CheckSecret(spec swarm.SecretSpec) error {
	if spec.Driver != nil && spec.Driver.Name != "" {
		return control.Unsupported("secret driver %q is", spec.Driver.Name)
	}
	return ValidateFile(api.KindSecret, &swarm.ConfigSpec{Annotations: spec.Annotations, Data: []byte("unknown"), Templating: spec.Templating})
}

// CheckCluster validates the settings of a new cluster.
func CheckCluster(req swarm.InitRequest) error {
	_, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{Request: req})
	return err
}

// CheckTogether creates the objects in an in-memory cluster and returns the errors, keyed by kind and name,
// such as "network back". This finds objects that are valid on their own but have the same subnet, port or
// reverse proxy route as another object. nodes are the IP addresses of the cluster's nodes. A network whose
// subnet is rejected is created with another subnet.
func CheckTogether(req swarm.InitRequest, nodes []string, networks []network.CreateRequest, services []swarm.ServiceSpec) (map[string]error, error) {
	first, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{Request: req, ClusterID: "cluster", NodeID: "node", IngressID: "ingress"})
	if err != nil {
		return nil, err
	}
	ctx, c := context.Background(), control.New(control.Config{Store: store.New(), Log: zap.NewNop()})
	err = c.Store.Update(ctx, func(tx *store.Tx) error {
		for _, o := range first.Objects() {
			if err := tx.Put(o); err != nil {
				return err
			}
		}
		for i, addr := range nodes {
			n := &api.Node{Meta: api.Meta{ID: fmt.Sprintf("node%d", i)}, Addr: net.JoinHostPort(addr, "2377")}
			n.Description.Hostname = addr
			if err := tx.Put(n); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	refused := map[string]error{}
	for _, n := range networks {
		_, err := networkapi.Create(ctx, c, n)
		if err != nil {
			refused["network "+n.Name] = err
			n.IPAM = nil
			_, _ = networkapi.Create(ctx, c, n) // Create the network anyway, so that the services that use it can be checked.
		}
	}
	for _, spec := range services {
		spec = specs.Copy(spec)
		if own := spec.TaskTemplate.ContainerSpec; own != nil {
			own.Secrets, own.Configs = nil, nil // Secrets and configs cannot conflict with other objects.
		}
		if _, err := Create(ctx, c, spec, ""); err != nil {
			refused["service "+spec.Name] = err
		}
	}
	return refused, nil
}
