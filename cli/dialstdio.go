package cli

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/multiplex"
	"github.com/shoal-cluster/shoal/cli/swarmimport"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

func (s *invocation) systemCommands() []command.Spec {
	return append([]command.Spec{{
		Name: "dial-stdio", Hidden: true,
		Usage: "Proxy the API over standard input and output, for clients that connect through SSH", Arity: command.None,
		Flags: flags.Set{}, Run: dialStdio,
	}, {
		Name: "wireguard", Hidden: true,
		Args: "DEVICE", Usage: "Run a WireGuard device for the daemon, either for node-to-node traffic or for " +
			"encrypted networks", Arity: command.One,
		Flags: flags.Set{}, Run: func(ctx context.Context, _ *command.CLI, in command.Input) error {
			if s.app.WireGuard == nil {
				return errors.New("this build of shoal cannot run a WireGuard device")
			}
			return s.app.WireGuard(ctx, in.Args[0])
		},
	}, {
		Name: "secrets", Hidden: true,
		Usage: "Run inside a helper container that \"shoal import\" uses to read the mounted secrets", Arity: command.None,
		Flags: flags.Set{flags.Bool("print", "", "Print the secrets")}, Run: swarmimport.HoldSecrets,
	}, {
		Name: "router", Hidden: true,
		Args: "DIR", Usage: "Run the built-in reverse proxy, which the daemon controls through sockets in DIR", Arity: command.One,
		Flags: flags.Set{}, Run: func(ctx context.Context, _ *command.CLI, in command.Input) error {
			if s.app.Router == nil {
				return errors.New("this build of shoal cannot run the built-in reverse proxy")
			}
			return s.app.Router(ctx, in.Args[0])
		},
	}, {
		Name: "sockets", Hidden: true,
		Args: "DIR", Usage: "Keep the API sockets open while the daemon whose data directory is DIR restarts", Arity: command.One,
		Flags: flags.Set{}, Run: func(ctx context.Context, _ *command.CLI, in command.Input) error {
			if s.app.Sockets == nil {
				return errors.New("this build of shoal cannot keep the daemon's API sockets open")
			}
			return s.app.Sockets(ctx, in.Args[0])
		},
	}, {
		Name: "install-upgrade", Hidden: true,
		Args: "DIR", Usage: "Install the upgrade that the daemon whose data directory is DIR has prepared", Arity: command.One,
		Flags: flags.Set{}, Run: func(ctx context.Context, _ *command.CLI, in command.Input) error {
			if s.app.Upgrade == nil {
				return errors.New("this build of shoal cannot install an upgrade")
			}
			return s.app.Upgrade(ctx, in.Args[0])
		},
	}, {
		Name: "watchdog", Hidden: true,
		Args: "DIR", Usage: "Stop exclusive tasks when their lease in DIR expires, even while the daemon is not running", Arity: command.One,
		Flags: flags.Set{}, Run: func(_ context.Context, _ *command.CLI, in command.Input) error {
			if s.app.Watchdog == nil {
				return errors.New("this build of shoal cannot run the lease watchdog")
			}
			return s.app.Watchdog(in.Args[0])
		},
	}, s.installCommand(), dockerSocketCommand()}, s.commitCommands()...)
}

// dialStdio connects stdin and stdout to the daemon's socket. The two directions are closed independently.
func dialStdio(ctx context.Context, cli *command.CLI, _ command.Input) error {
	path, ok := cli.SocketPath()
	if !ok {
		return errors.New("dial-stdio needs a daemon on this machine, but --host names a remote daemon")
	}
	return multiplex.Serve(ctx, cli.In, visible.Raw(cli.Out), func(ctx context.Context) (*net.UnixConn, error) {
		conn, err := new(net.Dialer).DialUnix(ctx, "unix", nil, &net.UnixAddr{Net: "unix", Name: path})
		if err != nil {
			return nil, fmt.Errorf("cannot reach the shoal daemon at %s: %w", path, err)
		}
		return conn, nil
	})
}
