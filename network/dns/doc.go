// Package dns is the DNS server for the containers of a node. It answers queries for cluster names and
// forwards all other queries to the host's name servers.
package dns
