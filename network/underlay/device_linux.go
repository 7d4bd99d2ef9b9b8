package underlay

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/helper"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// answerTime is the timeout for the WireGuard process to start, and for each of its responses.
const answerTime = 10 * time.Second

// Device controls the process that runs this node's WireGuard device. Its methods are safe for concurrent use.
type Device struct {
	command  []string
	socket   string
	starting sync.Mutex
}

// New returns a Device. command is the command line that starts a process that calls Serve.
func New(command ...string) *Device { return &Device{command: command, socket: controlSocket} }

// Set starts the WireGuard process if it is not running, and returns once the device has applied the
// configuration. Paths to unchanged peers are kept.
func (d *Device) Set(ctx context.Context, c Config) error {
	if err := d.start(ctx); err != nil {
		return err
	}
	_, err := d.ask(ctx, request{Set: &c})
	return err
}

// start starts the WireGuard process if it is not running, and waits until it accepts connections.
func (d *Device) start(ctx context.Context) error {
	d.starting.Lock()
	defer d.starting.Unlock()
	if d.runs() {
		return nil
	}
	if len(d.command) == 0 {
		return errors.New("cannot start the process that serves WireGuard: the path of this executable is unknown")
	}
	process, err := helper.Start(helper.Command{Args: d.command})
	if err != nil {
		return fmt.Errorf("start the process that serves WireGuard: %w", err)
	}
	return process.AwaitReady(ctx, "the process that serves WireGuard", answerTime, func() (bool, error) { return d.runs(), nil })
}

func (d *Device) runs() bool {
	c, err := net.Dial("unix", d.socket)
	return err == nil && c.Close() == nil
}

// send sends a request on a new connection. The connection is closed when ctx is canceled or done is called.
func (d *Device) send(ctx context.Context, r request) (c net.Conn, done func(), err error) {
	if c, err = net.Dial("unix", d.socket); err != nil {
		return nil, nil, fmt.Errorf("the process that serves WireGuard is not running: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	done = func() {
		stop()
		_ = c.Close()
	}
	if err := writeLine(c, r); err != nil {
		done()
		return nil, nil, fmt.Errorf("write to the process that serves WireGuard: %w", err)
	}
	return c, done, nil
}

func (d *Device) ask(ctx context.Context, r request) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	c, done, err := d.send(ctx, r)
	if err != nil {
		return a, err
	}
	defer done()
	if err := readLine(bufio.NewReader(c), &a); err != nil {
		return a, fmt.Errorf("the process that serves WireGuard does not answer: %w", errors.Join(ctx.Err(), err))
	}
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}

// Watch passes the list of relay nodes that cannot be reached over UDP to the callback, immediately and
// whenever that list changes. It returns when ctx is canceled or the WireGuard process exits.
func (d *Device) Watch(ctx context.Context, unreached func(relays []netip.Addr)) error {
	c, done, err := d.send(ctx, request{Watch: true})
	if err != nil {
		return err
	}
	defer done()
	for in := bufio.NewReader(c); ; {
		var a answer
		if err := readLine(in, &a); ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			return fmt.Errorf("the process that serves WireGuard has exited: %w", err)
		}
		unreached(a.Unreached)
	}
}

// Carry uses a stream connection to a peer as a path for WireGuard packets, until ctx is canceled or the
// connection closes. The peer must call Carry for its side of the connection too. Carry closes conn.
func (d *Device) Carry(ctx context.Context, peer netip.Addr, conn net.Conn) error {
	defer conn.Close()
	c, done, err := d.send(ctx, request{Carry: peer})
	if err != nil {
		return err
	}
	defer done()
	ended := make(chan error, 2)
	pass := func(to, from net.Conn) {
		_, err := io.Copy(to, from)
		ended <- err
	}
	go pass(c, conn)
	go pass(conn, c)
	select {
	case err = <-ended:
		defer func() { <-ended }()
	case <-ctx.Done():
		defer func() { _, _ = <-ended, <-ended }()
	}
	_, _ = c.Close(), conn.SetDeadline(time.Now()) // These calls stop the copy in the other direction.
	return err
}

// Status returns the paths to all peers. If measure is true, it first looks for paths to idle peers and
// measures all paths for about a second.
func (d *Device) Status(ctx context.Context, measure bool) (api.UnderlayStatus, error) {
	a, err := d.ask(ctx, request{Status: true, Measure: measure})
	if err != nil || a.Status == nil {
		return api.UnderlayStatus{}, err
	}
	return *a.Status, nil
}

// Remove removes the WireGuard device and its firewall rules. Removing the device makes the WireGuard process exit.
func (d *Device) Remove() error {
	link, err := netlink.LinkByName(netkit.Underlay)
	if err == nil {
		err = netlink.LinkDel(link)
	}
	if err != nil && !errors.As(err, &netlink.LinkNotFoundError{}) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove %s: %w", netkit.Underlay, err)
	}
	// Wait for the process to exit. Until then, it holds the port, and the next Set would mistake it for a
	// new process.
	ctx, cancel := context.WithTimeout(context.Background(), answerTime)
	defer cancel()
	_ = d.Watch(ctx, func([]netip.Addr) {}) // Watch returns an error when the process has exited.
	return netkit.NewTable(netkit.IPv4, tableName, zap.NewNop()).Clear()
}
