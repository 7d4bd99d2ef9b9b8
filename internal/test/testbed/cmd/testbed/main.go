// Command testbed creates and removes testbeds for manual testing.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := app().RunContext(ctx, os.Args)
	stop()
	os.Exit(report(os.Stderr, err))
}

// exitCode is an error that carries the exit code of a command run by "testbed exec". That command has
// already printed its own error message.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprintf("exit status %d", int(c)) }

// report prints an error and returns the exit code for it.
func report(w io.Writer, err error) int {
	var code exitCode
	switch {
	case err == nil:
		return 0
	case errors.As(err, &code):
		return int(code)
	}
	fmt.Fprintln(w, "testbed:", err)
	return 1
}

func app() *cli.App {
	return &cli.App{
		Name:  "testbed",
		Usage: "several hosts on one machine, each with its own Docker engine",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "bed", Aliases: []string{"b"}, Value: "dev", EnvVars: []string{"SHOAL_BED"}, Usage: "name of the bed"},
		},
		ExitErrHandler: func(*cli.Context, error) {}, // main handles errors
		Commands: []*cli.Command{
			{
				Name:  "up",
				Usage: "make a bed",
				Flags: []cli.Flag{
					&cli.IntFlag{Name: "hosts", Aliases: []string{"n"}, Value: 1},
					&cli.StringSliceFlag{Name: "engine", Usage: `directory of the engine for h1, then for h2, and so on; "" is the machine's engine`},
					&cli.StringFlag{Name: "shoal", Value: "bin/shoal", Usage: "binary to run on the hosts"},
					&cli.BoolFlag{Name: "daemon", Usage: "start shoal on every host"},
					&cli.BoolFlag{Name: "images", Value: true, Usage: "give the engines the test images"},
				},
				Action: up,
			},
			{Name: "down", Usage: "remove a bed", Action: func(c *cli.Context) error {
				return testbed.Remove(c.Context, c.String("bed"), zap.NewNop())
			}},
			{Name: "list", Usage: "name the beds", Action: list},
			{Name: "status", Usage: "show a bed's hosts", Action: status},
			{Name: "exec", Usage: "run a command on a host", ArgsUsage: "HOST COMMAND [ARG...]", SkipFlagParsing: true, Action: execute},
			{Name: "logs", Usage: "show the end of the hosts' logs", ArgsUsage: "[HOST...]", Flags: []cli.Flag{
				&cli.IntFlag{Name: "tail", Aliases: []string{"n"}, Value: 50},
			}, Action: logs},
			{Name: "fetch", Usage: "download the software of Debian that tests use", Action: func(c *cli.Context) error {
				return testbed.Fetch(c.Context)
			}},
			control("engine", "start, stop or kill a host's Docker engine", map[string]action{
				"start": (*testbed.Host).StartEngine,
				"stop":  (*testbed.Host).StopEngine,
				"kill":  (*testbed.Host).KillEngine,
			}),
			control("daemon", "start, stop or kill a host's shoal daemon", map[string]action{
				"start": func(h *testbed.Host, ctx context.Context) error { return h.StartShoal(ctx) },
				"stop":  (*testbed.Host).StopShoal,
				"kill":  (*testbed.Host).KillShoal,
			}),
			control("cable", "pull the network cable of a host or site (down) or put it back (up)", map[string]action{
				"up":   func(h *testbed.Host, _ context.Context) error { return h.LinkUp() },
				"down": func(h *testbed.Host, _ context.Context) error { return h.LinkDown() },
			}),
			{Name: "traffic", Usage: "count the bytes on the link of a host or site", ArgsUsage: "HOST", Action: traffic},
			siteCommand(),
			slowCommand(),
		},
	}
}

// action is an operation on a testbed host. It is a method expression of Host, which is why the host
// parameter comes before the context.
type action func(*testbed.Host, context.Context) error

// control returns a command that performs one of several actions on a host.
func control(name, usage string, actions map[string]action) *cli.Command {
	words := strings.Join(slices.Sorted(maps.Keys(actions)), "|")
	return &cli.Command{
		Name: name, Usage: usage, ArgsUsage: "HOST " + words,
		Action: func(c *cli.Context) error {
			act, ok := actions[c.Args().Get(1)]
			if !ok || c.NArg() != 2 {
				return fmt.Errorf("usage: testbed %s HOST %s", name, words)
			}
			bed, err := testbed.Open(c.String("bed"), zap.NewNop())
			if err != nil {
				return err
			}
			host, err := bed.Lookup(c.Args().First())
			if err != nil {
				return err
			}
			return act(host, c.Context)
		},
	}
}

// checkCheckout fails if the test images cannot be built in the current directory.
func checkCheckout(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, "go", "list", "-m").Output()
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("cannot build the test images: %w; install Go, or use --images=false", err)
	}
	if err == nil && slices.Contains(strings.Fields(string(out)), "github.com/shoal-cluster/shoal") {
		return nil
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return fmt.Errorf("cannot build the test images: go list -m: %s", strings.TrimSpace(string(exit.Stderr)))
	}
	if err != nil {
		return fmt.Errorf("cannot build the test images: go list -m: %w", err)
	}
	return errors.New("cannot build the test images: the current directory is not in a checkout of shoal; " +
		"run this command there, or use --images=false")
}

func up(c *cli.Context) error {
	// Validate before creating anything, so that a mistake does not leave a partially created testbed.
	if c.Bool("images") {
		if err := checkCheckout(c.Context); err != nil {
			return err
		}
	}
	if c.Bool("daemon") {
		if _, err := os.Stat(c.String("shoal")); err != nil {
			return fmt.Errorf("cannot find the shoal binary: %w; run \"make build\", or give its path with --shoal", err)
		}
	}
	config := zap.NewDevelopmentConfig()
	config.Level.SetLevel(zap.InfoLevel) // Debug messages are only useful for diagnosing failed tests.
	log, err := config.Build()
	if err != nil {
		return err
	}
	bed, err := testbed.New(testbed.Config{
		Name: c.String("bed"), Hosts: c.Int("hosts"), Shoal: c.String("shoal"), Log: log, Engines: c.StringSlice("engine"),
	})
	if err != nil {
		return err
	}
	if err := bed.Up(c.Context); err != nil {
		return err
	}
	if c.Bool("images") {
		if err := bed.ImportWeb(c.Context, "."); err != nil {
			return err
		}
	}
	if c.Bool("daemon") {
		if err := bed.StartShoal(c.Context); err != nil {
			return err
		}
	}
	return show(bed)
}

func list(*cli.Context) error {
	names, err := testbed.List()
	for _, name := range names {
		fmt.Println(name)
	}
	return err
}

func status(c *cli.Context) error {
	bed, err := testbed.Open(c.String("bed"), zap.NewNop())
	if err != nil {
		return err
	}
	return show(bed)
}

func show(bed *testbed.Bed) error {
	fmt.Printf("bed %s in %s\n", bed.Name(), bed.Dir())
	for _, h := range bed.Hosts() {
		engine, err := h.EngineRunning()
		if err != nil {
			return err
		}
		shoal, err := h.ShoalRunning()
		if err != nil {
			return err
		}
		fmt.Printf("%-7s %-15s engine: %-5t shoal: %-5t unix://%s\n", h.Name, h.IP, engine, shoal, h.Socket())
	}
	fmt.Printf("%-7s %s\n", bed.Client().Name, bed.Client().IP)
	for _, s := range bed.Sites() {
		fmt.Printf("%-7s %-15s %s NAT for %s\n", s.Config().Name, s.Router().IP, s.Config().NAT, s.Config().Subnet)
	}
	return nil
}

func execute(c *cli.Context) error {
	if c.NArg() < 2 {
		return errors.New("usage: testbed exec HOST COMMAND [ARG...]")
	}
	bed, err := testbed.Open(c.String("bed"), zap.NewNop())
	if err != nil {
		return err
	}
	host, err := bed.Lookup(c.Args().First())
	if err != nil {
		return err
	}
	cmd := host.Command(context.WithoutCancel(c.Context), c.Args().Tail()...) // the command receives Ctrl-C itself
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := host.StartOn(cmd); err != nil {
		return err
	}
	err = cmd.Wait()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return exitCode(exit.ExitCode())
	}
	return err
}

func logs(c *cli.Context) error {
	bed, err := testbed.Open(c.String("bed"), zap.NewNop())
	if err != nil {
		return err
	}
	hosts := bed.Hosts()
	if c.NArg() > 0 {
		hosts = nil
		for _, name := range c.Args().Slice() {
			h, err := bed.Lookup(name)
			if err != nil {
				return err
			}
			hosts = append(hosts, h)
		}
	}
	for _, h := range hosts {
		fmt.Printf("# %s: %s\n%s", h.Name, filepath.Clean(h.LogDir()), h.TailLogs(c.Int("tail")))
	}
	return nil
}
