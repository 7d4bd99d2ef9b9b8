// Package host installs shoal on a host. When the leader asks for it, the package also upgrades the daemon and reboots
// the host, but only if the daemon is the main process of the systemd unit shoal.service.
// service/nodes/maintenance/DESIGN.md describes the mechanism.
package host
