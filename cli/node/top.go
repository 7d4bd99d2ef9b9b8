package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/client"
	"github.com/moby/term"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/cli/top"
	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/internal/visible"
)

const (
	// topEvery is how often the figures are updated, and topFirst the time between the first two observations, without
	// which there are no rates.
	topEvery = 2 * time.Second
	topFirst = time.Second
	// topTimeout is how long one of several clusters may hold up the others.
	topTimeout = 5 * time.Second
)

// TopCommand is "shoal top".
func TopCommand() command.Spec {
	return command.Spec{
		Name: "top", Args: "[SERVICE]", Usage: "Display what services, the tasks of a service, or nodes use, live",
		Arity: command.Arity{Min: 0, Max: 1}, Run: runTop,
		Flags: flags.Set{
			flags.Text("format", "", format.Usage),
			flags.Bool("no-stream", "", "Disable streaming and only pull the first result"),
			flags.Bool("no-trunc", "", "Do not truncate output"),
			flags.Bool("nodes", "", "Show the nodes; as for tasks, 100% CPU is one core"),
			flags.Bool("tasks", "", "Show the tasks of all services"),
			flags.Var("sort", "", "string", "Sort by "+api.OrList(top.Orders()...), flags.OneOf(top.Orders())).WithDefault(`"cpu"`),
		},
	}
}

// topView is one run of the command.
type topView struct {
	*command.CLI
	view          top.View
	path          string
	clusters      []*topCluster
	order, format string
	full          bool

	rows  []top.Row
	notes []string
}

func runTop(ctx context.Context, cli *command.CLI, in command.Input) error {
	t := &topView{CLI: cli, path: "/shoal/usage", order: "cpu", format: in.Text("format"), full: in.Bool("no-trunc")}
	if in.Changed("sort") {
		t.order = in.Text("sort")
	}
	switch {
	case in.Bool("nodes") && (in.Bool("tasks") || len(in.Args) > 0):
		return errors.New("--nodes shows all nodes: leave out --tasks and the service")
	case in.Bool("nodes"):
		t.view = top.Nodes
	case in.Bool("tasks") || len(in.Args) > 0:
		t.view = top.Tasks
	}
	if len(in.Args) > 0 {
		t.path += "?" + url.Values{"service": in.Args}.Encode()
	}
	for _, name := range cli.Contexts {
		c := &topCluster{CLI: cli.Of(ctx, name), name: name, watch: top.NewWatch(t.view)}
		defer c.Close()
		t.clusters = append(t.clusters, c)
	}
	if t.clusters == nil {
		t.clusters = []*topCluster{{CLI: cli, watch: top.NewWatch(t.view)}}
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

// topCluster is one of the clusters that are shown.
type topCluster struct {
	*command.CLI
	name  string // of its login; "" if there is only one
	watch *top.Watch

	rows  []top.Row
	notes []string
	err   error
}

// observe asks for the figures. Of several clusters, one that does not answer is only a note, unless none does.
func (t *topView) observe(ctx context.Context) error {
	if c := t.clusters[0]; c.name == "" {
		c.observe(ctx, t.path)
		t.rows, t.notes = c.rows, c.notes
		return c.err
	}
	ctx, cancel := context.WithTimeout(ctx, topTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for _, c := range t.clusters {
		asking.Go(func() { c.observe(ctx, t.path) })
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

func (c *topCluster) observe(ctx context.Context, path string) {
	var u api.ClusterUsage
	switch c.err = c.Ask(ctx, http.MethodGet, path, nil, &u); {
	case errdefs.IsNotFound(c.err) && strings.Contains(c.err.Error(), "page not found"):
		c.err = errors.New("the leader's version of shoal has no figures; upgrade it")
	case c.err == nil:
		c.rows, c.notes = c.watch.Observe(u)
	}
}

// print writes the rows as text. Nodes without figures are named on stderr, so that scripts can read the rest.
func (t *topView) print() error {
	for _, note := range t.notes {
		fmt.Fprintln(t.Err, visible.Text(note))
	}
	top.Sort(t.rows, t.order)
	return top.Table(t.rows, t.view, t.full).Write(t.Out, t.format)
}

// These switch to the terminal's second screen and back, so that the first one stays as it was.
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
		// A read from a terminal cannot be interrupted; it ends with this process.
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
			case client.IsErrConnectionFailed(err) && time.Since(answered) < command.UnreachableFor:
				t.notes = []string{"the daemon does not answer; trying again"}
			case err != nil:
				return err
			default:
				answered = time.Now()
			}
			next.Reset(max(topEvery, 10*time.Since(start))) // a large cluster takes longer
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

// paint shows the rows. In raw mode, the terminal does not return to the first column by itself.
func (t *topView) paint(fd uintptr, keys bool) error {
	width, height := 80, 24
	if size, err := term.GetWinsize(fd); err == nil && size.Width > 0 && size.Height > 0 {
		width, height = int(size.Width), int(size.Height)
	}
	rows := slices.Clone(t.rows)
	top.Sort(rows, t.order)
	lines := top.Screen(rows, t.notes, t.view, t.order, keys, width, height)
	_, err := io.WriteString(visible.Raw(t.Out), "\x1b[H"+strings.Join(lines, "\x1b[K\r\n")+"\x1b[K\x1b[J")
	return err
}
