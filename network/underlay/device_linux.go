package underlay

import (
	"context"
	"errors"
	"net"
	"net/netip"

	"shoal/internal/api"
)

// Device controls the process that serves this node's device. Its methods are safe for concurrent use.
type Device struct {
	command []string
}

// New returns a device. command starts a process that calls Serve.
func New(command ...string) *Device { return &Device{command: command} }

// Set starts the process unless it runs, and returns when the device has the configuration. Paths to
// unchanged peers stay.
func (d *Device) Set(ctx context.Context, c Config) error { return errors.ErrUnsupported }

// Watch calls unreached with the relays that UDP does not reach, at once and whenever they change. It
// returns when ctx or the process ends.
func (d *Device) Watch(ctx context.Context, unreached func(relays []netip.Addr)) error {
	return errors.ErrUnsupported
}

// Carry makes a connection to a peer a path to it, until ctx or the connection ends. The peer must do
// the same with its end. Carry closes conn.
func (d *Device) Carry(ctx context.Context, peer netip.Addr, conn net.Conn) error {
	return errors.ErrUnsupported
}

// Status returns the paths to all peers. With measure, it first looks for paths to idle ones, and
// measures all of them for about a second.
func (d *Device) Status(ctx context.Context, measure bool) (api.UnderlayStatus, error) {
	return api.UnderlayStatus{}, errors.ErrUnsupported
}

// Remove removes the device and its firewall rules, which ends the process.
func (d *Device) Remove() error { return errors.ErrUnsupported }

// Serve runs the device in this process, until the device is removed or ctx ends.
func Serve(ctx context.Context, logf func(format string, args ...any)) error {
	return errors.ErrUnsupported
}
