// Package plugin implements "shoal", a remote network driver and IPAM driver for Docker. Each Docker engine
// uses these drivers to attach containers to cluster networks, with the IP addresses that the managers chose.
package plugin
