package console

import (
	"context"
	"io"
	"net/http"
	"strings"

	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func (s *console) networkArea() area {
	return area{actions: networkActions(), handlers: map[string]http.HandlerFunc{"GET /routes/ca.pem": s.serveRootCertificate}}
}

func networkActions() map[string]action {
	return map[string]action{
		"create-network": {
			needs: "create network", label: "Create network", command: "network create --driver overlay {name}",
			run: createNetwork, style: primary,
		},
		"remove-network": {
			needs: "remove network", label: "Remove", command: "network rm {name}", run: removeNetwork, style: danger,
			title: "Remove the network {name}?", ask: "A stack that names it as an external network can no longer be deployed.",
		},
		"prune-networks": {
			needs: "remove network", label: "Remove unused networks", command: "network prune", run: pruneNetworks, style: danger,
			title: "Remove all unused networks?", ask: "Every network of the cluster without a service or a container is removed.",
		},
		"rotate-network-keys": {
			needs: "update swarm", label: "Rotate encryption keys", command: "network rotate-keys", run: rotateNetworkKeys,
		},
	}
}

func createNetwork(ctx context.Context, o *operation) error {
	r := network.CreateRequest{Name: o.field("name")}
	r.Driver = "overlay"
	r.Internal = o.form.Has("internal")
	if o.form.Has("encrypted") {
		r.Options = map[string]string{"encrypted": ""}
	}
	made, err := o.Cluster.CreateNetwork(ctx, r)
	return o.report(strings.TrimSpace(r.Name+"\n"+made.Warning), err)
}

func removeNetwork(ctx context.Context, o *operation) error {
	return o.report(o.field("name"), o.Cluster.RemoveNetwork(ctx, o.field("name")))
}

func pruneNetworks(ctx context.Context, o *operation) error {
	pruned, err := o.Cluster.PruneNetworks(ctx, endpoint.NetworkFilter{})
	for _, name := range pruned.NetworksDeleted {
		o.print(name)
	}
	return o.report(plural(len(pruned.NetworksDeleted), "network was", "networks were")+" removed.", err)
}

func rotateNetworkKeys(ctx context.Context, o *operation) error {
	return o.report("The nodes replace their keys, one node at a time.", o.Cluster.RotateNetworkKeys(ctx))
}

// serveRootCertificate sends the certificate that browsers must trust for private domains.
func (s *console) serveRootCertificate(w http.ResponseWriter, r *http.Request) {
	v, err := s.visit(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer v.conn.Close()
	root, err := v.cluster.HTTPRootCertificate(r.Context())
	if err != nil {
		http.Error(w, plain(err), statusOf(err))
		return
	}
	w.Header().Set("Content-Type", "application/x-pem-file")
	_, _ = io.WriteString(w, root.PEM) // The browser may have disconnected.
}
