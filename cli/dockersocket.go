package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
)

const (

	// movedEngineSocket is the path of the Docker engine's socket while shoal listens on command.DockerSocket.
	movedEngineSocket = "/run/docker-engine.sock"
	unitsDir          = "/etc/systemd/system"
)

// dockerSocketFiles are the systemd drop-in files that make shoal listen on Docker's default socket path.
// They move the Docker engine's socket to another path, so that the shoal daemon can use the default one.
var dockerSocketFiles = map[string]string{
	"docker.socket.d/shoal.conf":         "[Socket]\nListenStream=\nListenStream=" + movedEngineSocket + "\n",
	"shoal.service.d/docker-socket.conf": "[Service]\nEnvironment=SHOAL_SOCKET=/var" + command.DockerSocket + " SHOAL_DOCKER_HOST=unix://" + movedEngineSocket + "\n",
}

func dockerSocketCommand() command.Spec {
	return command.Spec{
		Name: "docker-socket", Args: "on|off", Arity: command.One, Flags: flags.Set{},
		Usage:    "Serve shoal's API on /var/run/docker.sock, where tools look for Docker, or return that path to the Docker engine; restarts the engine",
		Run:      switchDockerSocket,
		Examples: dockerSocketExamples,
	}
}

func switchDockerSocket(ctx context.Context, cli *command.CLI, in command.Input) error {
	on := in.Args[0] == "on"
	if !on && in.Args[0] != "off" {
		return fmt.Errorf("%q: must be on or off", in.Args[0])
	}
	if err := cli.RequireThisMachine(); err != nil {
		return err
	}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return fmt.Errorf("systemd is not running on this host: manually start the Docker engine with --host unix://%s, and the "+
			"shoal daemon with --socket /var%s --docker-host unix://%[1]s", movedEngineSocket, command.DockerSocket)
	}
	p := dockerSocketSwitch{
		units:     unitsDir,
		systemctl: systemctl,
		answers:   func(ctx context.Context, socket string) bool { return command.Dial(ctx, socket) == nil },
	}
	if changed, err := p.move(ctx, on); err != nil || !changed {
		return err
	}
	if on {
		fmt.Fprintf(
			cli.Out,
			"shoal now listens on /var%s, and the Docker engine on %s. To undo this: shoal system docker-socket off\n",
			command.DockerSocket,
			movedEngineSocket,
		)
		return nil
	}
	_ = os.Remove(movedEngineSocket) // systemd does not remove the old socket file
	fmt.Fprintf(cli.Out, "The Docker engine listens on /var%s again, and shoal on %s.\n", command.DockerSocket, command.DefaultSocket)
	return nil
}

// dockerSocketSwitch switches Docker's default socket path between the Docker engine and shoal on a host with systemd.
type dockerSocketSwitch struct {
	units     string // directory of systemd's unit files
	systemctl func(ctx context.Context, args ...string) (string, error)
	answers   func(ctx context.Context, socket string) bool
}

// move assigns Docker's default socket path to shoal or back to the Docker engine, and reports whether
// anything changed. If shoal cannot take over the path, the engine keeps it.
func (p dockerSocketSwitch) move(ctx context.Context, toShoal bool) (changed bool, err error) {
	if _, err := p.systemctl(ctx, "cat", "docker.socket"); err != nil {
		return false, fmt.Errorf("the Docker engine's socket is not managed by systemd: %w", err)
	}
	if toShoal && !p.runsShoal(ctx) {
		return false, errors.New("systemd does not run the shoal daemon on this host: " +
			"stop the daemon that \"swarm init\" or \"swarm join\" started (containers keep running), install shoal's package or run " +
			"\"make install\", and try again")
	}
	changed, err = writeUnits(p.units, dockerSocketFiles, toShoal)
	if err == nil {
		if !changed && p.answers(ctx, movedEngineSocket) == toShoal {
			return false, nil // already in the requested state, so do not restart the engine
		}
		err = p.restart(ctx, toShoal)
	}
	if err == nil || !toShoal {
		return err == nil, err
	}
	ctx = context.WithoutCancel(ctx) // the user may have interrupted the command
	_, undo := writeUnits(p.units, dockerSocketFiles, false)
	if undo = errors.Join(undo, p.restart(ctx, false)); undo != nil {
		return false, fmt.Errorf("%w; undoing the settings: %w", err, undo)
	}
	return false, fmt.Errorf("%w; the settings were undone", err)
}

// runsShoal reports whether systemd can restart the shoal daemon. systemd cannot do so if there is no shoal
// unit, or if the running daemon was started outside of systemd.
func (p dockerSocketSwitch) runsShoal(ctx context.Context) bool {
	if _, err := p.systemctl(ctx, "cat", "shoal.service"); err != nil {
		return false
	}
	pid, err := p.systemctl(ctx, "show", "--property=MainPID", "shoal.service")
	return err != nil || pid != "MainPID=0" || !p.answers(ctx, command.DefaultSocket)
}

// restart restarts the systemd units to apply the drop-in files. The Docker engine looks for shoal's network
// driver when it starts, so the shoal daemon must be running by then. When switching back, the engine gets
// its socket path even if the daemon fails to start.
func (p dockerSocketSwitch) restart(ctx context.Context, toShoal bool) error {
	if toShoal {
		for _, args := range [][]string{{"daemon-reload"}, {"restart", "docker.socket"}, {"restart", "shoal.service"}} {
			if _, err := p.systemctl(ctx, args...); err != nil {
				return err
			}
		}
		return nil
	}
	var errs []error
	for _, args := range [][]string{{"daemon-reload"}, {"try-restart", "shoal.service"}, {"restart", "docker.socket"}} {
		_, err := p.systemctl(ctx, args...)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// writeUnits creates or removes systemd drop-in files, and reports whether it changed any.
func writeUnits(dir string, files map[string]string, exist bool) (changed bool, err error) {
	for name, text := range files {
		path := filepath.Join(dir, name)
		if !exist {
			gone := os.Remove(path)
			if gone != nil && !errors.Is(gone, fs.ErrNotExist) {
				err = errors.Join(err, gone) // still remove the remaining files
			}
			changed = changed || gone == nil
			_ = os.Remove(filepath.Dir(path)) // fails harmlessly if the directory has other drop-in files
			continue
		}
		if old, err := os.ReadFile(path); err == nil && string(old) == text {
			continue
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return changed, err
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return changed, err
		}
		changed = true
	}
	return changed, err
}

func systemctl(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, text)
	}
	return text, nil
}
