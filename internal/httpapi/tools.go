package httpapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// Tools runs shoal port-forward, cp and debug on any node. See cluster/tunnel/DESIGN.md.
type Tools interface {
	// OpenTool starts a tool, and returns the stream of its frames.
	OpenTool(ctx context.Context, nodeID string, r api.ToolRequest) (io.ReadWriteCloser, error)
	// KeepAwake starts a service that is scaled to zero, and keeps it running until release is called.
	KeepAwake(serviceID string) (release func())
}

const (
	// taskWait is how long a tool waits for a task that is starting or being replaced.
	taskWait = time.Minute
	// listenWait is how long a closed port of a new task is retried. A task without a health check or published ports
	// counts as running before it listens.
	listenWait = 10 * time.Second
)

// tool describes how one of the task tools differs from the others.
type tool struct {
	action string // action names the tool in the audit log.
	// needsHealthyTask and needsOnlyTask apply if the user names a service instead of a task.
	needsHealthyTask, needsOnlyTask bool
	// needsTaskNow is set for a tool that must not wait for a task, because it would reach the replacement.
	needsTaskNow bool
	prepare      func(*api.Task) (toolUse, error)
}

// toolUse is a tool's request for one task.
type toolUse struct {
	request  api.ToolRequest
	check    control.AccessCheck // check is an optional addition to the endpoint's permission.
	facts    []string            // The audit log gets the facts, so they must not contain secrets.
	warnings []string
}

// mayWrite reports whether the tool can change the files of the task.
func (u toolUse) mayWrite() bool {
	return u.request.Debug != nil || u.request.Copy != nil && u.request.Copy.ToTask
}

func portForwardTool(r *request, target serviceapi.Target, o api.ForwardOptions) tool {
	return tool{action: "port-forward", needsHealthyTask: true, prepare: func(t *api.Task) (toolUse, error) {
		return toolUse{
			request: api.ToolRequest{Forward: &o},
			check:   serviceapi.PortForwardCheck(r.control, target, t),
			facts:   []string{fmt.Sprintf("port %d", o.Port)},
		}, nil
	}}
}

func copyTool(_ *request, _ serviceapi.Target, o api.CopyOptions) tool {
	fact := "from " + o.Path
	if o.ToTask {
		fact = "to " + o.Path
	}
	return tool{action: "copy", needsOnlyTask: true, prepare: func(*api.Task) (toolUse, error) {
		return toolUse{request: api.ToolRequest{Copy: &o}, facts: []string{fact}}, nil
	}}
}

func signalTool(_ *request, _ serviceapi.Target, o api.SignalOptions) tool {
	return tool{action: "signal", needsOnlyTask: true, needsTaskNow: true, prepare: func(*api.Task) (toolUse, error) {
		return toolUse{request: api.ToolRequest{Signal: &o}, facts: []string{"signal " + o.Signal}}, nil
	}}
}

func processesTool(_ *request, _ serviceapi.Target, o api.ProcessOptions) tool {
	return tool{action: "top", needsOnlyTask: true, needsTaskNow: true, prepare: func(*api.Task) (toolUse, error) {
		return toolUse{request: api.ToolRequest{Processes: &o}}, nil
	}}
}

func debugTool(r *request, target serviceapi.Target, o api.DebugOptions) tool {
	return tool{action: "debug", prepare: func(t *api.Task) (use toolUse, err error) {
		use.request, use.warnings, err = serviceapi.AdmitDebug(r.Context(), r.control, target, t, o)
		if err != nil {
			return use, err
		}
		use.facts = []string{"image " + use.request.Debug.Image}
		if o.Privileged {
			use.facts = append(use.facts, "privileged")
			use.check = func(now *control.Control) error { return serviceapi.AllowPrivilegedExec(now, t) }
		}
		return use, nil
	}}
}

// bindTool returns the route of a task tool.
func bindTool[Options interface{ Validate() error }](s *server, e *endpoint.Spec, describe func(*request, serviceapi.Target, Options) tool) route {
	return bindRaw(e, func(w http.ResponseWriter, r *request) error {
		params, err := endpoint.DecodeParams[endpoint.ToolParams](r.Request)
		if err != nil {
			return err
		}
		target, err := serviceapi.FindTarget(r.control, r.vars["id"], e.Rights.Verb)
		if err != nil {
			return err
		}
		if params.DryRun {
			if _, err := target.Tasks(r.control.View(), false); err != nil && !errdefs.IsUnavailable(err) {
				return err
			}
			w.WriteHeader(http.StatusOK)
			return nil
		}
		options, err := readOptions[Options](r)
		if err != nil {
			return err
		}
		if err := options.Validate(); err != nil {
			return invalid("%v", err)
		}
		if w, err = r.stream(w, r.control.ServiceCheck(target.Service.ID, access.Read, e.Rights.Verb)); err != nil {
			return err
		}
		return s.serveTool(w, r, target, describe(r, target, options))
	})
}

// serveTool runs a tool on the best task of a target. It waits if a task is expected soon.
func (s *server) serveTool(w http.ResponseWriter, r *request, target serviceapi.Target, t tool) (err error) {
	if r.isStale || t.needsTaskNow { // No new task can appear without a quorum.
		_, err = s.tryTasks(w, r, target, t)
		return err
	}
	if target.Service.Wake() != nil {
		defer s.tools.KeepAwake(target.Service.ID)()
	}
	waiting, cancel := context.WithTimeout(r.Context(), taskWait)
	defer cancel()
	backoff := reconcile.Backoff{Min: 50 * time.Millisecond, Max: 500 * time.Millisecond}
	for range backoff.Attempts(waiting) {
		if s.node.Control() == nil {
			return unavailable("the leader has changed: try again")
		}
		var shouldRetry bool
		if shouldRetry, err = s.tryTasks(w, r, target, t); !shouldRetry {
			break
		}
	}
	return err
}

// wakeForExec starts the service of an exec request if it has scaled to zero, and keeps it running until release is called.
// The caller reports any error when it looks up the task.
func (s *server) wakeForExec(r *request) (release func()) {
	target, err := serviceapi.FindTarget(r.control, r.vars["id"], access.Exec)
	if err != nil || target.Service.Wake() == nil {
		return func() {}
	}
	release = s.tools.KeepAwake(target.Service.ID)
	waiting, cancel := context.WithTimeout(r.Context(), taskWait)
	defer cancel()
	backoff := reconcile.Backoff{Min: 50 * time.Millisecond, Max: 500 * time.Millisecond}
	for range backoff.Attempts(waiting) {
		if _, err := target.Tasks(r.control.View(), true); !errdefs.IsUnavailable(err) || s.node.Control() == nil {
			break
		}
	}
	return release
}

// tryTasks runs a tool on the first task whose node accepts the request.
func (s *server) tryTasks(w http.ResponseWriter, r *request, target serviceapi.Target, t tool) (shouldRetry bool, failure error) {
	v := r.control.View()
	tasks, err := target.Tasks(v, t.needsHealthyTask && target.IsService())
	if err != nil {
		return errdefs.IsUnavailable(err), err
	}
	if t.needsOnlyTask && target.IsService() && len(tasks) > 1 {
		return false, serviceapi.AmbiguousTask(target.Service, tasks)
	}
	for _, task := range tasks {
		use, err := t.prepare(task)
		if err == nil && use.check != nil {
			err = use.check(r.control)
		}
		if err == nil && use.mayWrite() {
			err = r.control.AdmitFileWrites(r.Context(), task)
		}
		if err != nil {
			return false, err
		}
		use.request.TaskID = task.ID
		selected := api.ToolTarget{Task: control.TaskName(v, task), Node: control.NodeName(v, task.NodeID), Warnings: use.warnings}
		node, err := s.tools.OpenTool(r.Context(), task.NodeID, use.request)
		if err == nil {
			if use.check != nil && r.checks != nil {
				r.checks.add(use.check)
			}
			s.auditTool(r.Context(), t.action, target, use)
			relayTool(w, r, node, selected)
			return false, nil
		}
		isTemporary := errdefs.IsUnavailable(err) || errdefs.IsConflict(err) && time.Since(task.UpdatedAt) < listenWait
		if host, _ := v.Nodes.Get(task.NodeID); isTemporary && !host.ServesWithoutEngine() {
			shouldRetry = true
		}
		if failure == nil {
			why := strings.ReplaceAll(feature.PlainMessage(err.Error()), task.NodeID, selected.Node)
			failure = unavailable("task %s on node %s: %s", selected.Task, selected.Node, why)
		}
	}
	return shouldRetry, failure
}
