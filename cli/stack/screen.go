package stack

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/progress"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

func progressFlag() *flags.Flag {
	usage := `How to show progress in a terminal: "auto" has one line for each service, "plain" has every step and the output of builds`
	return flags.Var("progress", "", "string", usage, flags.OneOf([]string{"auto", "plain"})).WithDefault(`"auto"`)
}

// screen shows a deployment in a terminal: one line for each build and each changed service, updated in place.
//
// Rows are live only during a build or a copy, and after the plan was accepted. In between, other code may print
// warnings and ask questions.
type screen struct {
	cli *command.CLI

	mu    sync.Mutex
	block progress.Block
	// title is printed before the first change, so a deployment that changes nothing does not have it.
	title []string
	paths []compose.MountedPath
	// step is the build or copy in progress, or nil. node and output belong to the build.
	step           *progress.Row
	node           string
	output         tail
	hasFailedBuild bool
	services       serviceRows
	// closing has the lines that follow the rows.
	closing []string
	err     error

	stopClock func()
}

// useScreen switches the printer to the layout for terminals, if the output and the flags allow that. The caller must then
// call printer.finish.
func (p *printer) useScreen(in command.Input, stack string) {
	isPlain := cmp.Or(in.Text("progress"), os.Getenv("COMPOSE_PROGRESS")) == "plain" || os.Getenv("TERM") == "dumb" ||
		cmp.Or(in.Text("ansi"), os.Getenv("COMPOSE_ANSI")) == "never"
	if p.quiet || p.detach || isPlain || !command.IsInteractive(p.cli.Out) {
		return
	}
	p.screen = &screen{cli: p.cli, block: progress.Block{Out: p.cli.Out}, services: serviceRows{stack: stack}}
	p.screen.startClock()
}

// announce says what "shoal up" deploys.
func (p *printer) announce(stack *compose.Stack, files []string) {
	title := fmt.Sprintf("Deploying stack %s from %s", stack.Name, strings.Join(files, ", "))
	switch {
	case p.screen != nil:
		p.screen.setTitle(title, stack)
	case !p.quiet:
		_, _ = fmt.Fprintln(p.cli.Out, title)
		p.printNotes(stack)
	}
}

func (s *screen) setTitle(title string, stack *compose.Stack) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.title = []string{title}
	for _, note := range stack.Notes {
		s.title = append(s.title, capitalized(note))
	}
	for _, service := range stack.Services {
		s.block.NameWidth = max(s.block.NameWidth, len(service.Key), len("build"))
	}
}

// clockInterval is how often the times in the rows are updated.
const clockInterval = 250 * time.Millisecond

func (s *screen) startClock() {
	ctx, cancel := context.WithCancel(context.Background())
	var clock sync.WaitGroup
	clock.Go(func() {
		for notify.Sleep(ctx, clockInterval) {
			s.mu.Lock()
			s.draw()
			s.mu.Unlock()
		}
	})
	s.stopClock = func() {
		cancel()
		clock.Wait()
	}
}

func (s *screen) draw() {
	rows := s.services.visible()
	if s.step != nil {
		rows = []progress.Row{*s.step}
	}
	s.check(s.block.Show(rows, time.Now()))
}

func (s *screen) check(err error) {
	if err != nil && s.err == nil {
		s.err = fmt.Errorf("show progress: %w", err)
	}
}

// show updates the rows. If they do not represent the event, printLines prints it above them.
func (s *screen) show(event events.Event, printLines func(events.Event)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.take(event) {
		s.check(s.block.Show(nil, time.Now()))
		printLines(event)
	}
	s.draw()
}

// take reports whether the screen has all that there is to show of an event.
func (s *screen) take(event events.Event) bool {
	switch e := event.(type) {
	case deploy.BuildStarted:
		s.node = e.Node
		s.setStep("build", fmt.Sprintf("%s on %s", s.services.shortName(e.Service), e.Node))
	case deploy.BuildOutput:
		s.output.add(e.Text)
		if step := lastBuildStep(e.Text); step != "" {
			s.setStep("build", s.services.shortName(e.Service)+": "+step)
		}
	case deploy.BuildEnded:
		s.endBuild(e)
	case deploy.Copying:
		s.setStep("copy", e.String())
		if e.Done {
			s.endStep(progress.Done, e.String())
		}
	case deploy.PathMounted:
		s.paths = append(s.paths, e.MountedPath)
	case deploy.Applying:
		s.begin(e.Plan)
		return false
	case deploy.Detached:
		s.check(s.block.Show(nil, time.Now())) // This also erases the "^C".
		s.keepRows()
		return false
	case events.Entry:
		return s.takeEntry(e)
	case deploy.BuildSkipped:
	default:
		return false
	}
	return true
}

func (s *screen) takeEntry(e events.Entry) bool {
	switch {
	case e.Type == api.EventReleased && e.Release.Result == api.ReleaseSucceeded, e.Type == api.EventNotice && s.services.isReverting:
		s.closing = append(s.closing, e.String()) // The result, also of a cancellation, belongs below the rows.
	case e.Type != api.EventReleased: // The error describes any other result.
		return s.services.update(e, time.Now())
	}
	return true
}

func (s *screen) print(lines ...string) {
	for _, line := range lines {
		_, err := fmt.Fprintln(s.cli.Out, line)
		s.check(err)
	}
}

func (s *screen) printTitle() {
	s.print(s.title...)
	s.title = nil
}

func (s *screen) begin(plan *deploy.Plan) {
	if plan.Empty() {
		return
	}
	s.printTitle()
	for _, path := range s.paths {
		getsNewService := func(c api.PlannedChange) bool {
			return c.Action == planner.Create && slices.Contains(path.Services, c.Name)
		}
		if path.IsNewVolume || path.InitialData != "" || slices.ContainsFunc(plan.Changes, getsNewService) {
			s.print(path.Text)
		}
	}
	s.services.plan(plan.Steps)
}

func (s *screen) setStep(name, state string) {
	if s.step == nil {
		s.printTitle()
		s.step = &progress.Row{Name: name}
	}
	s.step.Set(progress.Working, state, time.Now())
}

func (s *screen) endStep(stage progress.Stage, state string) {
	if s.step == nil {
		return
	}
	s.step.Set(stage, state, time.Now())
	s.check(s.block.Keep([]progress.Row{*s.step}, time.Now()))
	s.step = nil
}

func (s *screen) endBuild(e deploy.BuildEnded) {
	what := fmt.Sprintf("image of %s on %s (%s)", s.services.shortName(e.Service), s.node, e.Platform)
	if e.Err == nil {
		s.endStep(progress.Done, what)
	} else {
		s.hasFailedBuild = true
		s.endStep(progress.Failed, "failed: "+what)
		_, err := s.cli.Err.Write(s.output)
		s.check(err)
	}
	s.output = nil
}

// lastBuildStep returns the last line of a build's output that says what the build is doing, or "".
func lastBuildStep(output string) (step string) {
	for line := range strings.Lines(output) {
		first, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch {
		case first == "Step" || first == "Sending":
			step = first + " " + rest
		case strings.HasPrefix(first, "#") && (strings.HasPrefix(rest, "[") || rest == "exporting to image"):
			step = rest
		}
	}
	return step
}

func (s *screen) keepRows() {
	s.check(s.block.Keep(s.services.visible(), time.Now()))
	s.services.rows = nil
}

// close leaves the final rows on the screen. err is the result of the deployment.
func (s *screen) close(err error) error {
	s.stopClock()
	if s.step != nil {
		s.endStep(progress.Failed, s.step.State)
	}
	if resultOf(err) != api.ReleaseTimedOut { // After a timeout, the cluster may continue the deployment.
		s.services.end(err == nil, time.Now())
	}
	s.keepRows()
	s.print(s.closing...)
	return s.err
}
