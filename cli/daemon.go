package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
)

// DaemonConfig holds the settings of "shoal daemon", with defaults applied. A field may be empty only if its
// comment says so.
type DaemonConfig struct {
	DataDir     string
	Socket      string
	MoreSockets []string // additional paths for the API socket; may be empty
	DockerHost  string
	APIAddr     string // host:port; may be empty
	MetricsAddr string // host:port; may be empty
	// AddressCommand is a program to run when this node takes over one of the swarm's floating IPs. It may be empty.
	AddressCommand string
	DataPlane      string // auto, nft or proxy
	Maintenance    string // what the managers may do to this host: all, upgrade, reboot or none
	LogLevel       string
	Build          build.Info
}

var (
	dataPlanes       = []string{"auto", "nft", "proxy"}
	maintenanceModes = []string{"all", "upgrade", "reboot", "none"}
	logLevels        = []string{"debug", "info", "warn", "error"}
)

func (s *invocation) daemonCommand() command.Spec {
	set := flags.Set{
		flags.Text("address-command", "", "Program to run when this node takes over a floating IP (see \"swarm update "+
			"--address\"), as cloud providers require (env SHOAL_ADDRESS_COMMAND)"),
		flags.Text("api-addr", "", "Also serve the API over the network at tcp://HOST[:PORT], with TLS, for clients with a token, "+
			"a login or a client certificate; the default port is "+command.DefaultAPIPort+" (env SHOAL_API_ADDR)"),
		flags.Text("data-dir", "", "Directory that holds this node's state (env SHOAL_DATA_DIR)").WithDefault(`"` + command.DefaultDataDir + `"`),
		flags.Text("metrics-addr", "", "Serve /metrics and /shoal/targets for Prometheus at HOST[:PORT], without authentication; "+
			"the default port is "+defaultMetricsPort+" (env SHOAL_METRICS_ADDR)"),
		flags.Text("socket", "", "Path of the Unix socket to serve the API on (env SHOAL_SOCKET)").WithDefault(`"` + command.DefaultSocket + `"`),
		flags.Text("docker-host", "", "Docker engine that runs the containers (env SHOAL_DOCKER_HOST, then DOCKER_HOST)").
			WithDefault(`"unix:///var/run/docker.sock"`),
		flags.Var("data-plane", "", "string", `Data plane that forwards traffic for published ports ("auto", "nft", "proxy") (env SHOAL_DATA_PLANE)`, flags.OneOf(dataPlanes)).
			WithDefault(`"auto"`),
		flags.Var("maintenance", "", "string", `Maintenance that the managers may start on this host ("all", "upgrade", "reboot", "none") `+
			"(env SHOAL_MAINTENANCE)", flags.OneOf(maintenanceModes)).WithDefault(`"all"`),
		flags.Var("log-level", "", "string", `Logging level ("debug", "info", "warn", "error") (env SHOAL_LOG_LEVEL)`, flags.OneOf(logLevels)).WithDefault(`"info"`),
	}
	return command.Spec{
		Name: "daemon", Usage: "Run a node in the foreground", Flags: set, Arity: command.None,
		Run: func(ctx context.Context, _ *command.CLI, in command.Input) error {
			if s.app.Daemon == nil {
				return errors.New("the daemon runs on Linux only: on this platform, shoal is only a client for a remote daemon (see --host)")
			}
			config, err := daemonConfig(in.Set)
			if err != nil {
				return err
			}
			config.Build = s.Build
			return s.app.Daemon(ctx, config)
		},
		Examples: daemonExamples,
	}
}

// daemonConfig reads each daemon setting from its flag, falling back to the environment variable and then to
// the default.
func daemonConfig(f flags.Set) (DaemonConfig, error) {
	value := func(flag, variable, otherwise string) string {
		if v := f.Text(flag); f.Changed(flag) && v != "" {
			return v
		}
		return command.Env(variable, otherwise)
	}
	c := DaemonConfig{
		DataDir:    value("data-dir", "SHOAL_DATA_DIR", command.DefaultDataDir),
		Socket:     value("socket", "SHOAL_SOCKET", command.DefaultSocket),
		DockerHost: value("docker-host", "SHOAL_DOCKER_HOST", command.Env("DOCKER_HOST", "unix:///var/run/docker.sock")),
		DataPlane:  value("data-plane", "SHOAL_DATA_PLANE", "auto"),
		LogLevel:   value("log-level", "SHOAL_LOG_LEVEL", "info"),
	}
	if command.IsDockerSocket(c.Socket) {
		c.MoreSockets = []string{command.DefaultSocket} // the CLI looks for the daemon at this path
	}
	if text := value("api-addr", "SHOAL_API_ADDR", ""); text != "" {
		var err error
		if c.APIAddr, err = apiAddr(text); err != nil {
			return c, fmt.Errorf("--api-addr %q: %w", text, err)
		}
	}
	if text := value("metrics-addr", "SHOAL_METRICS_ADDR", ""); text != "" {
		var err error
		if c.MetricsAddr, err = hostPort(strings.TrimPrefix(text, "tcp://"), defaultMetricsPort); err != nil {
			return c, fmt.Errorf("--metrics-addr %q: %w", text, err)
		}
	}
	c.AddressCommand = value("address-command", "SHOAL_ADDRESS_COMMAND", "")
	if c.AddressCommand != "" && !filepath.IsAbs(c.AddressCommand) {
		return c, fmt.Errorf("--address-command %q: must be the absolute path of a program", c.AddressCommand)
	}
	if _, err := flags.OneOf(dataPlanes)(c.DataPlane); err != nil {
		return c, fmt.Errorf("SHOAL_DATA_PLANE %q: %w", c.DataPlane, err)
	}
	mode := value("maintenance", "SHOAL_MAINTENANCE", "all")
	var err error
	if c.Maintenance, err = flags.OneOf(maintenanceModes)(mode); err != nil {
		return c, fmt.Errorf("SHOAL_MAINTENANCE %q: %w", mode, err)
	}
	if _, err := flags.OneOf(logLevels)(c.LogLevel); err != nil {
		return c, fmt.Errorf("SHOAL_LOG_LEVEL %q: %w", c.LogLevel, err)
	}
	return c, nil
}

// apiAddr parses tcp://HOST[:PORT]. An empty host means all IP addresses of the machine.
func apiAddr(text string) (string, error) {
	rest, ok := strings.CutPrefix(text, "tcp://")
	if !ok || strings.ContainsAny(rest, "/?#@") {
		return "", errors.New("must be tcp://HOST[:PORT]")
	}
	return hostPort(rest, command.DefaultAPIPort)
}

// defaultMetricsPort is the next port number after the API port and the node-to-node port.
const defaultMetricsPort = "2378"

// hostPort parses HOST[:PORT].
func hostPort(text, defaultPort string) (string, error) {
	if strings.ContainsAny(text, "/?#@ ") {
		return "", errors.New("must be HOST[:PORT], such as 0.0.0.0:" + defaultPort)
	}
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), defaultPort
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("port %q is not a number from 1 to 65535", port)
	}
	return net.JoinHostPort(host, port), nil
}
