package clusterapi

import (
	"iter"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// checkPrivateSource returns an error if a new spec changes the reverse proxy's source range, and the cluster cannot follow.
func checkPrivateSource(v *store.View, spec *swarm.Spec) error {
	value := spec.Labels[api.PrivateSourceLabel]
	if value == v.Cluster().Spec.Labels[api.PrivateSourceLabel] {
		return nil
	}
	next := api.Clone(v.Cluster())
	next.Spec = *spec
	return checkPrivateSourceIsFree(next, v.Networks.All(), v.Nodes.All())
}

// checkPrivateSourceIsFree returns an error if the reverse proxy would use the IP addresses of a network or a node.
func checkPrivateSourceIsFree(c *api.Cluster, networks iter.Seq[*api.Network], nodes iter.Seq[*api.Node]) error {
	overlap := session.PrivateSourceOverlap(c.Underlay, networks, nodes)
	if overlap == "" || !c.HasPrivateSource() {
		return nil
	}
	return control.Invalid("--http-private-source: the reverse proxy's range %s overlaps %s: "+
		"the proxy's range is fixed, so recreate the overlapping network with another subnet, or leave this setting off",
		api.PrivateSourceRange, overlap)
}
