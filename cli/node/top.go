package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	dockerclient "github.com/docker/docker/client"
	"github.com/moby/term"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/top"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/internal/usageview"
)

const (
	// topEvery is how often "shoal top" refreshes its metrics. topFirst is the time between the first two
	// samples, which are both needed to compute rates.
	topEvery = 2 * time.Second
	topFirst = time.Second
	// topTimeout limits how long one slow cluster can delay the display when several clusters are shown.
	topTimeout = 5 * time.Second
)

// TopCommand returns the "shoal top" command.
func TopCommand() command.Spec {
	return command.Spec{
		Name: "top", Args: "[SERVICE]", Usage: "Show live resource usage of services, a service's tasks, or nodes",
		Targets: command.FirstArgument, Arity: command.Arity{Min: 0, Max: 1}, Run: runTop,
		Flags: flags.Set{
			flags.Text("format", "", format.Usage),
			flags.Bool("no-stream", "", "Disable streaming and only pull the first result"),
			command.NoTruncFlag(),
			flags.Bool("nodes", "", "Show resource usage by node; 100% CPU means one core, as it does for tasks"),
			flags.Bool("tasks", "", "Show the tasks of all services"),
			flags.Var("sort", "", "string", "Sort by "+api.OrList(usageview.Orders()...), flags.OneOf(usageview.Orders())).WithDefault(`"cpu"`),
		},
		Examples: topExamples,
	}
}

// topView holds the state of one run of "shoal top".
type topView struct {
	*command.CLI
	view          usageview.View
	filter        endpoint.ServiceFilter
	clusters      []*topCluster
	order, format string
	full          bool

	rows  []usageview.Row
	notes []string
}

func runTop(ctx context.Context, cli *command.CLI, in command.Input) error {
	t := &topView{CLI: cli, order: "cpu", format: in.Text("format"), full: in.Bool("no-trunc")}
	if in.Changed("sort") {
		t.order = in.Text("sort")
	}
	switch {
	case in.Bool("nodes") && (in.Bool("tasks") || len(in.Args) > 0):
		return errors.New("--nodes cannot be combined with --tasks or a service name")
	case in.Bool("nodes"):
		t.view = usageview.Nodes
	case in.Bool("tasks") || len(in.Args) > 0:
		t.view = usageview.Tasks
	}
	if len(in.Args) > 0 {
		t.filter.Service = in.Args[0]
	}
	for _, name := range cli.Contexts {
		c := &topCluster{CLI: cli.Of(ctx, name), name: name, watch: usageview.NewWatch(t.view)}
		defer c.Close()
		t.clusters = append(t.clusters, c)
	}
	if t.clusters == nil {
		t.clusters = []*topCluster{{CLI: cli, watch: usageview.NewWatch(t.view)}}
	}
	if err := t.observe(ctx); err != nil {
		return err
	}
	fd, terminal := term.GetFdInfo(visible.Raw(cli.Out))
	if terminal && !in.Bool("no-stream") && t.format == "" {
		return t.live(ctx, fd)
	}
	for wait := topFirst; ; wait = topEvery {
		if !notify.Sleep(ctx, wait) {
			return nil // interrupted by the user
		}
		if err := t.observe(ctx); err != nil {
			return err
		}
		if err := t.print(); err != nil || in.Bool("no-stream") {
			return err
		}
	}
}

// topCluster is one of the clusters that "shoal top" shows.
type topCluster struct {
	*command.CLI
	name  string // name of the cluster's login; "" if only one cluster is shown
	watch *usageview.Watch

	rows  []usageview.Row
	notes []string
	err   error
}

// observe fetches the usage metrics. When several clusters are shown, a cluster that does not respond only
// adds a note to the output. It is an error only if no cluster responds.
func (t *topView) observe(ctx context.Context) error {
	if c := t.clusters[0]; c.name == "" {
		c.observe(ctx, t.filter)
		t.rows, t.notes = c.rows, c.notes
		return c.err
	}
	ctx, cancel := context.WithTimeout(ctx, topTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for _, c := range t.clusters {
		asking.Go(func() { c.observe(ctx, t.filter) })
	}
	asking.Wait()
	t.rows, t.notes = nil, nil
	for _, c := range t.clusters {
		if c.err != nil {
			c.rows, c.notes = nil, []string{c.Explain(c.err)}
		}
		for _, r := range c.rows {
			r.Name = c.name + "/" + r.Name
			t.rows = append(t.rows, r)
		}
		for _, note := range c.notes {
			t.notes = append(t.notes, c.name+": "+note)
		}
	}
	if !slices.ContainsFunc(t.clusters, func(c *topCluster) bool { return c.err == nil }) {
		return errors.New(strings.Join(t.notes, "\n"))
	}
	return nil
}

func (c *topCluster) observe(ctx context.Context, filter endpoint.ServiceFilter) {
	u, err := c.Cluster().Usage(ctx, filter)
	c.err = err
	if err == nil {
		c.rows, c.notes = c.watch.Observe(u)
	}
}

// print writes the rows as text. Notes about nodes without metrics go to stderr, so that scripts can parse stdout.
func (t *topView) print() error {
	for _, note := range t.notes {
		command.PrintWarning(t.Err, visible.Text(note))
	}
	usageview.Sort(t.rows, t.order)
	return t.PrintTable(top.Table(t.rows, t.view, t.full), t.format)
}

// These escape sequences switch to the terminal's alternate screen and back, which preserves the content of
// the main screen.
const (
	enterScreen = "\x1b[?1049h\x1b[?25l"
	leaveScreen = "\x1b[?25h\x1b[?1049l"
)

// live updates the screen until the user quits.
func (t *topView) live(ctx context.Context, fd uintptr) (err error) {
	ctx, quit := context.WithCancel(ctx)
	defer quit()
	keys := make(chan byte)
	in, terminal := term.GetFdInfo(t.In)
	if terminal {
		state, err := term.SetRawTerminal(in)
		if err != nil {
			return fmt.Errorf("switch the terminal to raw mode: %w", err)
		}
		defer func() { _ = term.RestoreTerminal(in, state) }()
		// A read from a terminal cannot be interrupted, so this goroutine runs until the process exits.
		go readKeys(ctx, t.In, keys)
	}
	if _, err := io.WriteString(visible.Raw(t.Out), enterScreen); err != nil {
		return err
	}
	defer func() { _, _ = io.WriteString(visible.Raw(t.Out), leaveScreen) }()
	resized := make(chan struct{}, 1)
	defer command.OnResize(fd, func() {
		select {
		case resized <- struct{}{}:
		default:
		}
	})()

	next, answered := time.NewTimer(topFirst), time.Now()
	defer next.Stop()
	for {
		if err := t.paint(fd, terminal); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-resized:
		case key := <-keys:
			if strings.IndexByte("q\x03\x04", key) >= 0 {
				return nil
			}
			if order, ok := top.Keys()[key]; ok {
				t.order = order
			}
		case <-next.C:
			start := time.Now()
			err := t.observe(ctx)
			switch {
			case ctx.Err() != nil:
				return nil
			case dockerclient.IsErrConnectionFailed(err) && time.Since(answered) < command.UnreachableFor:
				t.notes = []string{"the daemon is not responding; trying again"}
			case err != nil:
				return err
			default:
				answered = time.Now()
			}
			next.Reset(max(topEvery, 10*time.Since(start))) // poll less often if the cluster is large and slow to respond
		}
	}
}

func readKeys(ctx context.Context, in io.Reader, keys chan<- byte) {
	var key [1]byte
	for {
		if _, err := in.Read(key[:]); err != nil {
			return
		}
		select {
		case keys <- key[0]:
		case <-ctx.Done():
			return
		}
	}
}

// paint draws the rows on the screen. Lines end with "\r\n", because a terminal in raw mode does not return
// to the first column automatically.
func (t *topView) paint(fd uintptr, keys bool) error {
	width, height := 80, 24
	if size, err := term.GetWinsize(fd); err == nil && size.Width > 0 && size.Height > 0 {
		width, height = int(size.Width), int(size.Height)
	}
	rows := slices.Clone(t.rows)
	usageview.Sort(rows, t.order)
	lines := top.Screen(rows, t.notes, t.view, t.order, keys, width, height)
	_, err := io.WriteString(visible.Raw(t.Out), "\x1b[H"+strings.Join(lines, "\x1b[K\r\n")+"\x1b[K\x1b[J")
	return err
}
