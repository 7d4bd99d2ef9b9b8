package underlay

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"shoal/internal/api"
	"shoal/network/netkit"
)

// answerTime bounds the start of the process, and each of its answers.
const answerTime = 10 * time.Second

// Device controls the process that serves this node's device. Its methods are safe for concurrent use.
type Device struct {
	command  []string
	socket   string
	starting sync.Mutex
}

// New returns a device. command starts a process that calls Serve.
func New(command ...string) *Device { return &Device{command: command, socket: controlSocket} }

// Set starts the process unless it runs, and returns when the device has the configuration. Paths to
// unchanged peers stay.
func (d *Device) Set(ctx context.Context, c Config) error {
	if err := d.start(ctx); err != nil {
		return err
	}
	_, err := d.ask(ctx, request{Set: &c})
	return err
}

// start starts the process unless it runs, and waits until it answers.
func (d *Device) start(ctx context.Context) error {
	d.starting.Lock()
	defer d.starting.Unlock()
	if d.runs() {
		return nil
	}
	if len(d.command) == 0 {
		return errors.New("this program cannot find itself, to start the process that serves WireGuard")
	}
	cmd := exec.Command(d.command[0], d.command[1:]...)
	cmd.Stderr, cmd.Dir = os.Stderr, "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it must outlive the daemon
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the process that serves WireGuard: %w", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }() // it may outlive us
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for late := time.After(answerTime); !d.runs(); {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		case err := <-ended:
			return fmt.Errorf("the process that serves WireGuard ended at once (%v): it has said why in the daemon's log", err)
		case <-late:
			return errors.Join(fmt.Errorf("the process that serves WireGuard was not ready within %s", answerTime), cmd.Process.Kill())
		}
	}
	return nil
}

func (d *Device) runs() bool {
	c, err := net.Dial("unix", d.socket)
	return err == nil && c.Close() == nil
}

// send sends a request on a connection of its own, which ends with ctx or with done.
func (d *Device) send(ctx context.Context, r request) (c net.Conn, done func(), err error) {
	if c, err = net.Dial("unix", d.socket); err != nil {
		return nil, nil, fmt.Errorf("the process that serves WireGuard does not run: %w", err)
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

// Watch calls unreached with the relays that UDP does not reach, at once and whenever they change. It
// returns when ctx or the process ends.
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
			return fmt.Errorf("the process that serves WireGuard has ended: %w", err)
		}
		unreached(a.Unreached)
	}
}

// Carry makes a connection to a peer a path to it, until ctx or the connection ends. The peer must do
// the same with its end. Carry closes conn.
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
	_, _ = c.Close(), conn.SetDeadline(time.Now()) // they end the other direction
	return err
}

// Status returns the paths to all peers. With measure, it first looks for paths to idle ones, and
// measures all of them for about a second.
func (d *Device) Status(ctx context.Context, measure bool) (api.UnderlayStatus, error) {
	a, err := d.ask(ctx, request{Status: true, Measure: measure})
	if err != nil || a.Status == nil {
		return api.UnderlayStatus{}, err
	}
	return *a.Status, nil
}

// Remove removes the device and its firewall rules, which ends the process.
func (d *Device) Remove() error {
	link, err := netlink.LinkByName(netkit.Underlay)
	if err == nil {
		err = netlink.LinkDel(link)
	}
	if err != nil && !errors.As(err, &netlink.LinkNotFoundError{}) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove %s: %w", netkit.Underlay, err)
	}
	// Until it has ended, it has the port, and the next Set would take it for a new one.
	ctx, cancel := context.WithTimeout(context.Background(), answerTime)
	defer cancel()
	_ = d.Watch(ctx, func([]netip.Addr) {}) // it returns an error when the process is gone
	return netkit.NewTable(netkit.IPv4, tableName, zap.NewNop()).Clear()
}
