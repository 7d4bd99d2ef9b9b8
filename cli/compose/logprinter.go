package compose

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/task/logstream"
)

// logPrinter prints the lines of containers as Compose does. It is safe for concurrent use.
type logPrinter struct {
	cli *command.CLI
	out io.Writer
	// escapes is set for a terminal, on which a container's control codes could erase or forge the lines of others.
	escapes, hasPrefix, hasColors, hasTimestamps bool

	mu sync.Mutex
	// names maps the full names of services, and the IDs of their tasks, to what the prefix shows.
	names   map[string]string
	colors  map[string]string
	width   int
	printed map[logSource]logPosition
}

func newLogPrinter(cli *command.CLI, in command.Input) *logPrinter {
	ansi := setting(in, "ansi", "COMPOSE_ANSI")
	noColors := ansi == "never" || in.Bool("no-color") || in.Bool("no-ansi") || os.Getenv("NO_COLOR") != ""
	return &logPrinter{
		cli: cli, out: visible.Raw(cli.Out), escapes: command.IsTerminal(cli.Out),
		hasPrefix: !in.Bool("no-log-prefix"), hasTimestamps: in.Bool("timestamps"),
		hasColors: !noColors && (ansi == "always" || command.ShowsColor(cli.Out)),
		names:     map[string]string{}, colors: map[string]string{}, printed: map[logSource]logPosition{},
	}
}

// learn records the names of a service's containers.
func (p *logPrinter) learn(s *deployed) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.names[s.Spec.Name] = s.key
	for _, c := range s.tasks {
		p.names[c.ID] = c.shortName()
		p.width = max(p.width, len(c.shortName()))
	}
}

// makeRoom aligns the lines for a name that has not appeared yet.
func (p *logPrinter) makeRoom(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.width = max(p.width, len(name))
}

func (p *logPrinter) format(line api.LogLine) string {
	text := line.Text
	if p.escapes {
		text = visible.WithColors(text)
	}
	if p.hasTimestamps {
		text = line.Time.UTC().Format(logstream.TimeLayout) + " " + text
	}
	if !p.hasPrefix {
		return text + "\n"
	}
	name := visible.Text(p.nameOf(line))
	p.width = max(p.width, len(name))
	prefix := fmt.Sprintf("%-*s  | ", p.width, name)
	if p.hasColors {
		palette := []string{"36", "33", "32", "35", "34", "96", "93", "92", "95", "94"}
		p.colors[name] = cmp.Or(p.colors[name], palette[len(p.colors)%len(palette)])
		prefix = "\x1b[" + p.colors[name] + "m" + prefix + "\x1b[0m"
	}
	return prefix + text + "\n"
}

// nameOf returns the name of a line's container, also if its task is too new or too old to be known.
func (p *logPrinter) nameOf(line api.LogLine) string {
	if name, isKnown := p.names[line.TaskID]; isKnown {
		return name
	}
	place := strings.TrimPrefix(line.Task, line.Service+".")
	if len(place) >= len(line.TaskID) {
		place = "1" // The task is named after the ID of its node.
	}
	return cmp.Or(p.names[line.Service], line.Service) + "-" + place
}

// printNote prints a line of this command between the lines of the log.
func (p *logPrinter) printNote(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintln(p.out, visible.Text(text))
}

// request returns the function that prints the lines of one request. It skips the lines that other requests have had, so
// requests may overlap. Lines are counted, because several can have the same time and text.
func (p *logPrinter) request() func(api.LogLine) error {
	positions := map[logSource]logPosition{}
	return func(line api.LogLine) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if line.Stream == api.LogGap {
			p.cli.Warnf("%s", visible.Text(line.Text))
			return nil
		}
		source := logSource{task: line.TaskID, stream: line.Stream}
		at := positions[source].next(line.Time)
		positions[source] = at
		if !at.isAfter(p.printed[source]) {
			return nil
		}
		p.printed[source] = at
		_, err := io.WriteString(p.out, p.format(line))
		return err
	}
}

type logSource struct{ task, stream string }

// logPosition identifies a line by the latest time so far, and by the number of lines since that time.
type logPosition struct {
	time  time.Time
	count int
}

func (p logPosition) next(at time.Time) logPosition {
	if at.After(p.time) {
		return logPosition{time: at, count: 1}
	}
	return logPosition{time: p.time, count: p.count + 1}
}

func (p logPosition) isAfter(other logPosition) bool {
	return cmp.Or(p.time.Compare(other.time), cmp.Compare(p.count, other.count)) > 0
}
