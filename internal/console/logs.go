package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// maxLogLines is the maximum number of log lines on a newly loaded page. maxLogStreams is the maximum number of
	// task logs read for the page, because each log is a separate stream from a node.
	maxLogLines   = 500
	maxLogStreams = 100
	// readTime bounds how long a page waits for logs.
	readTime = 4 * time.Second
	// searchDeep is the factor by which the number of log lines to read is multiplied when a filter is active.
	searchDeep = 20
)

// logPage is the data for the logs page.
type logPage struct {
	logQuery
	Stacks   []string
	Services []api.ServiceOverview // Services are the services that the user can select.
	Tasks    []slot                // Tasks are the tasks of the selected service.
	Routed   bool                  // Routed is true if the reverse proxy routes HTTP requests to the selected service.
	Name     string                // Name is the name of the selected task.
	Lines    []logLine
	Invalid  bool // Invalid is true if the search query could not be parsed.
	Notes    []string
	Older    string // Older is the URL of the page with the preceding lines, if there are any.
	// Searched is how many log lines were read for each service. 0 means that all lines in the time range were read.
	Searched int
	Asked    time.Time // Asked is the time of the query. Live updates add the lines written after this time.
}

func logs(v *visit) (any, error) {
	q, invalid := parseLogQuery(v.URL.Query())
	p := &logPage{logQuery: q, Asked: time.Now().UTC()}
	all, err := v.logOverview()
	if err != nil {
		return nil, err
	}
	names := v.taskNames(all)
	if p.Task != "" {
		t, _, err := v.conn.TaskInspectWithRaw(v.Context(), p.Task)
		switch of := names.services[t.ServiceID]; {
		case errdefs.IsNotFound(err) || err == nil && of == "":
			p.Removed, p.Task = p.Task, "" // Stored lines link to their task, even after it was removed.
		case err != nil:
			return nil, err
		case p.Service == "" || p.Service == of:
			p.Task, p.Name, p.Service = t.ID, names.name(t), of
		default:
			p.Task = "" // The user has selected a different service since selecting the task.
		}
	}
	p.choices(all.Services)
	if invalid != nil {
		// An invalid query matches no lines, so live updates are turned off.
		p.Notes, p.Until, p.Invalid = []string{invalid.Error()}, p.Asked, true
		return p, nil
	}
	sources, err := v.logSources(p.logQuery, all.Services)
	if err != nil {
		return nil, err
	}
	tasks, err := names.prefetch(sources.of)
	if err != nil {
		return nil, err
	}
	if p.Service != "" {
		p.Tasks = slots(p.Service, tasks, names.nodes)
	}
	if p.searchesStore() {
		err := p.readStored(v)
		if err != nil {
			p.Notes = append(p.Notes, "The search in the stored logs failed: "+plain(err))
		} else if sources.note != "" && p.Live() {
			p.Notes = append(p.Notes, fmt.Sprintf("All logs were searched, but new lines are added for at most %d tasks.", maxLogStreams))
		}
		// After a failure, the logs of existing services can still be read.
		if err == nil || p.Removed != "" {
			return p, nil
		}
	}
	if sources.note != "" {
		p.Notes = append(p.Notes, sources.note)
	}
	return p, p.read(v, sources, names)
}

// choices fills the selection lists of the form on the logs page.
func (p *logPage) choices(all []api.ServiceOverview) {
	for _, s := range all {
		if s.Stack != "" && !slices.Contains(p.Stacks, s.Stack) {
			p.Stacks = append(p.Stacks, s.Stack)
		}
		if p.Service == "" || s.Name != p.Service && s.ID != p.Service {
			continue
		}
		p.Service, p.Routed = s.Name, len(s.Addresses) > 0
		if p.Stack != "" && p.Stack != s.Stack {
			p.Service, p.Task = "", "" // The user has selected a different stack since selecting the service.
		}
	}
	p.Requests = p.Requests && p.Routed && p.Service != ""
	for _, s := range all {
		if p.Stack == "" || s.Stack == p.Stack {
			p.Services = append(p.Services, s)
		}
	}
	slices.Sort(p.Stacks)
	slices.SortFunc(p.Services, func(a, b api.ServiceOverview) int { return strings.Compare(a.Name, b.Name) })
}

// Command returns the CLI command that shows the same log, or "" if there is no such command.
func (p *logPage) Command() string {
	switch {
	case p.searchesStore():
		return p.storedCommand()
	case p.Service == "":
		return ""
	case p.Requests:
		return "shoal logs --access --follow " + shellWord(p.Service)
	}
	return "shoal service logs --follow " + shellWord(cmp.Or(p.Task, p.Service))
}

// read fills the page with the most recent log lines that match the query.
func (p *logPage) read(v *visit, sources logSources, names *taskNames) error {
	options := logRange{tail: "all", merged: true, grep: p.nodeFilter()}
	if p.From.IsZero() {
		p.Searched = min(maxLogLines, max(20, 2*maxLogLines/max(1, len(sources.list))))
		if p.Filtered() {
			p.Searched *= searchDeep
		}
		options.tail = strconv.Itoa(p.Searched)
	} else {
		options.since = p.From.Format(time.RFC3339Nano)
		if !p.Until.IsZero() {
			options.until = p.Until.Format(time.RFC3339Nano)
		}
	}
	ctx, cancel := context.WithTimeout(v.Context(), readTime)
	defer cancel()
	found, errs := make([]lastLines, len(sources.list)), make([]error, len(sources.list))
	var readers sync.WaitGroup
	for i, s := range sources.list {
		readers.Go(func() {
			found[i].most = maxLogLines
			errs[i] = v.readLog(ctx, s, options, func(e logEntry) {
				if p.match(&e) {
					found[i].add(e)
				}
			})
		})
	}
	readers.Wait()
	all := lastLines{most: maxLogLines}
	for _, f := range found {
		all.list, all.dropped = append(all.list, f.list...), all.dropped+f.dropped
	}
	slices.SortStableFunc(all.list, byTime)
	all.cut()
	for _, e := range all.list {
		p.Lines = append(p.Lines, p.show(e, names.of(e.task)))
	}
	if all.dropped > 0 && !p.From.IsZero() {
		p.Notes = append(p.Notes, fmt.Sprintf("Only the last %d lines of this time range are shown. "+
			"Use the search, or choose a shorter time range.", maxLogLines))
	}
	if ctx.Err() != nil {
		p.Notes = append(p.Notes, "Reading the logs timed out, so some lines are missing. Choose a shorter time range or fewer services.")
		return nil
	}
	return p.failures(errs)
}

// failures adds a note to the page if a log could not be read. If the page has only one log, failures returns
// that log's error instead, because the page has nothing else to show.
func (p *logPage) failures(errs []error) error {
	if len(errs) == 1 {
		return errs[0]
	}
	for _, err := range errs {
		if err != nil && !errdefs.IsNotFound(err) { // A "not found" error only means that the service was just removed.
			p.Notes = append(p.Notes, "A log could not be read: "+plain(err))
			return nil
		}
	}
	return nil
}

func (p *logPage) httpStatus() int {
	if p.Invalid {
		return http.StatusBadRequest
	}
	return http.StatusOK
}
