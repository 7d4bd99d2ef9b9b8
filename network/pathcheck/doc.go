// Package pathcheck tests connectivity by sending packets as a task would. It attaches temporary network
// namespaces to the host in the same way as package plugin attaches containers, so their packets pass through
// the same routes and firewall rules.
package pathcheck
