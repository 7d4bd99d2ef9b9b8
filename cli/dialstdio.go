package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/swarmimport"
	"shoal/internal/visible"
)

func (s *invocation) systemCommands() []command.Spec {
	return append([]command.Spec{{
		Name: "dial-stdio", Usage: "Carry the API over standard input and output, for clients that come by ssh", Arity: command.None,
		Flags: flags.Set{}, Run: dialStdio,
	}, {
		Name: "wireguard", Args: "DEVICE", Usage: "Serve a WireGuard device for the daemon: that between the nodes, or that of encrypted networks", Arity: command.One,
		Flags: flags.Set{}, Run: func(ctx context.Context, _ *command.CLI, in command.Input) error {
			if s.app.WireGuard == nil {
				return errors.New("there is no WireGuard to serve here")
			}
			return s.app.WireGuard(ctx, in.Args[0])
		},
	}, {
		Name: "secrets", Usage: "Hold the secrets of a container of \"shoal import\", which reads them there", Arity: command.None,
		Flags: flags.Set{flags.Bool("print", "", "Print them")}, Run: swarmimport.HoldSecrets,
	}, {
		Name: "router", Args: "DIR", Usage: "Route HTTP requests to services, for the daemon, which talks to it through sockets in DIR", Arity: command.One,
		Flags: flags.Set{}, Run: func(ctx context.Context, _ *command.CLI, in command.Input) error {
			if s.app.Router == nil {
				return errors.New("there is no HTTP router to run here")
			}
			return s.app.Router(ctx, in.Args[0])
		},
	}, {
		Name: "sockets", Args: "DIR", Usage: "Keep the sockets of the API open while the daemon with the data in DIR restarts", Arity: command.One,
		Flags: flags.Set{}, Run: func(ctx context.Context, _ *command.CLI, in command.Input) error {
			if s.app.Sockets == nil {
				return errors.New("there are no sockets to keep here")
			}
			return s.app.Sockets(ctx, in.Args[0])
		},
	}, {
		Name: "watchdog", Args: "DIR", Usage: "End exclusive tasks whose lease in DIR has run out, also while there is no daemon", Arity: command.One,
		Flags: flags.Set{}, Run: func(_ context.Context, _ *command.CLI, in command.Input) error {
			if s.app.Watchdog == nil {
				return errors.New("there are no leases to watch here")
			}
			return s.app.Watchdog(in.Args[0])
		},
	}, dockerSocketCommand()}, s.commitCommands()...)
}

// dialStdio connects stdin and stdout to the daemon's socket. Each direction closes on its own.
func dialStdio(ctx context.Context, cli *command.CLI, _ command.Input) error {
	path, ok := cli.SocketPath()
	if !ok {
		return errors.New("dial-stdio needs a daemon on this machine: --host names another one")
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err != nil {
		return fmt.Errorf("cannot reach the shoal daemon at %s: %w", path, err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	go func() {
		if _, err := io.Copy(conn, cli.In); err == nil {
			_ = conn.(*net.UnixConn).CloseWrite() // half-close: the daemon may still send
		}
	}()
	_, err = io.Copy(visible.Raw(cli.Out), conn)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}
