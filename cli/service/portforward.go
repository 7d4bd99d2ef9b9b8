package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/tunnel"
)

const defaultForwardAddress = "127.0.0.1"

// PortForwardCommand returns the "shoal port-forward" command.
func PortForwardCommand() command.Spec {
	return command.Spec{
		Name: "port-forward", Args: "SERVICE|TASK [LOCAL:]REMOTE...", Usage: "Forward local TCP ports to a task on any node",
		Targets: command.FirstArgument, Arity: command.Arity{Min: 2, Max: -1}, Run: runPortForward,
		Flags: flags.Set{flags.Text("address", "", `Local IP address to listen on (default "`+defaultForwardAddress+`")`)},
		Examples: []command.Example{
			{Purpose: "Reach a database at 127.0.0.1:5432", Command: "shoal port-forward shop_db 5432"},
			{Purpose: "Forward local port 8080 to port 80 of the second replica", Command: "shoal port-forward web.2 8080:80"},
			{Purpose: "Use any free local port", Command: "shoal port-forward web :80"},
		},
	}
}

// portPair is a local port and the task's port. The local port 0 stands for any free port.
type portPair struct{ local, remote uint16 }

func parsePortPair(text string) (portPair, error) {
	if strings.HasSuffix(text, "/udp") {
		return portPair{}, fmt.Errorf("invalid port %q: only TCP ports can be forwarded", text)
	}
	localText, remoteText, hasLocal := strings.Cut(strings.TrimSuffix(text, "/tcp"), ":")
	if !hasLocal {
		remoteText = localText
	}
	local, localErr := strconv.ParseUint(cmp.Or(localText, "0"), 10, 16)
	remote, remoteErr := strconv.ParseUint(remoteText, 10, 16)
	if localErr != nil || remoteErr != nil || remote == 0 {
		return portPair{}, fmt.Errorf("invalid port %q: must be [LOCAL:]REMOTE with numbers from 1 to 65535, such as 8080:80", text)
	}
	return portPair{uint16(local), uint16(remote)}, nil
}

func (p portPair) listen(ip netip.Addr) (net.Listener, error) {
	network, address := "tcp", netip.AddrPortFrom(ip, p.local)
	if ip.Is4() {
		network = "tcp4" // Go would otherwise listen on all IPv6 addresses for 0.0.0.0.
	}
	listener, err := net.Listen(network, address.String())
	if cause, ok := errors.AsType[*os.SyscallError](err); ok {
		return nil, fmt.Errorf("cannot listen on local port %d of %s: %w: choose another port with LOCAL:%d, or any free port with :%[4]d",
			p.local, ip, cause.Err, p.remote)
	}
	return listener, err
}

func runPortForward(ctx context.Context, cli *command.CLI, in command.Input) error {
	ip, err := netip.ParseAddr(cmp.Or(in.Text("address"), defaultForwardAddress))
	if err != nil {
		return fmt.Errorf("invalid --address %q: must be an IP address of this machine, such as 127.0.0.1", in.Text("address"))
	}
	pairs := make([]portPair, len(in.Args)-1)
	for i, text := range in.Args[1:] {
		if pairs[i], err = parsePortPair(text); err != nil {
			return err
		}
	}
	f := &portForwarder{cli: cli, ref: in.Args[0]}
	if err := checkTool(ctx, cli, endpoint.PortForward, f.ref); err != nil {
		return err
	}
	listeners := make([]net.Listener, len(pairs))
	for i, pair := range pairs {
		if listeners[i], err = pair.listen(ip); err != nil {
			return err
		}
		defer listeners[i].Close()
	}
	if !ip.IsLoopback() {
		cli.Warnf("everybody who can reach %s can connect to %s without logging in to the cluster", ip, f.ref)
	}
	for i, pair := range pairs {
		fmt.Fprintf(cli.Out, "Forwarding %s to port %d of %s\n", listeners[i].Addr(), pair.remote, f.ref)
	}
	f.group, ctx = errgroup.WithContext(ctx)
	for i, pair := range pairs {
		f.group.Go(func() error { return f.accept(ctx, listeners[i], pair.remote) })
	}
	return f.group.Wait()
}

// portForwarder opens one tunnel for each local connection. The leader selects the task each time, so the command
// outlives tasks, nodes and leaders.
type portForwarder struct {
	cli   *command.CLI
	ref   string
	group *errgroup.Group

	mu       sync.Mutex // mu guards the output and lastTask.
	lastTask string
}

func (f *portForwarder) accept(ctx context.Context, listener net.Listener, port uint16) error {
	defer context.AfterFunc(ctx, func() { _ = listener.Close() })()
	for {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		f.group.Go(func() error { return f.serve(ctx, conn, port) })
	}
}

// serve forwards one connection. It returns an error only if later connections would fail, too.
func (f *portForwarder) serve(ctx context.Context, conn net.Conn, port uint16) error {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { tunnel.Reset(conn) })()
	stream, target, err := tunnel.Open(ctx, f.cli.Cluster(), endpoint.PortForward, f.ref, api.ForwardOptions{Port: port})
	if err == nil {
		stream.KeepsFramesSmall = true
		f.announce(target)
		err = forwardConnection(conn, stream)
	}
	if err == nil || ctx.Err() != nil {
		return nil
	}
	tunnel.Reset(conn)
	if errdefs.IsPermissionDenied(err) || errdefs.IsUnauthorized(err) || errdefs.IsNotFound(err) {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cli.Warnf("a connection to port %d failed: %s", port, strings.TrimPrefix(f.cli.Explain(err), "Error response from daemon: "))
	return nil
}

// announce names the task whenever it changes.
func (f *portForwarder) announce(target api.ToolTarget) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if target.Task != f.lastTask {
		f.lastTask = target.Task
		fmt.Fprintf(f.cli.Err, "Connected to task %s on node %s\n", target.Task, target.Node)
	}
}

// forwardConnection copies data in both directions, and closes both ends. A local program that disconnects is no error.
func forwardConnection(conn net.Conn, stream *tunnel.Stream) error {
	localReset := make(chan bool, 1)
	go func() {
		err := stream.Send(conn)
		isReset := err != nil && !errors.Is(err, tunnel.ErrLost) && !errors.Is(err, net.ErrClosed)
		if isReset {
			stream.Close()
		}
		localReset <- isReset
	}()
	err := stream.Deliver(conn)
	if err == nil {
		_, err = stream.Wait()
		_ = conn.Close()
	} else {
		tunnel.Reset(conn)
	}
	stream.Close()
	if _, isLocal := errors.AsType[*net.OpError](err); <-localReset || isLocal {
		return nil
	}
	return err
}
