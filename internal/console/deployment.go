package console

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/health"
)

// A deployment continues if the user closes the page, because a partly deployed stack is useless. The node
// that runs the deployment keeps its output for a while. Other nodes show only the state of the services,
// which every node knows.

const (
	// deployTimeout is the timeout for a deployment. By then, the deployment has either submitted all services or
	// is waiting for a dependency.
	deployTimeout = 15 * time.Minute
	// earlyFailureWait is how long the response to the browser waits for the deployment to be rejected, so that the
	// error can be shown next to the stack file.
	earlyFailureWait = 2 * time.Second
	// keptRuns limits the number of deployments kept in memory, and maxOutput limits the bytes kept of each
	// output stream.
	keptRuns  = 50
	maxOutput = 256 << 10
)

// runs holds the most recent deployment for each combination of user and stack.
type runs struct {
	mu   sync.Mutex
	last map[string]*run
}

// noPlan is the plan ID of a rollback or a change of variables.
const noPlan = ""

// run is one execution of "stack deploy".
type run struct {
	began time.Time
	ended chan struct{}
	// planID identifies the stack file, the cluster state and the confirmations. It is noPlan for other runs.
	planID string

	// steps holds the deployment's progress messages. errs holds its warnings and errors, including the last
	// log lines of failed tasks.
	steps, errs capturedOutput
	failed      bool
	// frame is the deployment progress that has already been written to the output in the steps field.
	frame health.Frame
}

// capturedOutput collects the output messages of a running action or deployment. Other goroutines may read
// the output concurrently.
type capturedOutput struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// addLine appends a message to the output, with control characters escaped as in the CLI. Output beyond
// maxOutput bytes is dropped.
func (s *capturedOutput) addLine(text string) {
	var line bytes.Buffer
	escaped := visible.NewWriter(&line)
	fmt.Fprintln(escaped, text)
	_ = escaped.Flush() // The error is ignored, because writing to an in-memory buffer cannot fail.
	s.mu.Lock()
	defer s.mu.Unlock()
	s.text.Write(line.Bytes()[:min(line.Len(), maxOutput-s.text.Len())])
}

func (s *capturedOutput) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.TrimSpace(s.text.String())
}

func (r *run) over() bool {
	select {
	case <-r.ended:
		return true
	default:
		return false
	}
}

// add records a deployment and drops the oldest deployments above the limit. It returns false if the same plan
// is still being deployed, as after a double click. Any other deployment replaces the record of a running one,
// because the leader decides which of the two waits or is superseded.
func (a *runs) add(key string, r *run) (ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if old := a.last[key]; old != nil && !old.over() && r.planID != noPlan && old.planID == r.planID {
		return false
	}
	if a.last == nil {
		a.last = map[string]*run{}
	}
	a.last[key] = r
	for len(a.last) > keptRuns {
		oldest := key
		for k, o := range a.last {
			if o.began.Before(a.last[oldest].began) {
				oldest = k
			}
		}
		delete(a.last, oldest)
	}
	return true
}

// putBack shows an earlier deployment again, after the one that replaced its record was refused.
func (a *runs) putBack(key string, earlier, refused *run) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.last[key] == refused {
		a.last[key] = earlier
	}
}

func (a *runs) of(key string) *run {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.last[key]
}

// begin starts to deploy a draft stack file. It returns false if the deployment fails immediately, and then
// stores the error in the draft.
func (s *console) begin(d *draft, request *http.Request) bool {
	v, err := s.visit(request)
	if err != nil {
		d.Failed = err.Error()
		return false
	}
	defer v.conn.Close()
	who, err := v.rights()
	if err != nil {
		d.Failed = plain(err)
		return false
	}
	index, err := strconv.ParseUint(request.PostFormValue("index"), 10, 64)
	if err != nil {
		d.Failed = "The form has no valid plan index. Review the new plan, then deploy again."
		return false
	}
	planID := fmt.Sprintf("%s %d %q", d.hash(), index, d.confirmed)
	err = s.startRun(request.Context(), runKey(who.Rights, d.Stack), planID, func(ctx context.Context, r *run) error {
		return r.deploy(ctx, v, d, index)
	})
	if err != nil {
		d.Failed = err.Error()
		return false
	}
	return true
}

func runKey(who api.Rights, stack string) string { return who.ID + "\n" + stack }

// startRun starts a deployment or a rollback in the background. It returns an error if the work fails immediately.
func (s *console) startRun(ctx context.Context, key, planID string, work func(context.Context, *run) error) error {
	r := &run{began: time.Now(), ended: make(chan struct{}), planID: planID}
	earlier := s.runs.of(key)
	if !s.runs.add(key, r) {
		return nil // The next page shows the deployment that is already running.
	}
	ctx = context.WithoutCancel(ctx) // The API checks the user's permissions for each step.
	go func() {
		defer close(r.ended)
		if err := s.recovering("stack deploy", func() error { return work(ctx, r) }); err != nil {
			r.errs.addLine(err.Error())
			r.failed = true
		}
	}()
	select {
	case <-r.ended:
		if r.failed {
			if earlier != nil && !earlier.over() {
				s.runs.putBack(key, earlier, r)
			}
			return errors.New(r.errs.String())
		}
	case <-time.After(earlyFailureWait):
	}
	return nil
}

// deploy deploys the stack file that the user has edited, and records the progress. It deploys only if the
// stack's state is unchanged since the plan was made, which is checked with the given index.
func (r *run) deploy(ctx context.Context, v *visit, d *draft, index uint64) error {
	deployer := deploy.Deployer{Cluster: v.cluster, OnEvent: r.record, Ask: d.ask}
	stack, err := d.load(ctx, v.cluster, d.Stack, r.errs.addLine)
	if err != nil {
		if !compose.ValidName(d.Stack) {
			return err
		}
		return deployer.RecordRefusal(ctx, d.Stack, err)
	}
	options := d.options()
	options.IfIndex = &index
	options.Timeout = deployTimeout
	return deployer.Deploy(ctx, stack, options)
}

// record adds an event to the output.
func (r *run) record(event deploy.Event) {
	switch e := event.(type) {
	case deploy.Warning, deploy.RemovalFailed:
		r.errs.addLine(e.String())
	case deploy.Progress:
		for _, line := range health.Changes(r.frame, e.Frame) {
			r.steps.addLine(line)
		}
		r.frame = e.Frame
	default:
		if text := e.String(); text != "" {
			r.steps.addLine(text)
		}
	}
}

// deployment is the data for the page that shows the progress of a stack's deployment.
type deployment struct {
	Name     string
	Services []api.ServiceOverview
	Ready    int
	runStatus
}

// runStatus is the progress of a deployment that was started in the console.
type runStatus struct {
	// Known is true if this node ran this user's most recent deployment of the stack.
	Known, Over, Failed bool
	Began               time.Time
	Steps, Errors       string
}

func (s *console) deployment(v *visit) (any, error) {
	d := deployment{Name: v.name()}
	all, err := v.cluster.Overview(v.Context(), endpoint.ServiceFilter{})
	if err != nil {
		return nil, err
	}
	for _, service := range all.Services {
		if service.Stack == d.Name {
			d.Services = append(d.Services, service)
			if health.Settled(service.Condition) {
				d.Ready++
			}
		}
	}
	d.runStatus, err = s.runStatus(v, d.Name)
	return d, err
}

func (s *console) runStatus(v *visit, stack string) (d runStatus, err error) {
	who, err := v.rights()
	if err != nil {
		return d, err
	}
	if r := s.runs.of(runKey(who.Rights, stack)); r != nil {
		d.Over = r.over()
		d.Known, d.Began, d.Steps, d.Errors = true, r.began, r.steps.String(), r.errs.String()
		d.Failed = d.Over && r.failed
	}
	return d, nil
}

func (d deployment) httpStatus() int {
	if !d.Known && len(d.Services) == 0 {
		return http.StatusNotFound
	}
	return http.StatusOK
}

// Condition returns the overall status of the deployment.
func (d deployment) Condition() api.Condition {
	switch {
	case d.Failed:
		return api.Failing
	case d.Known && !d.Over:
		return api.Updating
	}
	return health.OfStack(d.Services)
}
