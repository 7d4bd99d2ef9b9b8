// Package inuse finds the IP ranges that a host uses outside the cluster's networks: the subnets of its
// interfaces, the destinations of its routes, and the subnets of the container engine's local networks. The
// managers avoid these ranges when they allocate addresses for cluster networks.
package inuse
