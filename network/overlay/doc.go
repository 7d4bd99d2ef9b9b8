// Package overlay makes the host a router for the containers on the cluster's networks. It provides network
// isolation, outbound access and masquerading.
package overlay
